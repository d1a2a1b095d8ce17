/**
 * Sends and receives snapshots (outgoing-snapshots.ts, incoming-snapshots.ts): one lane for each direction, common counters, and one `close`.
 */

import type { IncomingSnapshot } from '../../cluster/node-health.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { LogNeed } from '../../slot/log-compaction.js';
import type { Slot } from '../../slot/slot.js';
import { decodeSnapshotAck, decodeSnapshotMessage } from '../../slot/snapshot/codec.js';
import type { SlotSnapshots } from '../../slot/snapshot/install.js';
import { IncomingSnapshots } from './incoming-snapshots.js';
import { OutgoingSnapshots } from './outgoing-snapshots.js';
import type { SnapshotFigures, SnapshotsParts } from './snapshot-deps.js';

export class Snapshots<R> implements SlotSnapshots<Slot<R>> {
  readonly figures: SnapshotFigures = { sent: 0, received: 0, failed: 0, sentBytes: 0, receivedBytes: 0 };
  private readonly out: OutgoingSnapshots<R>;
  private readonly in: IncomingSnapshots<R>;

  constructor(private readonly parts: SnapshotsParts<R>) {
    this.out = new OutgoingSnapshots(parts, this.figures);
    this.in = new IncomingSnapshots(parts, this.figures);
  }

  /** Number of snapshots that wait or are being sent or received. */
  get active(): number {
    return this.out.active + this.in.active;
  }

  get incoming(): readonly IncomingSnapshot[] {
    return this.in.progress;
  }

  wanted(slot: Slot<R>, member: MemberId): void {
    this.out.wanted(slot, member);
  }

  needed(slot: Slot<R>): LogNeed {
    return this.out.needed(slot);
  }

  installed(slot: Slot<R>): void {
    this.parts.installed(slot);
  }

  /** A message of the `snapshot` lane. Throws FormatError. */
  onMessage(from: NodeId, message: Buffer): void {
    this.in.received(from, decodeSnapshotMessage(message));
  }

  /** A message of the `snapshotAck` lane. Throws FormatError. */
  onAck(message: Buffer): void {
    this.out.answered(decodeSnapshotAck(message));
  }

  /** Called when a peer can't be reached: it won't answer any more. */
  peerDown(nodeId: NodeId): void {
    this.out.peerDown(nodeId);
  }

  /** Called when a slot has another role, term or leader. */
  slotChanged(slot: Slot<R>): void {
    this.out.slotChanged(slot);
  }

  /** Resolves when nothing uses the engine any more. The pump must have stopped. */
  async close(): Promise<void> {
    await Promise.all([this.out.close(), this.in.close()]);
  }
}
