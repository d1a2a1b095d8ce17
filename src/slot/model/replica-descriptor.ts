/**
 * The replica descriptor: the identity of a replica of a slot (a shard). It is synced to the binlog, the
 * node's write-ahead log, before the replica sends its first message.
 *
 * A `MemberId` is `incarnation * 2^32 + nodeId`, where the *incarnation* is a number that the group assigns
 * when it adds a member. The node id can therefore be derived from it, and a replica that is re-added to a
 * node that it left earlier is a different Raft member.
 */

import { lostCommitsReason } from '../../cluster/lost-commits.js';
import type { Configuration, Index, MemberId } from '../../raft/message.js';
import { CorruptionError } from '../../storage/corruption.js';
import { ByteReader, ByteWriter, FormatError, joinUint64, toSmi } from '../../util/bytes.js';
import { decodeList } from './list-codec.js';

/**
 * Base format version. Flags are added to it: 1 if the group is async, 2 if its table is range-partitioned.
 */
const VERSION = 1;
const [ASYNC, BY_RANGE] = [1, 2];
const NODE_ID_SPACE = 4294967296;

export interface ReplicaDescriptor {
  readonly groupId: number;
  readonly tableId: number;
  readonly slot: number;
  readonly memberId: MemberId;
  /** The group's initial voters; empty for a learner that the leader added later. */
  readonly voters: readonly MemberId[];
  /** Whether the leader acknowledges writes after its own append, without waiting for a quorum. */
  readonly isAsync?: boolean;
  /** Whether the table is range-partitioned, which means that its keys are ordered by name. */
  readonly isByRange?: boolean;
}

export function toMemberId(nodeId: number, incarnation: number): MemberId {
  return joinUint64(incarnation, nodeId);
}

export function nodeIdOf(member: MemberId): number {
  return toSmi(member % NODE_ID_SPACE);
}

/** Returns the forward distance from `from` to `to` on the ring of node ids. */
export function ringDistance(from: number, to: number): number {
  return (to - from + NODE_ID_SPACE) % NODE_ID_SPACE;
}

/** Returns the incarnation part of a member id. Initial voters have incarnation 0. */
export function incarnationOf(member: MemberId): number {
  return Math.floor(member / NODE_ID_SPACE);
}

/**
 * Creates the error for a member whose log lacks an entry that it acknowledged, which means that its disk
 * lost synced data (`raft/ready.ts`).
 */
export function lostAckedEntryError(
  acknowledged: Index,
  { lastIndex, term }: { lastIndex: Index; term: number },
): CorruptionError {
  const detail = `this replica acknowledged entry ${acknowledged} to the leader of term ${term}`;
  return new CorruptionError(`${detail}, but its log ends at index ${lastIndex}`);
}

/** Creates the error for a replica whose leader lacks entries that the replica knows to be committed. */
export function lostCommitsError(
  index: Index,
  { commitIndex, term }: { commitIndex: Index; term: number },
): CorruptionError {
  return new CorruptionError(lostCommitsReason(index, commitIndex, term));
}

/** Returns the Raft configuration that is in effect before the group's first entry. */
export function initialConfiguration({ voters }: Pick<ReplicaDescriptor, 'voters'>): Configuration {
  return { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
}

export function encodeDescriptor(descriptor: ReplicaDescriptor): Buffer {
  const out = new ByteWriter();
  const { isAsync, isByRange } = descriptor;
  out.u8(VERSION + (isAsync ? ASYNC : 0) + (isByRange ? BY_RANGE : 0));
  out
    .varint(descriptor.groupId)
    .varint(descriptor.tableId)
    .varint(descriptor.slot)
    .varint(descriptor.memberId);
  out.varint(descriptor.voters.length);
  for (const voter of descriptor.voters) out.varint(voter);
  return out.finish();
}

export function decodeDescriptor(bytes: Buffer): ReplicaDescriptor {
  const input = new ByteReader(bytes);
  const flags = input.u8() - VERSION;
  if (flags < 0 || flags > ASYNC + BY_RANGE)
    throw new FormatError(`unsupported replica descriptor version ${VERSION + flags}`);
  const groupId = input.varint();
  const tableId = input.varint();
  const slot = input.varint();
  const memberId = input.varint();
  const voters = decodeList(input, () => input.varint());
  input.end();
  return {
    groupId,
    tableId,
    slot,
    memberId,
    voters,
    ...groupFlags((flags & ASYNC) !== 0, (flags & BY_RANGE) !== 0),
  };
}

/** Returns the immutable properties that a Raft group inherits from its table. */
export function groupFlags(
  isAsync: boolean,
  isByRange: boolean,
): Pick<ReplicaDescriptor, 'isAsync' | 'isByRange'> {
  return { ...(isAsync && { isAsync }), ...(isByRange && { isByRange }) };
}
