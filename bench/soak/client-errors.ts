/** Separates the errors that a machine's own outage explains from those that no client should see. */
import type { Tally } from './tally.js';

export class ClientErrors {
  expected = 0;
  /** The machine that is down, or whose clients are still reconnecting. */
  private affected: string | undefined;
  private readonly outages = new Map<string, number>();

  constructor(readonly unexpected: Tally) {}

  add(machine: string, client: string, error: unknown): void {
    if (machine === this.affected) this.expected++;
    else this.unexpected.add(`${client} of ${machine}: ${error}`);
  }

  async duringOutage(machine: string, work: () => Promise<void>): Promise<void> {
    this.affected = machine;
    this.outages.set(machine, (this.outages.get(machine) ?? 0) + 1);
    await work();
    this.affected = undefined;
  }

  /** Returns a function that tells whether the machine has had an outage at any time since this call. */
  watch(machine: string): () => boolean {
    const [wasAffected, before] = [machine === this.affected, this.outages.get(machine)];
    return () => wasAffected || this.outages.get(machine) !== before;
  }
}
