/**
 * CLIENT PAUSE: requests to this node wait until the time is over, or CLIENT UNPAUSE ends it. Nothing more is read from a connection whose request
 * waits, so there are never more of them than connections.
 *
 * Overlapping pauses merge: the later end and the stricter mode apply.
 */
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { mayReplicate } from '../../commands/core/command-table.js';
import { declaresFlag } from '../../commands/scripts/script.js';
import type { Env, Timer } from '../../runtime/env.js';

export class ClientPause {
  /** The requests that are paused; undefined: there is no pause. */
  private mode: 'all' | 'write' | undefined;
  private untilMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | undefined;
  private pausedRequests: (() => unknown)[] = [];

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /** A pause has begun or ended. */
    private readonly onChange: () => void = () => {},
  ) {}

  get isOn(): boolean {
    return this.mode !== undefined;
  }

  get pausedCount(): number {
    return this.pausedRequests.length;
  }

  begin(ms: number, mode: 'all' | 'write'): void {
    this.mode = this.mode === 'all' ? 'all' : mode;
    this.untilMs = Math.max(this.untilMs, this.env.monotonicMs() + ms);
    this.timer?.cancel();
    this.timer = this.env.after(this.untilMs - this.env.monotonicMs(), () => this.end());
    this.onChange();
  }

  end(): void {
    const { pausedRequests } = this;
    this.timer?.cancel();
    this.mode = undefined;
    this.untilMs = Number.NEGATIVE_INFINITY;
    this.pausedRequests = [];
    this.onChange();
    for (const run of pausedRequests) run();
  }

  /** Calls `later` when the pause has ended; at once if there is none. */
  runAfterPause(resume: () => unknown): void {
    if (this.isOn) this.pausedRequests.push(resume);
    else resume();
  }

  /**
   * Queues `later` until the end of the pause if the request has to wait for that. False: the request may run now, and `later` is never called.
   * `transaction` is that of the request's connection.
   */
  delayIfPaused(
    request: { readonly spec: CommandSpec; readonly argv: Args },
    transaction: { readonly writes: boolean },
    resume: () => unknown,
  ): boolean {
    const writes = request.spec.transactionRole === 'runs' ? transaction.writes : mayWrite(request);
    const isPaused = this.mode === 'all' || (this.mode === 'write' && writes);
    if (isPaused) this.pausedRequests.push(resume);
    return isPaused;
  }
}

export function mayWrite({ spec, argv }: { readonly spec: CommandSpec; readonly argv: Args }): boolean {
  const isText = spec.scripts?.kind === 'call' && spec.scripts.identifiedBy === 'text';
  return mayReplicate(spec) && !(isText && declaresFlag(argv[1]!, 'no-writes'));
}
