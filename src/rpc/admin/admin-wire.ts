/**
 * TypeScript types for the messages of the admin API, in the form that proto-loader produces and accepts.
 * proto/talus/admin/v1/admin.proto documents the fields. The placement manager (PM) serves this API.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProto, type PackageDefinition, serviceDefinition } from '../grpc/proto.js';
import type { WireRole } from '../placement/placement-wire.js';
import type { WireMode } from '../placement/topology-wire.js';

export const ADMIN_SERVICE = 'talus.admin.v1.AdminService';

export type WireTableMode = WireMode;
export type WireReplicaRole = WireRole;

export interface AdminNode {
  readonly nodeId: number;
  readonly name: string;
  readonly host: string;
  readonly respPort: number;
  readonly clusterPort: number;
  readonly peerPort: number;
  readonly httpPort: number;
  readonly zone: string;
  readonly machine?: string;
  readonly pid: number;
  readonly alive: boolean;
  readonly leaders: number;
  /** Number of slots that may still depend on the node. Absent if PM runs an earlier version. */
  readonly slots?: number;
  readonly draining?: boolean;
  readonly version?: string;
  /**
   * Expiry time of the node's gRPC certificate, in Unix milliseconds. 0 if it has none or has not reported
   * yet.
   */
  readonly certificateEndsMs?: number;
  /**
   * True if the node has no session with PM, so that `alive` is false, but other nodes can still reach it.
   */
  readonly disconnected?: boolean;
  /** The port of the node's built-in PM. Absent or 0 if it has none. */
  readonly managerPort?: number;
}

export interface AdminReplica {
  readonly nodeId: number;
  readonly role: WireReplicaRole;
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly keys: number;
  /** Absent if PM runs an earlier version. */
  readonly bytes?: number;
  /** Describes the corruption if the replica is corrupt, and is empty otherwise. */
  readonly damaged: string;
  /** True if the replica's node is running, but it and the slot's leader cannot reach each other. */
  readonly unreachable?: boolean;
  /** Age of the oldest log entry that a lagging replica lacks, or 0 if the replica is caught up. */
  readonly lagMs?: number;
}

export interface AdminSlot {
  readonly slot: number;
  readonly groupId: number;
  readonly leaderNodeId: number;
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly replicas: readonly AdminReplica[];
  /** The nodes that PM wants to hold the slot's replicas. */
  readonly wishedNodeIds: readonly number[];
  readonly voterNodeIds: readonly number[];
  readonly learnerNodeIds: readonly number[];
  readonly joint: boolean;
  /** True if the slot's actual members match the desired ones. */
  readonly asWished: boolean;
  /** The reason why the slot is not being split although it is overloaded. Absent or empty otherwise. */
  readonly full?: string;
  /** Absent if PM runs an earlier version. */
  readonly missingNodeIds?: readonly number[];
  /** The slot's range of Redis hash slots. Both fields are 0 if PM runs an earlier version. */
  readonly firstHashSlot: number;
  readonly lastHashSlot: number;
  /** Absent if PM runs an earlier version. */
  readonly keysOf?: string;
  readonly isRecoverable?: boolean;
}

export interface AdminTable {
  readonly tableId: number;
  readonly name: string;
  readonly slots: number;
  readonly replicas: number;
  /** The requested number of replicas. Absent or 0 if it equals `replicas`. */
  readonly replicasWanted?: number;
  readonly mode: WireTableMode;
  readonly passwordProtected: boolean;
  readonly olderPasswordValid: boolean;
  /**
   * True if the table is partitioned by key range instead of by hash slot. Absent if PM runs an earlier
   * version.
   */
  readonly byRange?: boolean;
  /** Populated only by GetCluster. */
  readonly slotList: readonly AdminSlot[];
}

export interface AdminCluster {
  readonly clusterId: string;
  readonly epoch: number;
  readonly nodes: readonly AdminNode[];
  readonly tables: readonly AdminTable[];
  /** The cluster's current risks, most severe first. Absent if PM runs an earlier version. */
  readonly risks?: readonly AdminRisk[];
  readonly pmVersion?: string;
  readonly settling?: boolean;
  /** The address of the responding PM, if it is the leader. */
  readonly leaderAddress?: string;
}

export interface AdminRisk {
  readonly kind: string;
  readonly text: string;
}

export interface GetClusterRequest {
  /** 0 means no limit. */
  readonly slotsMax: number;
}

export interface ListSlotsRequest {
  readonly table: string;
  /** 0 returns all slots in one page. */
  readonly pageSize: number;
  readonly pageToken: string;
}

export interface ListSlotsResponse {
  readonly slots: readonly AdminSlot[];
  /** Empty or absent on the last page. */
  readonly nextPageToken?: string;
}

export interface CreateTableRequest {
  readonly name: string;
  /** 0 selects the default. */
  readonly slots: number;
  readonly replicas: number;
  readonly mode: WireTableMode;
  /** Empty for no password. */
  readonly password: string;
  readonly byRange: boolean;
}

export interface UpdateTableRequest {
  readonly name: string;
  readonly replicas: number;
}

export interface SetTablePasswordRequest {
  readonly name: string;
  /** Empty if no new password is set. */
  readonly password: string;
  readonly dropOld: boolean;
}

export interface TransferLeaderRequest {
  readonly table: string;
  readonly slot: number;
  readonly toNodeId: number;
  /** The target node's ID or name, as an alternative to `toNodeId`. */
  readonly toNode?: string;
}

/** Nodes are given by ID or name. `by`, the replacement node, may be empty. */
export interface ReplaceNodeRequest {
  readonly node: string;
  readonly by: string;
}

export interface ChangedNode {
  readonly nodeId: number;
  readonly name: string;
}

export interface ReplaceNodeResponse extends ChangedNode {
  readonly slots: number;
}

export interface RecoverSlotRequest {
  readonly table: string;
  readonly slot: number;
  readonly dryRun: boolean;
}

export interface RecoverSlotResponse {
  readonly nodeId: number;
  readonly text: string;
}

export interface TransferLeaderResponse {
  readonly fromNodeId: number;
  readonly toNodeId: number;
}

/**
 * A running or finished cluster operation. `copies` is the number of replicas to move, or of slots to add or
 * remove, and `copiesLeft` is the number that remain.
 */
export interface AdminOperation {
  readonly id: number;
  readonly kind: string;
  readonly state: string;
  readonly text: string;
  readonly copies: number;
  readonly copiesLeft: number;
  /** Total keys and bytes of those replicas. These four fields are absent if PM runs an earlier version. */
  readonly keys?: number;
  readonly keysLeft?: number;
  readonly bytes?: number;
  readonly bytesLeft?: number;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
}

export interface AdminMove {
  readonly table: string;
  readonly slot: number;
  readonly fromNodeId: number;
  readonly toNodeId: number;
}

export interface SplitSlotRequest {
  readonly table: string;
  readonly slot: number;
  /** The hash slot at which to split, or 0 for the middle. */
  readonly at: number;
  /** The split key, for a range-partitioned table. If it is empty, the slot's leader chooses one. */
  readonly atKey: Buffer;
}

export interface MergeSlotRequest {
  readonly table: string;
  readonly slot: number;
}

export interface SetTableSlotsRequest {
  readonly table: string;
  readonly slots: number;
}

/** Nodes are given by ID or name. */
export interface MoveSlotRequest {
  readonly table: string;
  readonly slot: number;
  readonly fromNode: string;
  readonly toNode: string;
}

export interface RebalanceResponse {
  readonly moves: readonly AdminMove[];
  readonly operation?: AdminOperation | null;
}

/** Statistics for the last one or two seconds. Lists are sorted busiest first. */
export interface AdminActivity {
  readonly commandsPerSecond: number;
  readonly failedPerSecond: number;
  /** 0 if there were no commands. */
  readonly p50Micros: number;
  readonly p99Micros: number;
  readonly clients: number;
  readonly nodes: readonly AdminNodeActivity[];
  readonly slots: readonly AdminSlotActivity[];
  readonly commands: readonly AdminCommandActivity[];
  readonly keys: readonly { readonly key: Uint8Array; readonly nodeId: number; readonly perMille: number }[];
}

export interface AdminNodeActivity {
  readonly nodeId: number;
  readonly name: string;
  readonly commandsPerSecond: number;
  /** Event loop utilization and CPU usage (relative to one core), in thousandths. */
  readonly busyPerMille: number;
  readonly cpuPerMille: number;
  readonly memoryBytes: number;
  readonly clients: number;
  readonly diskFreeBytes: number;
}

export interface AdminSlotActivity {
  readonly table: string;
  readonly slot: number;
  readonly leaderNodeId: number;
  readonly commandsPerSecond: number;
}

export interface AdminCommandActivity {
  readonly name: string;
  readonly commandsPerSecond: number;
  readonly failedPerSecond: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
}

export function loadAdminProto(): PackageDefinition {
  return loadProto('talus/admin/v1/admin.proto');
}

export function adminService(): ServiceDefinition {
  return serviceDefinition(loadAdminProto(), ADMIN_SERVICE);
}
