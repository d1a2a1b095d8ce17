/**
 * The Raft snapshot service of a node. It combines the sending side (`node/replicas/outgoing-snapshots.ts`)
 * and the receiving side (`node/replicas/incoming-snapshots.ts`), which share their counters and are closed
 * together. Snapshot data and acknowledgments each use their own stream.
 */

import type { IncomingSnapshot } from '../../cluster/node-health.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { RetentionNeed } from '../../slot/log-compaction.js';
import type { Slot } from '../../slot/slot.js';
import { decodeSnapshotAck, decodeSnapshotMessage } from '../../slot/snapshot/codec.js';
import type { SlotSnapshots } from '../../slot/snapshot/install.js';
import { IncomingSnapshots } from './incoming-snapshots.js';
import { OutgoingSnapshots } from './outgoing-snapshots.js';
import type { SnapshotStats, SnapshotsDeps } from './snapshot-deps.js';

export class Snapshots<R> implements SlotSnapshots<Slot<R>> {
  readonly stats: SnapshotStats = { sent: 0, received: 0, failed: 0, sentBytes: 0, receivedBytes: 0 };
  private readonly sender: OutgoingSnapshots<R>;
  private readonly receiver: IncomingSnapshots<R>;

  constructor(private readonly deps: SnapshotsDeps<R>) {
    this.sender = new OutgoingSnapshots(deps, this.stats);
    this.receiver = new IncomingSnapshots(deps, this.stats);
  }

  /** Number of snapshots that are queued, being sent or being received. */
  get active(): number {
    return this.sender.active + this.receiver.active;
  }

  get incoming(): readonly IncomingSnapshot[] {
    return this.receiver.progress;
  }

  onSnapshotNeeded(slot: Slot<R>, member: MemberId): void {
    this.sender.request(slot, member);
  }

  retentionNeed(slot: Slot<R>): RetentionNeed {
    return this.sender.needed(slot);
  }

  onInstalled(slot: Slot<R>): void {
    this.deps.onInstalled(slot);
  }

  /** Handles a message on the `snapshot` stream. Throws `FormatError` if it is malformed. */
  onMessage(from: NodeId, message: Buffer): void {
    this.receiver.onMessage(from, decodeSnapshotMessage(message));
  }

  /** Handles a message on the `snapshotAck` stream. Throws `FormatError` if it is malformed. */
  onAck(message: Buffer): void {
    this.sender.onAck(decodeSnapshotAck(message));
  }

  /** Cancels the transfers to a peer that has become unreachable. */
  peerDown(nodeId: NodeId): void {
    this.sender.peerDown(nodeId);
  }

  /** Called when a slot's role, term or leader has changed. */
  slotChanged(slot: Slot<R>): void {
    this.sender.slotChanged(slot);
  }

  /**
   * Cancels all transfers, and resolves when none of them uses the engine anymore. The Raft scheduler must
   * already be stopped.
   */
  async close(): Promise<void> {
    await Promise.all([this.sender.close(), this.receiver.close()]);
  }
}
