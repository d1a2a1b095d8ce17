/**
 * The dependencies of `Replicas` (`node/replicas/replicas.ts`), which manages all replicas on a node.
 * `node/store.ts` provides them.
 */

import type { Message } from '../../raft/message.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import type { Waiter } from '../../slot/blocked/blocked-clients.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import type { RangeMappedEngine } from '../../slot/engine/range-mapped-engine.js';
import type { ClusterTime } from '../../slot/model/cluster-time.js';
import type { DigestStep } from '../../slot/model/internal-commands.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import type { RaftScheduler } from '../../slot/raft-scheduler.js';
import type { SlotRequest } from '../../slot/requests/request.js';
import type { SlotSettings } from '../../slot/slot.js';
import type { SlotSnapshots } from '../../slot/snapshot/install.js';
import type { SharedPool } from '../../slot/state/pool/shared-pool.js';
import type { Binlog, BinlogEntry } from '../../storage/binlog/binlog.js';
import type { RollbackGuard } from '../identity/rollback-guard.js';
import type { NodeSlot } from '../node-slot.js';
import type { PubSub } from '../pubsub/pubsub.js';
import type { DistTxn } from '../routing/dist-txn.js';
import type { Leadership } from '../routing/forwarder.js';
import type { Payload } from '../routing/payload.js';
import type { CostScope } from '../stats/command-costs.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { CorruptReplicasDeps } from './corrupt-replicas.js';
import type { RetiredLogs } from './retired-logs.js';

/**
 * Handles the requests of cross-slot transactions that no slot can execute on its own
 * (`node/txn/transactions.ts`).
 */
export interface DistTxnDriver {
  execute(
    groupId: number,
    request: SlotRequest<Reply, Payload>,
    distTxn: DistTxn,
    expectedTerm: number,
  ): void;
  checkTxnStatus(groupId: number, request: SlotRequest<Reply>, txnId: string, expectedTerm: number): void;
}

/** The calls from the replicas to the components that depend on them. */
export interface ReplicaHooks {
  /**
   * Returns the state machine for a replica, wrapped so that the cost of its commands is attributed to
   * `scope`.
   */
  readonly stateMachineFor: (scope: CostScope) => StateMachine<Reply>;
  /** Called when a group's leader has sent a message to a member that does not exist on this node yet. */
  readonly onLeaderDiscovered: (groupId: number, leader: Leadership) => void;
  readonly statusChanged: (slot: NodeSlot) => void;
  readonly entryApplied: (slot: NodeSlot, entry: BinlogEntry) => void;
  readonly channels: () => Pick<PubSub, 'invalidateKeys' | 'needsKeyEvents' | 'publishNotices'>;
  /**
   * Wakes a blocked client on this node or on a peer. An empty session wakes all of that node's clients that
   * are blocked in the group.
   */
  readonly wakeClient: (groupId: number, waiter: Waiter) => boolean;
  /** Returns the wall-clock time on which a majority of hosts agree, at the monotonic time `atMs`. */
  readonly clusterTime?: (atMs: number) => ClusterTime;
  /**
   * Tells the peers that a long-running command will prevent this node from sending heartbeats for `forMs`.
   */
  readonly announceBusy: (forMs: number) => void;
  readonly digestDue: (slot: NodeSlot, step: DigestStep) => void;
  readonly distTxns: () => DistTxnDriver;
}

export interface ReplicasDeps extends CorruptReplicasDeps, ReplicaHooks {
  readonly env: Env;
  readonly engine: RangeMappedEngine;
  readonly binlog: Binlog;
  readonly retiredLogs: RetiredLogs;
  readonly scheduler: RaftScheduler<Reply>;
  readonly checkpointer: Checkpointer;
  readonly settings: SlotSettings;
  readonly pool: SharedPool;
  readonly snapshots: SlotSnapshots<NodeSlot>;
  readonly sendRaftMessage: (toNodeId: number, groupId: number, message: Message) => void;
  readonly isDown: (nodeId: number) => boolean;
  /** Returns the cluster version that all nodes support, which gates new behavior. */
  readonly featureLevel: () => number;
  /** Returns the key range that a group had before its splits, according to the topology. */
  readonly initialIntervalOf: TopologyView['initialIntervalOf'];
  /** Restricts the replicas' votes if the data directory may have been restored to an earlier state. */
  readonly rollbackGuard?: RollbackGuard | undefined;
  readonly fatal: (reason: unknown) => void;
  /** Returns true while incremental backups read the replicas' logs. */
  readonly backupsNeedLog?: (() => boolean) | undefined;
}
