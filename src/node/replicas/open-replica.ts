/** Opens one replica: its state from the engine, its log from the binlog, and the node's services that it uses. */
import type { Message } from '../../raft/message.js';
import type { Reply } from '../../resp/reply.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import { nodeOf, type ReplicaDescriptor } from '../../slot/model/replica-descriptor.js';
import { Slot } from '../../slot/slot.js';
import type { SlotEvent, SlotParts, SlotShares } from '../../slot/slot-deps.js';
import { SlotState } from '../../slot/state/slot-state.js';
import type { RecoveredReplica } from '../../storage/binlog/binlog.js';
import type { NodeSlot } from '../node-slot.js';
import type { ReplicasParts } from './deps.js';
import type { DiskPressure } from './disk-pressure.js';

export interface ReplicaFound {
  readonly replicaId: number;
  readonly descriptor: ReplicaDescriptor;
  /** Undefined for a new replica. */
  readonly stored: StoredState | undefined;
  readonly recovered: RecoveredReplica | undefined;
}

/** Rejects with a DamageError if the replica's data in the engine is damaged. */
export async function openReplica(
  parts: ReplicasParts,
  { replicaId, descriptor, stored, recovered }: ReplicaFound,
  services: SlotServices,
): Promise<NodeSlot> {
  const { engine, checkpointer } = parts;
  const stateId = stored?.stateId ?? checkpointer.newStateId();
  const existing = stored && { keys: stored.meta.keys };
  const { groupId, tableId, isByRange = false } = descriptor;
  const state = new SlotState(engine, checkpointer.newStateId, stateId, existing, { groupId, isByRange });
  state.own.initialInterval = parts.intervalOf(groupId);
  if (stored !== undefined) await state.open();
  const machine = parts.machineIn({ tableId, groupId, isByRange, isLeader: () => slot.isLeader });
  const slot: NodeSlot = new Slot(replicaId, descriptor, state, stored?.meta, recovered, {
    ...services,
    machine,
  });
  return slot;
}

/** The dependencies that all slots of the node share. */
export type SlotServices = Omit<SlotParts<Reply, NodeSlot>, 'machine'>;

/** The node's replicas (replicas.ts), as far as their slots use them. */
export interface ReplicaHost extends SlotShares {
  readonly diskPressure: DiskPressure;
  onEvent(slot: NodeSlot, event: SlotEvent): void;
}

export function slotServices(parts: ReplicasParts, host: ReplicaHost): SlotServices {
  const { env, settings, pump, binlog, engine, checkpointer } = parts;
  const { snapshots, isDown, announceBusy, featureLevel, clusterTime, wakeClient } = parts;
  const pressure = host.diskPressure;
  const send = (from: NodeSlot, message: Message): void => {
    if (!pressure.holdsBack(message)) parts.post(nodeOf(message.to), from.descriptor.groupId, message);
  };
  return {
    env,
    settings,
    shared: host,
    pump,
    disks: { binlog, engine, checkpointer, pressure },
    peers: { send, isDown, announceBusy, featureLevel, clusterTime, snapshots },
    channels: {
      publish: (groupId, notices) => parts.channels().tellAll(notices, groupId),
      keysAreFollowed: () => parts.channels().keysAreFollowed,
      invalidate: (stale) => parts.channels().copiesAreOld(stale),
      wakeClient,
      wakeAllClients: (groupId, from) => void wakeClient(groupId, { from, session: '', part: 0 }),
    },
    onEvent: (slot, event) => host.onEvent(slot, event),
  };
}
