/**
 * Sends and receives snapshots (outgoing-snapshots.ts, incoming-snapshots.ts): one lane for each direction, common counters, and one `close`.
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

  /** Number of snapshots that wait or are being sent or received. */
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

  /** A message of the `snapshot` lane. Throws FormatError. */
  onMessage(from: NodeId, message: Buffer): void {
    this.receiver.onMessage(from, decodeSnapshotMessage(message));
  }

  /** A message of the `snapshotAck` lane. Throws FormatError. */
  onAck(message: Buffer): void {
    this.sender.onAck(decodeSnapshotAck(message));
  }

  /** Called when a peer can't be reached: it won't answer any more. */
  peerDown(nodeId: NodeId): void {
    this.sender.peerDown(nodeId);
  }

  /** Called when a slot has another role, term or leader. */
  slotChanged(slot: Slot<R>): void {
    this.sender.slotChanged(slot);
  }

  /** Resolves when nothing uses the engine any more. The pump must have stopped. */
  async close(): Promise<void> {
    await Promise.all([this.sender.close(), this.receiver.close()]);
  }
}
