/**
 * Opens one replica: loads its state from the engine, attaches the log recovered from the binlog, and
 * connects it to the node's shared services.
 */
import { NodeLatency } from '../../raft/ack-latency.js';
import type { Message } from '../../raft/message.js';
import type { Reply } from '../../resp/reply.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import { nodeIdOf, type ReplicaDescriptor } from '../../slot/model/replica-descriptor.js';
import { Slot } from '../../slot/slot.js';
import type { SharedSlotResources, SlotDeps, SlotEvent } from '../../slot/slot-deps.js';
import { SlotState } from '../../slot/state/slot-state.js';
import type { RecoveredReplica } from '../../storage/binlog/binlog.js';
import type { NodeSlot } from '../node-slot.js';
import type { ReplicasDeps } from './deps.js';
import type { DiskPressure } from './disk-pressure.js';
import type { WriteOutcomes } from './write-outcomes.js';

export interface ReplicaToOpen {
  readonly replicaId: number;
  readonly descriptor: ReplicaDescriptor;
  /** The replica's last checkpoint in the engine, or undefined for a new replica. */
  readonly stored: StoredState | undefined;
  /** The replica's Raft log and hard state as recovered from the binlog, or undefined for a new replica. */
  readonly recovered: RecoveredReplica | undefined;
}

/**
 * Opens the replica. A replica without a checkpoint gets a new state id, which is the key prefix under which
 * the engine stores its data. Rejects with a `CorruptionError` if its data in the engine is corrupt.
 */
export async function openReplica(
  deps: ReplicasDeps,
  { replicaId, descriptor, stored, recovered }: ReplicaToOpen,
  services: SlotServices,
): Promise<NodeSlot> {
  const { engine, checkpointer } = deps;
  const stateId = stored?.stateId ?? checkpointer.newStateId();
  const existing = stored && { keys: stored.meta.keys };
  const { groupId, tableId, isByRange = false } = descriptor;
  const state = new SlotState(engine, checkpointer.newStateId, stateId, existing, { groupId, isByRange });
  state.ownership.initialInterval = deps.initialIntervalOf(groupId);
  if (stored !== undefined) await state.open();
  const stateMachine = deps.stateMachineFor({ tableId, groupId, isByRange, isLeader: () => slot.isLeader });
  const slot: NodeSlot = new Slot(replicaId, descriptor, state, stored?.meta, recovered, {
    ...services,
    stateMachine,
  });
  return slot;
}

/** The dependencies that all slots on the node share. */
export type SlotServices = Omit<SlotDeps<Reply, NodeSlot>, 'stateMachine'>;

/** The part of `Replicas` (`node/replicas/replicas.ts`) that each slot uses. */
export interface ReplicaOwner extends SharedSlotResources {
  readonly diskPressure: DiskPressure;
  readonly outcomes: WriteOutcomes;
  onEvent(slot: NodeSlot, event: SlotEvent): void;
}

/** Adapts the node's components to the interface through which slots use the disk, the peers and Pub/Sub. */
export function createSlotServices(deps: ReplicasDeps, owner: ReplicaOwner): SlotServices {
  const { env, settings, scheduler, binlog, engine, checkpointer } = deps;
  const { snapshots, isDown, announceBusy: announceStall, featureLevel, clusterTime, wakeClient } = deps;
  const pressure = owner.diskPressure;
  const send = (from: NodeSlot, message: Message): void => {
    if (!pressure.shouldWithhold(message))
      deps.sendRaftMessage(nodeIdOf(message.to), from.descriptor.groupId, message);
  };
  const latencies = new Map<number, NodeLatency>();
  const latencyOf = (nodeId: number) => latencies.getOrInsertComputed(nodeId, () => new NodeLatency());
  return {
    env,
    settings,
    shared: owner,
    scheduler,
    disks: { binlog, engine, checkpointer, pressure, backupsNeedLog: deps.backupsNeedLog },
    peers: { send, isDown, latencyOf, announceStall, featureLevel, clusterTime, snapshots },
    pubsub: {
      publish: (groupId, notices, source) => deps.channels().publishNotices(notices, groupId, source),
      keyspaceEventsEnabled: () => deps.channels().needsKeyEvents,
      invalidate: (stale) => deps.channels().invalidateKeys(stale),
      wakeClient,
      wakeAllClients: (groupId, from) => void wakeClient(groupId, { from, session: '', part: 0 }),
    },
    outcomes: owner.outcomes,
    onEvent: (slot, event) => owner.onEvent(slot, event),
  };
}
