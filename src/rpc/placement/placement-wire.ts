/**
 * The messages and the service definition of the placement service, through which nodes register with the
 * placement manager (PM), send it status reports and receive the topology. Also converts node reports to and
 * from the types in `cluster/topology.ts`. The topology itself is converted in `topology-wire.ts`.
 *
 * Some field names are fixed by the protocol. `damaged` lists the node's corrupt replicas, each with its
 * reason in `why`. `keysOf` is a replica's key range as text, `cutAt` is the split key that a leader
 * suggests, and `goneGroupIds` are the Raft groups whose replicas were removed since the previous report.
 */

import type { ServiceDefinition } from '@grpc/grpc-js';
import type { Activity } from '../../cluster/activity.js';
import type { CorruptMember, ReplicaReport, ReportedConfiguration } from '../../cluster/topology.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import type * as proto from '../generated/placement.js';
import type { ReplicaRole as WireRole } from '../generated/placement.js';
import { packageVersion } from '../grpc/package-root.js';
import type { WithOptional } from '../grpc/proto.js';
import { loadProto, type PackageDefinition, serviceDefinition } from '../grpc/proto.js';
import type { ReportDelta } from './report-delta.js';
import { decodeMember, type NodeAddress } from './topology-wire.js';

export type {
  ChangeTableLimitRequest,
  ChangeTableLimitResponse,
  ChangeUserRequest,
  ChangeUserResponse,
  GetMembershipResponse,
  Hello,
  OpenDatabaseRequest,
  OpenDatabaseResponse,
  RegisterResponse,
  SessionResponse,
} from '../generated/placement.js';

export interface RegisterRequest
  extends WithOptional<Omit<proto.RegisterRequest, 'address'>, 'pmAddresses' | 'epoch' | 'nextGroupId'> {
  readonly address: NodeAddress | null;
}

/**
 * The key under which a rejected call's trailing metadata holds the address of the placement manager (PM)
 * leader.
 */
export const LEADER_ADDRESS_HEADER = 'leader-address';

/** Exactly one of the fields is set. */
export interface SessionRequest {
  readonly hello?: proto.Hello;
  readonly report?: WireReport;
  readonly backup?: proto.BackupReport;
}

export interface WireReport extends Omit<ReportDelta, 'replicas'> {
  readonly replicas: readonly WireReplica[];
  readonly damaged: readonly CorruptMember[];
  /** Absent if the node reported its activity very recently. */
  readonly activity?: Activity | null;
  readonly rollbackWarning?: string;
}

interface WireReplica extends Omit<ReplicaReport, 'role' | 'configuration' | 'cutAt'> {
  readonly cutAt?: Buffer;
  readonly role: WireRole;
  readonly configuration?: ReportedConfiguration | null;
}

export function loadPlacementProto(): PackageDefinition {
  return loadProto('talus/placement/v1/placement.proto');
}

export function placementService(): ServiceDefinition {
  return serviceDefinition(loadPlacementProto(), 'talus.placement.v1.PlacementService');
}

export function encodeReport(
  report: ReportDelta,
  activity?: Activity,
  certificateEndsMs?: number,
): WireReport {
  return {
    ...report,
    version: packageVersion(),
    ...(certificateEndsMs !== undefined && { certificateEndsMs }),
    ...(activity && { activity }),
    damaged: report.damaged ?? [],
    replicas: report.replicas.map(({ cutAt, bytes, ...replica }) => ({
      ...replica,
      role: encodeRole(replica.role),
      // On the wire, 0 means "not measured", so an empty slot reports 1 byte. Otherwise PM would wait for its
      // size forever.
      ...(bytes !== undefined && { bytes: Math.max(1, bytes) }),
      ...(cutAt !== undefined && { cutAt: fromLatin1(cutAt) }),
    })),
  };
}

export function decodeReport(report: WireReport): ReportDelta {
  return {
    nodeId: report.nodeId,
    epoch: report.epoch,
    pid: report.pid,
    replicas: report.replicas.map(decodeReplica),
    goneGroupIds: report.goneGroupIds,
    ...(report.health && { health: report.health }),
    ...(report.version && { version: report.version }),
    ...(report.certificateEndsMs && { certificateEndsMs: report.certificateEndsMs }),
    ...(report.respTlsFingerprint && { respTlsFingerprint: report.respTlsFingerprint }),
    ...(report.damaged.length > 0 && { damaged: report.damaged.map(decodeCorruptMember) }),
    ...(report.unresolvedTableIds?.length && { unresolvedTableIds: report.unresolvedTableIds }),
    ...(report.mismatches?.length && { mismatches: report.mismatches }),
  };
}

function decodeCorruptMember({ groupId, incarnation, why: reason }: CorruptMember): CorruptMember {
  return { groupId, incarnation, why: reason };
}

function decodeReplica(wire: WireReplica): ReplicaReport {
  const { configuration, bytes, keysOf, cutAt, ownsKeys, lastTerm, ...rest } = wire;
  const role = decodeRole(rest.role);
  const optionalFields = {
    ...(bytes && { bytes }),
    ...(keysOf && { keysOf }),
    ...(cutAt && cutAt.length > 0 && { cutAt: toLatin1(cutAt) }),
    ...(ownsKeys && { ownsKeys }),
    ...(lastTerm && { lastTerm }),
  };
  const replica = { ...rest, ...optionalFields };
  if (!configuration) return { ...replica, role };
  const { voters, learners, joint, votersOutgoing = [] } = configuration;
  const members = { voters: voters.map(decodeMember), learners: learners.map(decodeMember), joint };
  const outgoing = votersOutgoing.map(decodeMember);
  return {
    ...replica,
    role,
    configuration: { ...members, ...(outgoing.length > 0 && { votersOutgoing: outgoing }) },
  };
}

export function encodeRole(role: ReplicaReport['role']): WireRole {
  return `REPLICA_ROLE_${role.toUpperCase() as Uppercase<ReplicaReport['role']>}`;
}

/**
 * Decodes a replica's role. An unknown role from a later release is treated as a learner, which is never
 * considered for leadership.
 */
function decodeRole(role: WireRole): ReplicaReport['role'] {
  switch (role) {
    case 'REPLICA_ROLE_LEADER':
      return 'leader';
    case 'REPLICA_ROLE_FOLLOWER':
      return 'follower';
    case 'REPLICA_ROLE_CANDIDATE':
      return 'candidate';
    default:
      return 'learner';
  }
}
