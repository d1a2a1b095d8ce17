/**
 * Serves backups from the slots that this node leads: streams a slot's state as of its latest checkpoint. The state is
 * sent by a background job, within the rate limit for snapshots.
 */

import type { SnapshotPart } from '../../cluster/log-copies.js';
import type { Reply } from '../../resp/reply.js';
import { NotReadable } from '../../rpc/services/backup-service.js';
import type { Env } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { type Interval, isSameInterval } from '../../slot/model/position.js';
import { encodeInterval } from '../../slot/model/range-records.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { SlotRequest } from '../../slot/requests/request.js';
import { RowChunker } from '../../slot/snapshot/row-stream.js';
import { openSnapshotView, snapshotChunks } from '../../slot/snapshot/sender.js';
import { encodeMeta } from '../../slot/state/record-codec.js';
import type { Binlog, BinlogEntry } from '../../storage/binlog/binlog.js';
import { encodeEntries } from '../../storage/binlog/record.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';
import { u32 } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';
import { SnapshotTransfers } from './snapshot-transfers.js';

/** The components of a node that the backup reader uses. */
export interface BackupReaderDeps {
  readonly engine: ViewableEngine;
  readonly binlog: Binlog;
  readonly checkpointer: Checkpointer;
  readonly settings: { readonly snapshot: { readonly chunkBytes: number; readonly bytesPerSecond: number } };
  readonly replicas: { get(groupId: number): NodeSlot | undefined };
  readonly router: {
    readonly env: Env;
    readonly local: { execute(groupId: number, request: SlotRequest<Reply>, expectedTerm: number): void };
  };
}

const BACKUP_JOB = { kind: 'backup', urgentAfterMs: 300_000 } as const;
const CONFIRM_TIMEOUT_MS = 5000;
const READ_BYTES = 1024 * 1024;

export class BackupReader {
  readonly transfers: SnapshotTransfers;

  constructor(
    private readonly node: BackupReaderDeps,
    interruptedMsMax?: number,
  ) {
    this.transfers = new SnapshotTransfers(
      node.router.env,
      (groupId) => this.readState(groupId),
      interruptedMsMax,
    );
  }

  private async *readState(groupId: number): AsyncGenerator<SnapshotPart, void> {
    const { checkpointer, engine, router, settings } = this.node;
    const slot = await this.confirmLeadership(groupId);
    // A backup may reject a checkpoint that is older than the entries it has already read.
    if (slot.stored?.meta.appliedIndex !== slot.appliedPosition.index) await checkpointer.runRound();
    const range = stableRangeOf(slot);
    const view = await openSnapshotView(engine, checkpointer, slot);
    // There is no checkpoint yet, so the log contains everything.
    if (view === undefined) return;
    const job = router.env.jobs.open({
      ...BACKUP_JOB,
      subject: `group ${groupId}`,
      limit: settings.snapshot,
      debt: view.rows.debt,
    });
    const chunker = new RowChunker(settings.snapshot.chunkBytes);
    try {
      if (range === undefined || !isSameInterval(range, stableRangeOf(slot)))
        throw new NotReadable('elsewhere', `Raft group ${groupId} is being split or merged`);
      yield { meta: encodeMeta(view.meta), interval: encodeInterval(range) };
      for await (const rows of snapshotChunks(view, chunker, job)) {
        job.charge(rows.length);
        job.progress(Math.min(chunker.rows, view.meta.keys), view.meta.keys);
        job.endStep();
        yield { rows };
        await job
          .yield()
          .catch(() => Promise.reject(new NotReadable('elsewhere', 'the node is shutting down')));
      }
    } finally {
      job.end();
      await view.rows.close();
    }
  }

  private async confirmLeadership(groupId: number): Promise<NodeSlot> {
    const slot = this.node.replicas.get(groupId);
    const { router } = this.node;
    if (
      slot === undefined ||
      !(await isConfirmedLeader(router, slot, router.env.monotonicMs() + CONFIRM_TIMEOUT_MS))
    )
      throw new NotReadable('elsewhere', `this node is not the leader of Raft group ${groupId}`);
    return slot;
  }
}

/** Returns undefined while the slot's checkpoint may not match its key range. */
function stableRangeOf({ state: { ownership, range }, isClosed }: NodeSlot): Interval | undefined {
  return isClosed || ownership.needsHandover || ownership.mergeTarget !== undefined ? undefined : range;
}

/** Resolves to true once the slot has served a linearizable read. */
export function isConfirmedLeader(
  { env, local }: BackupReaderDeps['router'],
  { descriptor }: NodeSlot,
  deadlineMs: number,
): Promise<boolean> {
  const body = internalBatch({ kind: 'confirm', txnId: undefined });
  const read = { session: `backup:${env.random.u32()}`, kind: 'read', allowFollowerRead: false } as const;
  return new Promise((resolve) =>
    local.execute(
      descriptor.groupId,
      { ...read, body, deadlineMs, done: ({ kind }) => resolve(kind === 'done') },
      0,
    ),
  );
}

export function* frameEntries(entries: readonly BinlogEntry[]): Iterable<{ readonly entries: Buffer }> {
  const encoded = encodeEntries(entries);
  const frame = Buffer.concat([u32(encoded.length), encoded]);
  for (let at = 0; at < frame.length; at += READ_BYTES)
    yield { entries: frame.subarray(at, at + READ_BYTES) };
}
