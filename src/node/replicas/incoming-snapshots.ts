/**
 * Receives Raft snapshots: at most one per group, and at most `incomingMax` at a time.
 *
 * A leader offers a snapshot with a Raft message. The replica rejects the offer if it does not need a
 * snapshot, or does not accept one from that leader. A newer offer replaces an older transfer for the same
 * group, which its sender has abandoned. An installation that has already begun always completes.
 */
import type { IncomingSnapshot } from '../../cluster/node-health.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Slot } from '../../slot/slot.js';
import {
  encodeSnapshotAck,
  type SnapshotAck,
  type SnapshotBegin,
  type SnapshotMessage,
} from '../../slot/snapshot/codec.js';
import { SnapshotReceiver } from '../../slot/snapshot/receiver.js';
import type { SnapshotStats, SnapshotsDeps } from './snapshot-deps.js';

interface Incoming<R> {
  readonly slot: Slot<R>;
  readonly receiver: SnapshotReceiver;
  readonly finished: Promise<void>;
}

export class IncomingSnapshots<R> {
  /**
   * The transfers in progress, by transfer id. A replaced transfer stays here until its last write has
   * completed.
   */
  private readonly inProgress = new Map<string, Incoming<R>>();
  private closed = false;

  constructor(
    private readonly deps: SnapshotsDeps<R>,
    private readonly stats: SnapshotStats,
  ) {}

  get active(): number {
    return this.inProgress.size;
  }

  get progress(): readonly IncomingSnapshot[] {
    return [...this.inProgress.values()].map(({ slot, receiver }) => ({
      groupId: slot.descriptor.groupId,
      bytes: receiver.bytes,
    }));
  }

  onMessage(from: NodeId, message: SnapshotMessage): void {
    if (message.kind === 'begin') this.handleOffer(from, message);
    else this.inProgress.get(message.transferId)?.receiver.onMessage(message);
  }

  /**
   * Cancels all transfers. If an installation has already written its snapshot record to the binlog, the next
   * startup completes it.
   */
  async close(): Promise<void> {
    this.closed = true;
    const transfers = [...this.inProgress.values()];
    for (const { slot, receiver } of transfers) {
      receiver.cancel('the node is shutting down');
      slot.installer.close();
    }
    await Promise.all(transfers.map(({ finished }) => finished));
  }

  private handleOffer(from: NodeId, offer: SnapshotBegin): void {
    const { transferId } = offer;
    const sendAck = (ack: SnapshotAck): void =>
      void this.deps.send(from, 'snapshotAck', encodeSnapshotAck(ack));
    const slot = this.deps.getSlot(offer.groupId);
    if (slot === undefined) return sendAck({ kind: 'rejected', transferId, reason: 'no such replica' });
    const reason = this.findRejectionReason(slot, offer);
    if (reason !== undefined) return sendAck({ kind: 'rejected', transferId, reason });
    if (this.countOtherTransfers(slot) >= this.deps.settings.incomingMax)
      return sendAck({ kind: 'busy', transferId });
    for (const { receiver } of this.transfersFor(slot)) receiver.cancel('replaced by a newer snapshot');
    this.start(slot, offer, sendAck);
  }

  private findRejectionReason(slot: Slot<R>, offer: SnapshotBegin): string | undefined {
    const { from, to, term, meta, transferId } = offer;
    if (this.closed || slot.descriptor.memberId !== to || this.inProgress.has(transferId))
      return 'the snapshot is not for this replica';
    const { appliedIndex: index, appliedTerm, configuration } = meta;
    const metadata = { index, term: appliedTerm, configuration };
    if (!slot.onSnapshotOffered({ kind: 'snapshot', from, to, term, metadata }))
      return 'the replica does not need this snapshot';
    if (this.deps.diskLow()) return 'the disk is nearly full';
    const installing = this.transfersFor(slot).some(({ receiver }) => receiver.isInstalling);
    return installing ? 'another snapshot is being installed' : undefined;
  }

  /** Returns the number of snapshots that are being received for other replicas. */
  private countOtherTransfers(slot: Slot<R>): number {
    return [...this.inProgress.values()].filter(
      (transfer) => transfer.slot !== slot && transfer.receiver.reason === '',
    ).length;
  }

  private transfersFor(slot: Slot<R>): Incoming<R>[] {
    return [...this.inProgress.values()].filter(
      (transfer) => transfer.slot === slot && transfer.receiver.reason === '',
    );
  }

  private start(slot: Slot<R>, offer: SnapshotBegin, sendAck: (ack: SnapshotAck) => void): void {
    const { env, engine, checkpointer, settings, diskLow } = this.deps;
    const receiver = new SnapshotReceiver({
      env,
      engine,
      checkpointer,
      silenceMs: settings.silenceMs,
      begin: offer,
      sendAck,
      diskLow,
      install: (snapshot) => slot.installer.install(snapshot),
    });
    this.inProgress.set(offer.transferId, {
      slot,
      receiver,
      finished: this.runTransfer(slot, offer, receiver),
    });
  }

  private async runTransfer(slot: Slot<R>, offer: SnapshotBegin, receiver: SnapshotReceiver): Promise<void> {
    const { env, fatal } = this.deps;
    const { groupId, slot: slotNumber } = slot.descriptor;
    try {
      const installed = await receiver.run();
      const { bytes, reason } = receiver;
      this.stats.receivedBytes += bytes;
      if (installed) this.stats.received++;
      else this.stats.failed++;
      const index = offer.meta.appliedIndex;
      if (installed) env.log.info('installed a snapshot', { groupId, slot: slotNumber, index, bytes });
      else env.log.warn('failed to receive a snapshot', { groupId, slot: slotNumber, index, why: reason });
    } catch (error) {
      fatal(error);
    }
    this.inProgress.delete(offer.transferId);
  }
}
