/**
 * The `timeout` setting: closes connections that have sent no request for that many seconds. As in Redis, subscribers, blocked clients and
 * monitors are never idle.
 */
import type { Env, Timer } from '../../env.js';
import type { ClientFacts } from '../measures/client-line.js';

const LOOK_EVERY_MS = 1000;

export class IdleClients {
  /** No timer runs while the setting is off. */
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /** Seconds; 0: off. */
    private readonly settings: { readonly timeout: number },
    private readonly clients: () => Iterable<ClientFacts>,
  ) {}

  /** Closes idle connections and schedules the next check. Also to be called when the setting has changed. */
  look(): void {
    this.timer?.cancel();
    const { timeout } = this.settings;
    if (timeout === 0) return;
    const idleSinceMs = this.env.monotonicMs() - timeout * 1000;
    for (const client of this.clients())
      if (client.lastRequestAtMs < idleSinceMs && !isBusy(client)) client.connection.kill();
    this.timer = this.env.after(LOOK_EVERY_MS, () => this.look());
  }
}

function isBusy({ connection, channels, blocked }: ClientFacts): boolean {
  return channels.isListening || blocked.isWaiting || connection.requestsInFlight > 0;
}
