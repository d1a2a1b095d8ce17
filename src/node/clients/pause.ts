/**
 * CLIENT PAUSE: delays requests to this node until the timeout expires or CLIENT UNPAUSE is called. No
 * further request is taken from a connection whose request is paused, so there is at most one paused request
 * per connection.
 *
 * Overlapping pauses are merged: the later deadline and the stricter mode apply.
 */
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { mayReplicate } from '../../commands/core/command-table.js';
import { declaresFlag } from '../../commands/scripts/script.js';
import type { Env, Timer } from '../../runtime/env.js';

export class ClientPause {
  /** Which requests are paused; undefined if no pause is in effect. */
  private mode: 'all' | 'write' | undefined;
  private untilMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | undefined;
  private pausedRequests: (() => unknown)[] = [];

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /** Called when a pause starts or ends. */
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

  /** Calls `resume` when the pause ends, or immediately if no pause is in effect. */
  runAfterPause(resume: () => unknown): void {
    if (this.isOn) this.pausedRequests.push(resume);
    else resume();
  }

  /**
   * Queues `resume` and returns true if the request has to wait for the end of the pause. Otherwise returns
   * false and never calls `resume`. `transaction` is the transaction of the request's connection.
   */
  delayIfPaused(
    request: { readonly spec: CommandSpec; readonly argv: Args },
    transaction: { readonly writes: boolean },
    resume: () => unknown,
  ): boolean {
    const writes = request.spec.transactionRole === 'exec' ? transaction.writes : mayWrite(request);
    const isPaused = this.mode === 'all' || (this.mode === 'write' && writes);
    if (isPaused) this.pausedRequests.push(resume);
    return isPaused;
  }
}

export function mayWrite({ spec, argv }: { readonly spec: CommandSpec; readonly argv: Args }): boolean {
  const isText = spec.scripts?.kind === 'call' && spec.scripts.identifiedBy === 'text';
  return mayReplicate(spec) && !(isText && declaresFlag(argv[1]!, 'no-writes'));
}
