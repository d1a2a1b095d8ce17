/**
 * The cluster topology, which the placement manager (PM) publishes to the nodes, and the reports that nodes
 * send back to PM. All of these types are plain, JSON-safe data, and most property names are part of stored
 * or wire formats.
 *
 * Each node saves the latest topology on disk, so it keeps running while PM is unavailable. The topology
 * lists the desired members of each Raft group. The actual membership is recorded in the group's own log.
 * Only a group's initial voters, which are fixed when its table is created, start out with a vote
 * (docs/reference/guarantees.md, "New replicas").
 */
import type { Mismatch } from './consistency.js';
import type { NodeHealth } from './node-health.js';
import type { TableLimit, TableLimitChange } from './table-limit.js';

/**
 * A key's position in its table (`slot/model/position.ts`): its hash slot, or the key itself in a
 * range-partitioned table.
 */
export type Position = number | string;

/** The id of the default table, which PM creates automatically and which new connections use. */
export const DEFAULT_TABLE_ID = 0;

export interface Topology {
  readonly clusterId: string;
  /**
   * The version of the topology, which increases with every change. A node ignores a topology that is not
   * newer than the one it has.
   */
  readonly epoch: number;
  readonly nodes: readonly NodeInfo[];
  readonly tables: readonly TableInfo[];
  /**
   * Nodes delete data only for the tables listed here. A table that is merely missing, for example because
   * the metadata was restored from an old backup, keeps its data.
   */
  readonly droppedTableIds?: readonly number[];
  /** The lowest feature level of all nodes (`cluster/features.ts`). Absent if PM predates feature levels. */
  readonly featureLevel?: number;
  /** Nodes that an operator has permanently removed. Other nodes ignore them if they come back. */
  readonly removedNodeIds?: readonly number[];
  /** Nodes that receive no new replicas. Only `talus pm recover` uses this list. */
  readonly drainingNodeIds?: readonly number[];
  /** Higher than the ID of any group that has existed. */
  readonly nextGroupId?: number;
  /** Users created by `ACL SETUSER`. If absent, the only users are the table owners. */
  readonly users?: readonly UserInfo[];
}

/** An ACL user. A user named `default` restricts the permissions of the default user. */
export interface UserInfo {
  readonly name: string;
  /**
   * The user's ACL rules in the format of `ACL LIST`, with passwords as SHA-256 hashes. This is a Latin-1
   * string, with one character per byte.
   */
  readonly rules: string;
  /**
   * The only tables that the user may access. If absent, the user may access numbered databases and tables
   * without a password.
   */
  readonly tables?: readonly string[];
}

/**
 * A compare-and-set operation on one user. `before` is the value that the caller read, and `after` is the new
 * value. Undefined means that the user does not exist.
 */
export interface UserChange {
  readonly name: string;
  readonly before: UserInfo | undefined;
  readonly after: UserInfo | undefined;
}

export interface NodeInfo {
  readonly nodeId: number;
  /** The name that operators use for the node, such as `node-1`. */
  readonly name: string;
  readonly host: string;
  /** The port for gRPC traffic between nodes. */
  readonly peerPort: number;
  /** The client port on which the whole cluster looks like a single Redis server. */
  readonly respPort: number;
  /** The client port that speaks the Redis Cluster protocol. */
  readonly clusterPort: number;
  /** The ports for Sentinel clients. Absent if they are disabled. */
  readonly sentinelPort?: number;
  readonly replicaPort?: number;
  readonly httpPort: number;
  /** The port for admin and placement calls. Absent if the node does not run the built-in PM. */
  readonly managerPort?: number;
  readonly zone: string;
  /**
   * The name of the physical host, if the operator configured one. Two replicas of a slot are never placed on
   * the same machine.
   */
  readonly machine?: string;
  /** The most recent start of the node that PM knows about. */
  readonly boot?: Boot;
  /**
   * The epoch in which the node's registration was last updated. If several nodes have the same address, only
   * the latest is still running there.
   */
  readonly registeredEpoch?: number;
}

/** Identifies one start of a node's process on its data directory. */
export interface Boot {
  /** The boot counter, which increases with each start. */
  readonly number: number;
  /**
   * A random id. Two starts with the same `number` and different ids come from two copies of the same data
   * directory.
   */
  readonly id: string;
}

/**
 * A table: an independent keyspace that is divided into slots (shards), each replicated by one Raft group.
 */
export interface TableInfo extends TableLimit {
  readonly tableId: number;
  readonly name: string;
  readonly slots: number;
  /** The number of replicas that each slot should currently have. */
  readonly replicas: number;
  /**
   * The requested number of replicas, if it is higher than `replicas`. PM adds the missing replicas as
   * machines join.
   */
  readonly replicasWanted?: number;
  /**
   * In `quorum` mode, a write is acknowledged once a majority of the replicas have it. In `async` mode, the
   * leader acknowledges it once it is in the leader's own log.
   */
  readonly mode: 'quorum' | 'async';
  /**
   * The password hash, as `scrypt$N$r$p$salt$hash` (`util/password.ts`). Undefined if the table has no
   * password.
   */
  readonly passwordHash?: string;
  /** The hash of the previous password, which remains valid until an operator drops it. */
  readonly olderPasswordHash?: string;
  /**
   * Set on the default table if its password also protects the tables that have none
   * (`cluster/table-passwords.ts`).
   */
  readonly sharesPassword?: true;
  /** The table is about to be dropped, so its slots commit no more transactions with other tables. */
  readonly isDropping?: true;
  /** Set while the table is being restored from a backup. It is then incomplete, and closed to clients. */
  readonly restoreId?: number;
  /**
   * Set if the table is range-partitioned, so that each slot holds a contiguous range of keys. If absent, the
   * table is hash-partitioned.
   */
  readonly by?: 'range';
  /**
   * The first position of each slot's range, indexed by slot. Absent if no slot was ever split
   * (`slot/model/table-layout.ts`).
   */
  readonly starts?: readonly Position[];
  /**
   * Pending splits. Each slot's leader performs its split, and redirects requests for the keys that moved to
   * the new slot.
   */
  readonly cuts?: readonly Cut[];
  /** Pending merges of adjacent slots, which are also performed by the slots' leaders. */
  readonly merges?: readonly Merge[];
  /**
   * Set once any slots have been merged. If a group with an id up to this value is missing from `groups`, it
   * was merged away and is not a new group.
   */
  readonly newestGroupId?: number;
  /**
   * The number of slots before PM started splitting automatically. Automatic merging stops at this number.
   * Only PM uses this field.
   */
  readonly chosenSlots?: number;
  /**
   * Set on PM's metadata table if `talus pm move` created it. Its slot starts empty and waits for the
   * metadata from the source store.
   */
  readonly movedIn?: true;
  /** One Raft group for each slot, in slot order. */
  readonly groups: readonly GroupInfo[];
}

/** A pending split of a slot. */
export interface Cut {
  readonly groupId: number;
  /** The first position that moves to the new slot. */
  readonly at: Position;
  /**
   * The Raft group id of the new slot (the right-hand side), which takes over the positions from `at` onward.
   */
  readonly sisterId: number;
}

/** A pending merge of two adjacent slots. */
export interface Merge {
  /** The target of the merge. This group remains and receives the keys of both slots. */
  readonly groupId: number;
  /** The source of the merge. This group is dissolved. */
  readonly guestId: number;
}

/** The Raft group that replicates one slot. */
export interface GroupInfo {
  /** Unique across the cluster and never reused. A group exists for as long as its slot does. */
  readonly groupId: number;
  /**
   * The initial voters. Only these nodes start out with a vote, as incarnation 0, so their member ids equal
   * their node ids. The list never changes. It is empty if the group was created by a split, in which case
   * each initial member took its state from the original group's replica on the same node.
   */
  readonly birthNodeIds: readonly number[];
  /**
   * The desired members of the group. If absent, they are the initial voters. The group's leader performs the
   * membership changes.
   */
  readonly members?: readonly GroupMember[];
  /** The incarnation to assign to the next new member. Incarnations are never reused. Defaults to 1. */
  readonly nextIncarnation?: number;
  /** Set when an operator forces the recovery of a group that has permanently lost quorum. */
  readonly recovery?: Recovery;
}

/**
 * An instruction to perform unsafe recovery of a group that has lost quorum. The `survivor` becomes the only
 * voter and then adds other members.
 */
export interface Recovery {
  readonly survivor: GroupMember;
  /**
   * The abandoned members. The group ignores them, and a replica that finds itself in this list destroys
   * itself.
   */
  readonly givenUp: readonly GroupMember[];
  readonly fence?: RecoveryFence;
}

/**
 * Abandons every member that predates an unsafe recovery, unless it was a surviving replica. `givenUp` cannot list
 * them all, because a survivor that has missed membership changes does not know them, and PM may not either.
 */
export interface RecoveryFence {
  /** The first incarnation that is assigned after the recovery. */
  readonly incarnation: number;
  /** The first group id that is assigned after the recovery. A split with a lower id was pending. */
  readonly groupId: number;
  /** The surviving replicas, including the one that becomes the only voter. */
  readonly spared: readonly GroupMember[];
}

/**
 * Identifies a replica within its Raft group. A node that leaves the group and later rejoins is a new member
 * with a new incarnation.
 */
export interface GroupMember {
  readonly nodeId: number;
  /** 0 for the initial voters. */
  readonly incarnation: number;
}

/** The status report that a node sends to PM every second, and immediately after a leadership change. */
export interface NodeReport {
  readonly nodeId: number;
  readonly epoch: number;
  readonly pid: number;
  /** The version of the node's software. */
  readonly version?: string;
  /** The expiry time of the node's TLS certificate, in Unix milliseconds. Absent if TLS is not used. */
  readonly certificateEndsMs?: number;
  /** The SHA-256 fingerprint of the certificate on the node's client ports. Absent if they do not use TLS. */
  readonly respTlsFingerprint?: string;
  readonly replicas: readonly ReplicaReport[];
  /** Desired members on this node that are corrupt and must be replaced. */
  readonly damaged?: readonly CorruptMember[];
  /**
   * Slots with a replica on this node in which the consistency check found a mismatch. A slot stays listed
   * until a later pass finds no mismatch.
   */
  readonly mismatches?: readonly Mismatch[];
  /** The tables that cannot be dropped yet (`node/mixed-cluster/dropping-tables.ts`). */
  readonly unresolvedTableIds?: readonly number[];
  readonly health?: NodeHealth;
}

export interface CorruptMember {
  readonly groupId: number;
  readonly incarnation: number;
  /** A description of the corruption, for operators. */
  readonly why: string;
}

export interface ReplicaReport {
  readonly groupId: number;
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner';
  readonly leaderNodeId: number;
  readonly term: number;
  readonly lastIndex: number;
  /** The term of the last log entry. */
  readonly lastTerm?: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly keys: number;
  /**
   * The approximate size of the replica's data on disk. Absent if it has not been measured yet.
   */
  readonly bytes?: number;
  /**
   * The replica's key range as text (`slot/model/position.ts`). Empty while the replica waits for its node to
   * apply a split or merge.
   */
  readonly keysOf?: string;
  /** The suggested split key. Only the leader of a slot in a range-partitioned table reports it. */
  readonly cutAt?: string;
  /** Absent once the replica has given up its keys for a merge. */
  readonly ownsKeys?: boolean;
  /** The Raft configuration that the replica has applied. */
  readonly configuration?: ReportedConfiguration;
}

export interface ReportedConfiguration {
  /** The voters. In a joint configuration, these are the incoming voters. */
  readonly voters: readonly GroupMember[];
  readonly learners: readonly GroupMember[];
  readonly joint: boolean;
  /**
   * The outgoing voters of a joint configuration, of which a majority is also required. Absent if there are
   * none.
   */
  readonly votersOutgoing?: readonly GroupMember[];
}

/**
 * A request from PM to transfer a group's leadership to another node. It is only a hint, and a node that is
 * no longer the leader ignores it.
 */
export interface TransferOrder {
  readonly groupId: number;
  readonly toNodeId: number;
}

/** A request to PM failed, but may have taken effect. */
export class UnknownOutcome extends Error {
  override readonly name = 'UnknownOutcome';
}

/**
 * The node's side of its session with PM. It is implemented by `rpc/placement/placement-client.ts` and by the
 * simulator. A request that fails has had no effect, unless it rejects with `UnknownOutcome`.
 */
export interface PlacementClient {
  /**
   * The reason why there is no session with PM. Empty while a session is open, or if no failure is known yet.
   */
  readonly sessionError?: string;
  /** True while the PM of the current session reports that there is no PM leader. */
  readonly isLeaderless?: boolean;
  /** The `host:port` of the PM at the other end of the current session. */
  readonly sessionAddress?: string | undefined;
  /** Registers with PM, retrying until that succeeds, and then keeps a session open. */
  start(handlers: PlacementHandlers): void;
  report(report: NodeReport): void;
  /**
   * Called when the node that runs the built-in PM at this address stops responding, and again when it comes
   * back.
   */
  onPmNodeLivenessChanged?(address: string, isDown: boolean): void;
  /** Requests the creation of a numbered database, which then appears in a later topology. */
  openDatabase(number: number): Promise<void>;
  /**
   * Changes an ACL user, and resolves with the epoch of a topology that includes the change. If `isDone` is
   * false, another client changed the user first and this change was not applied, so that topology shows the
   * other client's change.
   */
  changeUser(change: UserChange): Promise<{ readonly epoch: number; readonly isDone: boolean }>;
  /** Changes a table's size limit, and resolves with the epoch of a topology that includes the change. */
  setTableLimit(name: string, change: TableLimitChange): Promise<{ readonly epoch: number }>;
  close(): Promise<void>;
}

export interface PlacementHandlers {
  /** Called with the identity that PM assigned. The node must save it before doing anything else. */
  onRegistered(identity: { readonly clusterId: string; readonly nodeId: number }): Promise<void>;
  onTopology(topology: Topology): void;
  onTransfers(orders: readonly TransferOrder[]): void;
  /**
   * Called with a description of the condition that the cluster is waiting for, or with an empty string once
   * the wait is over.
   */
  onNotice?(text: string): void;
  onUp(): void;
  onDown(reason: string): void;
}
