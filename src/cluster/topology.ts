/**
 * The topology that PM sends to the nodes, with its epoch, and what nodes report to PM. Plain data, JSON-safe. Nodes keep the newest topology on
 * disk and run on without PM. For each group it has the desired members: the real ones are in the group's own log, and only the initial
 * voters, written when their table was made, are created with a vote (docs/consistency.md, "New replicas").
 */
import type { Mismatch } from './consistency.js';
import type { NodeHealth } from './node-health.js';

/** Where a key stands in its table (slot/model/position.ts): its hash slot, or its name. */
export type Position = number | string;

/** Id of the table that PM makes by itself, and that a new connection uses. */
export const DEFAULT_TABLE_ID = 0;

export interface Topology {
  readonly clusterId: string;
  /** Grows with every change; a node ignores what is not newer than what it has. */
  readonly epoch: number;
  readonly nodes: readonly NodeInfo[];
  readonly tables: readonly TableInfo[];
  /** Nodes delete the data of these tables only: a table that is merely missing (an old backup of the metadata) loses nothing. */
  readonly droppedTableIds?: readonly number[];
  /** The lowest level of all nodes (features.ts). Absent: the PM is too old to know levels. */
  readonly featureLevel?: number;
  /** Removed by an operator, for good: other nodes ignore them when they come back. */
  readonly removedNodeIds?: readonly number[];
  /** Made by ACL SETUSER. Absent: there are only the owners of tables. */
  readonly users?: readonly UserInfo[];
}

/** A user with rights of its own. One named `default` restricts the default user. */
export interface UserInfo {
  readonly name: string;
  /** What it may do, as ACL LIST shows it, passwords as SHA-256 hashes (commands/acl/). One character a byte. */
  readonly rules: string;
  /** Names of the only tables that it may use. Absent: databases, and tables that need no password. */
  readonly tables?: readonly string[];
}

/** A compare-and-set of one user: `before` is what the caller has read, `after` what it wants. Undefined: no such user. */
export interface UserChange {
  readonly name: string;
  readonly before: UserInfo | undefined;
  readonly after: UserInfo | undefined;
}

export interface NodeInfo {
  readonly nodeId: number;
  /** What the operator calls it, e.g. `node-1`. */
  readonly name: string;
  readonly host: string;
  /** gRPC between nodes. */
  readonly peerPort: number;
  readonly respPort: number;
  readonly clusterPort: number;
  readonly httpPort: number;
  /** Port for admin and placement calls. Absent: the node doesn't carry the manager. */
  readonly managerPort?: number;
  readonly zone: string;
  /** The machine, if the operator names it: two replicas of a slot never share one. */
  readonly machine?: string;
  /** The node's newest start that PM knows. */
  readonly boot?: Boot;
  /** Epoch in which the node last registered anew. Of several nodes at one address only the latest is still there. */
  readonly registeredEpoch?: number;
}

/** One start of a node's process on its data folder. */
export interface Boot {
  /** Grows with each start. */
  readonly number: number;
  /** Random: two starts of the same number are two copies of one folder. */
  readonly id: string;
}

export interface TableInfo {
  readonly tableId: number;
  readonly name: string;
  readonly slots: number;
  /** Members that each slot is to have now. */
  readonly replicas: number;
  /** More replicas than now were asked for: PM adds them as machines join. Absent: the table has what was asked for. */
  readonly replicasWanted?: number;
  readonly mode: 'quorum' | 'async';
  /** `scrypt$N$r$p$salt$hash` (util/password.ts); undefined: no password is needed. */
  readonly passwordHash?: string;
  /** Hash of the previous password, which stays valid until it is dropped. */
  readonly olderPasswordHash?: string;
  /** Keys lie in the order of their names, and slots are split between them; absent: by hash. */
  readonly by?: 'range';
  /** Where each slot's interval begins, by slot; absent: none was ever split (slot/model/table-layout.ts). */
  readonly starts?: readonly Position[];
  /** Slots that are to be split. Their leaders carry it out, and clients of the keys that go are sent to the new slot. */
  readonly cuts?: readonly Cut[];
  /** Slots that are to be merged with a neighbour; also carried out by their leaders. */
  readonly merges?: readonly Merge[];
  /** Set once slots were merged: a group with an id up to this one that is missing here is gone, not new. */
  readonly newestGroupId?: number;
  /** Used by PM only: how many slots there were before it split some by itself. It merges them again down to that number. */
  readonly chosenSlots?: number;
  /** Set on the manager's own table where `talus pm move` has made it: its empty slot waits for the metadata of the old home. */
  readonly movedIn?: true;
  /** One group for each slot, in slot order. */
  readonly groups: readonly GroupInfo[];
}

export interface Cut {
  readonly groupId: number;
  /** The first position that moves to the new slot. */
  readonly at: Position;
  /** The new slot's group: it gets the old slot's positions from `at` on. */
  readonly sisterId: number;
}

export interface Merge {
  /** The target: the group that stays and gets the keys of both. */
  readonly groupId: number;
  /** The source: the group that is dissolved. */
  readonly guestId: number;
}

export interface GroupInfo {
  /** Cluster-wide, never reused: a group lives as long as its slot. */
  readonly groupId: number;
  /**
   * The initial voters: these nodes, and no others, start with a vote (member id = node id, incarnation 0). Never changes. Empty: the group
   * was made by a split, and its first members got their state from another group's, each on its node.
   */
  readonly birthNodeIds: readonly number[];
  /** Desired members of the group; absent: the initial voters. The group's leader makes the changes. */
  readonly members?: readonly GroupMember[];
  /** The incarnation of the next new member: each is given once, for ever. Absent: 1. */
  readonly nextIncarnation?: number;
  /** Set by an operator when the group has lost its majority for good. */
  readonly recovery?: Recovery;
}

/** The order to recover a group that lost its majority: the survivor becomes its only voter, and then adds other members. */
export interface Recovery {
  readonly survivor: GroupMember;
  /** The members that were lost. The group ignores them, and a replica that is listed here destroys itself. */
  readonly givenUp: readonly GroupMember[];
}

/** A replica as its group knows it. A node that holds the group a second time is another member, with another incarnation. */
export interface GroupMember {
  readonly nodeId: number;
  /** 0 for the initial voters. */
  readonly incarnation: number;
}

/** Sent by a node every second, and at once when leadership changes. */
export interface NodeReport {
  readonly nodeId: number;
  readonly epoch: number;
  readonly pid: number;
  /** Version of the node's program. Absent: it is too old to report one. */
  readonly version?: string;
  /** End of the node's TLS certificate, in milliseconds since 1970. Absent without TLS. */
  readonly certificateEndsMs?: number;
  readonly replicas: readonly ReplicaReport[];
  /** Desired members on this node that are damaged and have to be replaced. */
  readonly damaged?: readonly CorruptMember[];
  /** Slots with a replica on this node in which the consistency check found a mismatch, until a later pass finds none. */
  readonly mismatches?: readonly Mismatch[];
  /** Absent in reports of earlier versions. */
  readonly health?: NodeHealth;
}

export interface CorruptMember {
  readonly groupId: number;
  readonly incarnation: number;
  /** What is wrong, as a text for operators. */
  readonly why: string;
}

export interface ReplicaReport {
  readonly groupId: number;
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner';
  readonly leaderNodeId: number;
  readonly term: number;
  readonly lastIndex: number;
  /** Term of the last entry. Absent: reported by an earlier version. */
  readonly lastTerm?: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly keys: number;
  /** Approximate bytes of its rows on the disk. Absent: not measured yet, or reported by an earlier version. */
  readonly bytes?: number;
  /** The replica's interval of keys, as text (slot/model/position.ts); empty during a merge into it. Absent: reported by an earlier version. */
  readonly keysOf?: string;
  /** Reported by a leader in a table by range: where its slot had best be split. */
  readonly cutAt?: string;
  /** The configuration that it has applied. Absent: a follower of an earlier version. */
  readonly configuration?: ReportedConfiguration;
}

export interface ReportedConfiguration {
  /** While joint: the new voters. */
  readonly voters: readonly GroupMember[];
  readonly learners: readonly GroupMember[];
  readonly joint: boolean;
  /** While joint: the old voters, of which a majority is needed, too. Absent: none, or reported by an earlier version. */
  readonly votersOutgoing?: readonly GroupMember[];
}

/** PM's order to give leadership of a group to another node. It is a hint: a node that no longer leads ignores it. */
export interface TransferOrder {
  readonly groupId: number;
  readonly toNodeId: number;
}

/** The node's side of its session with PM. rpc/placement/placement-client.ts implements it, and so does the simulator. */
export interface PlacementClient {
  /** Why there is no session with PM; empty while there is one, or nothing is known yet. */
  readonly sessionError?: string;
  /** `host:port` of the PM that there is a session with. */
  readonly sessionAddress?: string | undefined;
  /** Registers, trying again until it works, and keeps the session up. */
  start(handlers: PlacementHandlers): void;
  report(report: NodeReport): void;
  /** Called when the node that carries the manager at this address has gone silent, and when it is back. */
  onPmNodeLivenessChanged?(address: string, isDown: boolean): void;
  /** Asks for a numbered database, which a later topology then holds. Rejects if that failed, or the outcome is unknown. */
  openDatabase(number: number): Promise<void>;
  /**
   * Resolves with the epoch of a topology that holds the change. If `isDone` is false, another client changed the user first and nothing was changed:
   * that topology shows the other change. Rejects if the change was refused, or the outcome is unknown.
   */
  changeUser(change: UserChange): Promise<{ readonly epoch: number; readonly isDone: boolean }>;
  close(): Promise<void>;
}

export interface PlacementHandlers {
  /** Called with the identity that PM gave: the node saves it before anything else happens. */
  onRegistered(identity: { readonly clusterId: string; readonly nodeId: number }): Promise<void>;
  onTopology(topology: Topology): void;
  onTransfers(orders: readonly TransferOrder[]): void;
  /** Called with the text that says what the cluster is waiting for; empty if it waits for nothing. */
  onNotice?(text: string): void;
  onUp(): void;
  onDown(reason: string): void;
}
