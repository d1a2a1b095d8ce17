/**
 * Orders the work of an event loop iteration after its input has been read. Log writes and prefetches start first, so
 * that they overlap with applying entries.
 *
 * Each stage is a deferred callback of its own, so the promises that one resolves take effect before the next.
 */
export const STAGE = {
  /** Requests are parsed, the keys of reads are prefetched, and writes are dispatched. */
  writes: 0,
  /** The next batch goes to the binlog, if it would otherwise wait until the previous one is applied. */
  proposals: 1,
  /** Raft's other work is done, and entries are applied. */
  raft: 2,
  /** Reads run, and the keys of new entries are prefetched. */
  reads: 3,
} as const;

export type Stage = (typeof STAGE)[keyof typeof STAGE];

class StageQueue {
  callbacks: (() => void)[] = [];
  deferredRuns = 0;

  readonly run = (): void => {
    const { callbacks } = this;
    this.deferredRuns--;
    if (callbacks.length === 0) return;
    this.callbacks = [];
    for (const callback of callbacks) callback();
  };
}

export class LoopStages {
  private readonly queues = Object.values(STAGE).map(() => new StageQueue());

  constructor(private readonly env: { defer(run: () => void): void }) {}

  /** Runs the callback with the deferred work of this iteration, or of the next one if its stage has already begun. */
  defer(run: () => void, stage: Stage): void {
    const own = this.queues[stage]!;
    own.callbacks.push(run);
    if (own.deferredRuns > 0) return;
    for (const queue of this.queues) {
      queue.deferredRuns++;
      this.env.defer(queue.run);
    }
  }
}
