/**
 * The admin service's messages as proto-loader gives and takes them (proto/talus/admin/v1/admin.proto says what they mean).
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
  /** How many slots may still need the node. Missing: PM is of an earlier version. */
  readonly slots?: number;
  readonly draining?: boolean;
  readonly version?: string;
  /** End of its certificate for gRPC, in milliseconds since 1970; 0: it has none, or has not reported yet. */
  readonly certificateEndsMs?: number;
  /** The node has no session with PM, so `alive` is false, but other nodes reach it. */
  readonly disconnected?: boolean;
  /** Missing or 0 if the node does not carry the placement manager. */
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
  /** Missing: PM is of an earlier version. */
  readonly bytes?: number;
  /** What is wrong with the copy; empty: nothing. */
  readonly damaged: string;
  /** The replica's node is running, but it and the slot's leader cannot reach each other. */
  readonly unreachable?: boolean;
  /** Age of the oldest log entry that a lagging replica lacks; 0 if it keeps up. */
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
  readonly wishedNodeIds: readonly number[];
  readonly voterNodeIds: readonly number[];
  readonly learnerNodeIds: readonly number[];
  readonly joint: boolean;
  readonly asWished: boolean;
  /** Why the slot isn't split though it is overloaded; missing or empty if that doesn't apply. */
  readonly full?: string;
  /** Missing: PM is of an earlier version. */
  readonly missingNodeIds?: readonly number[];
  /** First and last hash slot. Both 0: PM is of an earlier version. */
  readonly firstHashSlot: number;
  readonly lastHashSlot: number;
  /** Missing: PM is of an earlier version. */
  readonly keysOf?: string;
  readonly isRecoverable?: boolean;
}

export interface AdminTable {
  readonly tableId: number;
  readonly name: string;
  readonly slots: number;
  readonly replicas: number;
  /** Missing or 0: `replicas` are all that were asked for. */
  readonly replicasWanted?: number;
  readonly mode: WireTableMode;
  readonly passwordProtected: boolean;
  readonly olderPasswordValid: boolean;
  /** Missing: PM is of an earlier version. */
  readonly byRange?: boolean;
  /** Filled by GetCluster only. */
  readonly slotList: readonly AdminSlot[];
}

export interface AdminCluster {
  readonly clusterId: string;
  readonly epoch: number;
  readonly nodes: readonly AdminNode[];
  readonly tables: readonly AdminTable[];
  /** Worst first. Missing: PM is of an earlier version. */
  readonly risks?: readonly AdminRisk[];
  readonly pmVersion?: string;
  readonly settling?: boolean;
  /** The address of the PM that answered, if it leads. */
  readonly leaderAddress?: string;
}

export interface AdminRisk {
  readonly kind: string;
  readonly text: string;
}

export interface GetClusterRequest {
  /** 0: no bound. */
  readonly slotsMax: number;
}

export interface ListSlotsRequest {
  readonly table: string;
  /** 0: all. */
  readonly pageSize: number;
  readonly pageToken: string;
}

export interface ListSlotsResponse {
  readonly slots: readonly AdminSlot[];
  /** Empty or missing: there are no more. */
  readonly nextPageToken?: string;
}

export interface CreateTableRequest {
  readonly name: string;
  /** 0: the default. */
  readonly slots: number;
  readonly replicas: number;
  readonly mode: WireTableMode;
  /** Empty: none. */
  readonly password: string;
  readonly byRange: boolean;
}

export interface UpdateTableRequest {
  readonly name: string;
  readonly replicas: number;
}

export interface SetTablePasswordRequest {
  readonly name: string;
  /** Empty: no new one. */
  readonly password: string;
  readonly dropOld: boolean;
}

export interface TransferLeaderRequest {
  readonly table: string;
  readonly slot: number;
  readonly toNodeId: number;
  /** Number or name, instead of `toNodeId`. */
  readonly toNode?: string;
}

/** Nodes by number or name; `by` may be empty. */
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

/** A running or ended operation. */
export interface AdminOperation {
  readonly id: number;
  readonly kind: string;
  readonly state: string;
  readonly text: string;
  readonly copies: number;
  readonly copiesLeft: number;
  /** Keys and bytes of all these copies together. These four fields are missing if PM is of an earlier version. */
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
  /** The hash slot to split at. 0: the middle. */
  readonly at: number;
  /** The key to split at, in a table by range. Empty: the one that the slot's leader suggests. */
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

/** Nodes by number or name. */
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

/** Figures of the last second or two; lists begin with the busiest. */
export interface AdminActivity {
  readonly commandsPerSecond: number;
  readonly failedPerSecond: number;
  /** 0: there were none. */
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
  /** Busy time of the event loop, and processor time (of one core), in thousandths. */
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
