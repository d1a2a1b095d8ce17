/**
 * Checks the decisions of the built-in PM (`built-in-placement.ts`).
 *
 * All managers must agree on the state of each epoch. Operator requests go to any manager, including one that
 * does not know yet that it was deposed. An acknowledged change must exist at the end of the run, and a
 * definitely rejected one must not.
 */
import { PmError } from '../../src/pm/errors.js';
import type { Manager } from '../../src/pm/manager.js';
import type { State } from '../../src/pm/model.js';

type Outcome = 'done' | 'refused' | 'unknown';

export class Decisions {
  private readonly seen = new WeakSet<State>();
  private readonly commitIds = new Map<number, string>();
  private readonly outcomes = new Map<string, Outcome>();

  constructor(private readonly fail: (reason: string) => void) {}

  /** Called after each event. */
  observe(managers: readonly Manager[]): void {
    for (const { catalog } of managers) {
      const { state } = catalog;
      if (state === undefined || this.seen.has(state)) continue;
      this.seen.add(state);
      const { epoch, commitId } = state.cluster;
      const known = this.commitIds.get(epoch) ?? commitId;
      this.commitIds.set(epoch, known);
      if (known !== commitId) this.fail(`epoch ${epoch} was decided twice`);
    }
  }

  /** Creates a user with a unique name, as an operator would. */
  requestChange(manager: Manager): void {
    const name = `operator-${this.outcomes.size + 1}`;
    this.outcomes.set(name, 'unknown');
    const after = { name, rules: 'off' };
    manager.users.change({ name, before: undefined, after }).then(
      ({ isDone }) => this.outcomes.set(name, isDone ? 'done' : 'refused'),
      (reason) => this.outcomes.set(name, outcomeOf(reason)),
    );
  }

  /** Checks the final state. Returns the number of acknowledged changes. */
  check({ users }: State): number {
    const names = new Set(users.map(({ name }) => name));
    for (const [name, outcome] of this.outcomes) {
      if (outcome === 'done' && !names.has(name)) this.fail(`${name} was created, but is lost`);
      if (outcome === 'refused' && names.has(name)) this.fail(`${name} was rejected, but exists`);
    }
    return [...this.outcomes.values()].filter((outcome) => outcome === 'done').length;
  }
}

function outcomeOf(reason: unknown): Outcome {
  if (!(reason instanceof PmError)) throw reason;
  return reason.message.startsWith('nothing was changed') ? 'refused' : 'unknown';
}
