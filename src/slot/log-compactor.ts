/** Discards the log entries that a checkpoint covers, except those that `slot/log-compaction.ts` retains. */
import type { Raft } from '../raft/raft.js';
import type { Env } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import { type LogRetention, TailExpiry } from './log-compaction.js';
import { nodeIdOf, type ReplicaDescriptor } from './model/replica-descriptor.js';
import type { SlotPeers, SlotStorage } from './slot-deps.js';

/** The members of `Slot` that this file uses. `S` is its type. */
export interface CompactedSlot<S> {
  readonly env: Env;
  readonly replicaId: number;
  readonly descriptor: ReplicaDescriptor;
  readonly raft: Raft;
  readonly disks: Pick<SlotStorage<S>, 'binlog' | 'backupsNeedLog'>;
  readonly peers: Pick<SlotPeers<S>, 'isDown' | 'snapshots'>;
  readonly logRetention: LogRetention;
  readonly splitMerge: { readonly blocksLogCompaction: boolean };
}

export class LogCompactor<S extends CompactedSlot<S>> {
  private readonly tailExpiry: TailExpiry;

  constructor(private readonly slot: S) {
    const isDown = (member: number): boolean => slot.peers.isDown(nodeIdOf(member));
    this.tailExpiry = new TailExpiry(slot.raft, slot.descriptor.memberId, isDown);
  }

  /** Discards the tail early, except what reachable followers need, or backups after `backedUpIndex`. */
  releaseTail(durableIndex: number, backedUpIndex: number): void {
    const upTo = this.slot.disks.backupsNeedLog?.() ? backedUpIndex : durableIndex;
    this.compact(durableIndex, this.tailExpiry.limitToReplicated(upTo));
  }

  /** `durableIndex` is that of the last checkpoint. `expiredIndex` overrides the expiry of the tail. */
  compact(durableIndex: number, expiredIndex?: number): void {
    const { slot } = this;
    const { logRetention, disks, env } = slot;
    if (!logRetention.retainsUpTo(durableIndex) || slot.splitMerge.blocksLogCompaction) return;
    const upTo = logRetention.advanceCompactionIndex(
      durableIndex,
      slot.peers.snapshots.retentionNeed(slot),
      expiredIndex ??
        (disks.backupsNeedLog?.() ? 0 : this.tailExpiry.expiredIndex(durableIndex, env.monotonicMs())),
    );
    if (upTo === 0) return;
    invariant(upTo <= durableIndex, 'log compaction would discard entries after the checkpoint', {
      upTo,
      durableIndex,
    });
    slot.raft.compact(upTo);
    disks.binlog.release(slot.replicaId, upTo);
  }
}
