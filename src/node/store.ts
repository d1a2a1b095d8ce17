/** A node's replicas with the storage and the Raft scheduler that they share, from recovery to the last checkpoint. */
import type { Reply } from '../resp/reply.js';
import { RaftScheduler } from '../slot/raft-scheduler.js';
import { SharedPool } from '../slot/state/pool/shared-pool.js';
import type { NodeSettings } from './config/settings.js';
import type { OpenedStorage } from './disk/open-storage.js';
import { createRetryingWriter } from './identity/json-files.js';
import type { NodeSlot } from './node-slot.js';
import type { Peers } from './peers/peers.js';
import type { Registration } from './registration.js';
import type { ReplicaHooks } from './replicas/deps.js';
import { Replicas } from './replicas/replicas.js';
import { Snapshots } from './replicas/snapshots.js';
import type { NodeRuntime } from './runtime.js';

export interface StoreHooks extends ReplicaHooks {
  snapshotInstalled(slot: NodeSlot): void;
}

export class Store {
  readonly replicas: Replicas;
  readonly snapshots: Snapshots<Reply>;
  private readonly checkpointer: OpenedStorage['checkpointer'];
  private readonly corruptionLog: OpenedStorage['corruptionLog'];
  private readonly scheduler: RaftScheduler<Reply>;
  private isInterrupted = false;

  constructor(
    private readonly runtime: NodeRuntime,
    settings: NodeSettings,
    storage: OpenedStorage,
    private readonly registration: Registration,
    peers: Peers,
    hooks: StoreHooks,
  ) {
    const { env, fatal, rollbackGuard, backupsNeedLog, engineRepair } = runtime;
    const { engine, checkpointer, corruptionLog, retiredLogs } = storage;
    const { binlog } = storage.recovery;
    const { routing } = registration;
    const shared = { env, engine, checkpointer, fatal };
    this.checkpointer = checkpointer;
    this.corruptionLog = corruptionLog;
    this.scheduler = new RaftScheduler(env, binlog, settings.tickMs, fatal, () => peers.outbox.flush());
    this.snapshots = new Snapshots({
      ...shared,
      settings: settings.snapshot,
      getSlot: (groupId) => this.replicas.get(groupId),
      send: (to, stream, bytes) => peers.send(to, stream, bytes),
      isReachable: (nodeId) => peers.liveness.isReachable(nodeId),
      hasPendingSplit: (groupId) => routing.published.plannedSplit(groupId) !== undefined,
      diskLow: () => this.replicas.diskLow,
      onInstalled: hooks.snapshotInstalled,
    });
    this.replicas = new Replicas({
      ...shared,
      ...hooks,
      binlog,
      corruptionLog,
      retiredLogs,
      rollbackGuard,
      backupsNeedLog,
      engineRepair,
      scheduler: this.scheduler,
      snapshots: this.snapshots,
      settings: settings.slot,
      pool: new SharedPool(settings.slot, env.memory),
      sendRaftMessage: (to, groupId, message) => peers.outbox.enqueue(to, groupId, message),
      isDown: (nodeId) => nodeId !== registration.nodeId && !peers.liveness.isReachable(nodeId),
      featureLevel: () => routing.published.featureLevel,
      initialIntervalOf: (groupId) => routing.published.initialIntervalOf(groupId),
    });
  }

  async start({ recovery, stored }: OpenedStorage): Promise<void> {
    const { replicas, registration } = this;
    if (recovery.replicasMayBeMissing) replicas.unidentified.suspectLoss(recovery.corruption[0]!);
    for (const id of stored.keys())
      if (!recovery.replicas.has(id))
        replicas.unidentified.add(id, `the binlog has no record of replica ${id}`);
    await registration.load();
    for (const replica of recovery.replicas.values())
      await replicas.reopen(replica, stored.get(replica.replicaId));
    const { corruption } = registration.topologyFile;
    if (corruption !== undefined) {
      // The built-in PM needs the topology in order to start, so only another node can supply it.
      if ([...replicas.all].every(({ unreadable }) => unreadable.isOnlyCopy)) throw corruption;
      this.runtime.env.log.error('the stored topology is corrupt; waiting for the placement manager');
    }
    await replicas.finishRecovery(registration.routing.published, registration.nodeId);
    this.corruptionLog.runWrite = createRetryingWriter(this.runtime.env, () => this.isInterrupted);
    this.scheduler.start();
    this.checkpointer.start();
  }

  interrupt(): void {
    this.isInterrupted = true;
    this.replicas.reconciler.interrupt();
  }

  async close(): Promise<void> {
    this.scheduler.close();
    this.replicas.splitMergeApplier.close();
    await this.snapshots.close();
    // A final checkpoint avoids replaying the log at the next startup. It must run before the slots close,
    // because a closed slot cannot be checkpointed.
    await this.checkpointer.runRound();
    await this.checkpointer.close();
    for (const slot of this.replicas.all) slot.close();
    await this.corruptionLog.close();
  }

  peerDown(peer: number): void {
    this.replicas.diskPressure.removePeer(peer);
    this.replicas.peerDown(peer);
    this.snapshots.peerDown(peer);
  }

  slotChanged(slot: NodeSlot): void {
    this.snapshots.slotChanged(slot);
  }
}
