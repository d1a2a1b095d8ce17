/**
 * Runs a node's part of `talus compact`: deletes the log that no reachable follower needs, and runs a full
 * compaction of the storage engine. Only one compaction runs at a time, and further requests follow it.
 */

import type { CompactionProgress } from '../../rpc/services/storage-service.js';
import type { Env } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { engineBytes } from '../../slot/checkpoint/garbage-debt.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import type { Engine } from '../../storage/engine/engine.js';

/** The components of a node that a compaction uses. */
export interface CompactedNode {
  readonly stopping: boolean;
  readonly binlog: Pick<Binlog, 'rotate' | 'purge' | 'sizeBytes'>;
  readonly engine: Pick<Engine, 'stats'>;
  readonly checkpointer: Pick<Checkpointer, 'runRound' | 'compact'>;
  readonly replicas: { readonly all: Iterable<{ releaseLogTail(): void }> };
}

export interface ManualCompactionDeps {
  readonly env: Pick<Env, 'after' | 'log' | 'jobs'>;
  /** Returns undefined while the node is starting. */
  node(): CompactedNode | undefined;
  measureDiskUsage(): Promise<number>;
  backupsNeedLog(): boolean;
}

interface Run {
  readonly bytesBefore: Promise<number>;
  readonly bytesAfter: Promise<number>;
}

const PROGRESS_INTERVAL_MS = 500;

export class ManualCompaction {
  private running: Run | undefined;

  constructor(private readonly deps: ManualCompactionDeps) {}

  /** Starts a compaction unless one is running, and yields its progress until it is done. */
  async *follow(): AsyncGenerator<CompactionProgress> {
    const { env } = this.deps;
    const node = this.deps.node();
    if (node === undefined) throw new Error('the node is still starting');
    this.running ??= this.start(node);
    const run = this.running;
    let isSettled = false;
    let wake = (): void => {};
    const onSettled = (): void => {
      isSettled = true;
      wake();
    };
    run.bytesAfter.then(onSettled, onSettled);
    const start = { bytesBefore: await run.bytesBefore, retainsBackupLog: this.deps.backupsNeedLog() };
    while (!isSettled) {
      yield { ...start, bytes: node.binlog.sizeBytes + engineBytes(node.engine), done: false };
      await new Promise<void>((resolve) => {
        wake = resolve;
        if (isSettled) resolve();
        else env.after(PROGRESS_INTERVAL_MS, resolve);
      });
    }
    yield { ...start, bytes: await run.bytesAfter, done: true };
  }

  private start(node: CompactedNode): Run {
    const bytesBefore = this.deps.measureDiskUsage();
    const bytesAfter = bytesBefore
      .then((bytes) => this.compact(node, bytes))
      .finally(() => {
        this.running = undefined;
      });
    return { bytesBefore, bytesAfter };
  }

  private async compact(node: CompactedNode, bytesBefore: number): Promise<number> {
    const { log, jobs } = this.deps.env;
    log.info('manual compaction started', { bytes: bytesBefore });
    const isDone = await jobs.run({ kind: 'compaction', subject: 'manual' }, (job) => runSteps(node, job));
    if (!isDone) throw new Error('the node is shutting down');
    const bytes = await this.deps.measureDiskUsage();
    log.info('manual compaction finished', { bytesBefore, bytes });
    return bytes;
  }
}

/** Returns false if the node is shutting down. */
async function runSteps(node: CompactedNode, job: Job): Promise<boolean> {
  const { binlog, checkpointer, replicas } = node;
  const binlogSteps = [
    () => binlog.rotate(),
    // A round or a purge may have been running already, and may miss the latest changes, so each runs twice.
    () => checkpointer.runRound(),
    () => checkpointer.runRound(),
    async () => {
      for (const slot of replicas.all) slot.releaseLogTail();
    },
    () => binlog.purge(),
    () => binlog.purge(),
  ];
  // The binlog goes first, because the engine needs free space to rewrite its files. It goes again at the
  // end, because the engine may take long.
  const steps = [...binlogSteps, () => checkpointer.compact(), ...binlogSteps];
  // The steps only wait for checkpoints and other jobs.
  job.endStep();
  for (const [at, step] of steps.entries()) {
    if (node.stopping) return false;
    job.progress(at, steps.length);
    await step();
  }
  return true;
}
