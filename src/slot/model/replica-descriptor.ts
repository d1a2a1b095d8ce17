/**
 * A replica's identity: written to the binlog, synced, before the replica sends its first message.
 *
 * A MemberId is `incarnation * 2^32 + nodeId`: the node can be read from it, and a replica that comes back to a
 * node it once left is another member.
 */

import { lostCommitsReason } from '../../cluster/lost-commits.js';
import type { Configuration, Index, MemberId } from '../../raft/message.js';
import { CorruptionError } from '../../storage/corruption.js';
import { ByteReader, ByteWriter, FormatError, joinUint64, toSmi } from '../../util/bytes.js';
import { decodeList } from './list-codec.js';

/** The base version. Flags are added to it: 1 if the group is async, 2 if its table is by range. */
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
  /** Whether the group's leader answers writes after its own append. */
  readonly isAsync?: boolean;
  /** Whether the table's keys lie in the order of their names. */
  readonly isByRange?: boolean;
}

export function toMemberId(nodeId: number, incarnation: number): MemberId {
  return joinUint64(incarnation, nodeId);
}

export function nodeIdOf(member: MemberId): number {
  return toSmi(member % NODE_ID_SPACE);
}

/** The distance from `from` forward to `to` in the ring of node ids. */
export function ringDistance(from: number, to: number): number {
  return (to - from + NODE_ID_SPACE) % NODE_ID_SPACE;
}

/** Initial voters have incarnation 0. */
export function incarnationOf(member: MemberId): number {
  return Math.floor(member / NODE_ID_SPACE);
}

/** The error for a member whose log lacks an entry that it has acknowledged: its disk has lost synced data (raft/ready.ts). */
export function lostAckedEntryError(
  acknowledged: Index,
  { lastIndex, term }: { lastIndex: Index; term: number },
): CorruptionError {
  const detail = `this replica acknowledged entry ${acknowledged} to the leader of term ${term}`;
  return new CorruptionError(`${detail}, but its log ends at index ${lastIndex}`);
}

/** The error for a replica whose leader lacks entries that the replica knows to be committed. */
export function lostCommitsError(
  index: Index,
  { commitIndex, term }: { commitIndex: Index; term: number },
): CorruptionError {
  return new CorruptionError(lostCommitsReason(index, commitIndex, term));
}

/** The configuration before the group's first entry. */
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

/** The properties that a group gets from its table, and that never change. */
export function groupFlags(
  isAsync: boolean,
  isByRange: boolean,
): Pick<ReplicaDescriptor, 'isAsync' | 'isByRange'> {
  return { ...(isAsync && { isAsync }), ...(isByRange && { isByRange }) };
}
