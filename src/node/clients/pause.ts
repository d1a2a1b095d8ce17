/**
 * CLIENT PAUSE: requests to this node wait until the time is over, or CLIENT UNPAUSE ends it. Nothing more is read from a connection whose request
 * waits, so there are never more of them than connections.
 *
 * Overlapping pauses merge: the later end and the stricter mode apply.
 */
import type { Args, CommandRow } from '../../commands/core/command-spec.js';
import { mayReplicate } from '../../commands/core/command-table.js';
import { saysOfItself } from '../../commands/scripts/script.js';
import type { Env, Timer } from '../../runtime/env.js';

export class ClientPause {
  /** The requests that are paused; undefined: there is no pause. */
  private which: 'all' | 'write' | undefined;
  private untilMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | undefined;
  private held: (() => unknown)[] = [];

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /** A pause has begun or ended. */
    private readonly changed: () => void = () => {},
  ) {}

  get isOn(): boolean {
    return this.which !== undefined;
  }

  get waiting(): number {
    return this.held.length;
  }

  begin(ms: number, which: 'all' | 'write'): void {
    this.which = this.which === 'all' ? 'all' : which;
    this.untilMs = Math.max(this.untilMs, this.env.monotonicMs() + ms);
    this.timer?.cancel();
    this.timer = this.env.after(this.untilMs - this.env.monotonicMs(), () => this.end());
    this.changed();
  }

  end(): void {
    const { held } = this;
    this.timer?.cancel();
    this.which = undefined;
    this.untilMs = Number.NEGATIVE_INFINITY;
    this.held = [];
    this.changed();
    for (const run of held) run();
  }

  /** Calls `later` when the pause has ended; at once if there is none. */
  hold(later: () => unknown): void {
    if (this.isOn) this.held.push(later);
    else later();
  }

  /**
   * Queues `later` until the end of the pause if the request has to wait for that. False: the request may run now, and `later` is never called.
   * `transaction` is that of the request's connection.
   */
  holdBack(
    request: { readonly row: CommandRow; readonly argv: Args },
    transaction: { readonly writes: boolean },
    later: () => unknown,
  ): boolean {
    const writes = request.row.inTransaction === 'runs' ? transaction.writes : mayWrite(request);
    const isHeld = this.which === 'all' || (this.which === 'write' && writes);
    if (isHeld) this.held.push(later);
    return isHeld;
  }
}

export function mayWrite({ row, argv }: { readonly row: CommandRow; readonly argv: Args }): boolean {
  const isText = row.scripts?.kind === 'call' && row.scripts.by === 'text';
  return mayReplicate(row) && !(isText && saysOfItself(argv[1]!, 'no-writes'));
}
