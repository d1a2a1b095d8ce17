/**
 * Wire format of the `request` and `reply` streams between nodes. They carry forwarded client requests, and
 * queries for a group's leader, for whether a group has removed a member, for how many members have
 * persisted an entry (WAIT), and for the outcomes of writes whose replies were lost.
 *
 * The frequent messages are encoded by hand. After its request id and group id, a forwarded request has:
 *
 *       execute  varint expectedTerm | varint remainingMs | text session | u8 access | u8 form | commands | if form 3: varint part
 *                access: 0 read, 1 write; flag 2: a read to be logged; flag 4: sent behind such a read
 *                form: 0 non-atomic, 1 atomic, 2 non-atomic and accepts a multi-part reply, 3 like 2 for a blocking command
 *                flag 32 in form: the expected key range follows (`slot/model/position.ts`)
 *                flag 64 in form: varint sequence | varint (sequence - lowWater) of the write's id follow. Its origin
 *                is requestId - sequence (`slot/model/receipts.ts`)
 *                flag 16 in form: 24 bytes of trace context come last (`node/stats/tracer.ts`)
 *
 * The receiving node either executes a request or rejects it. It never forwards the request again, so a
 * request takes at most one hop.
 */

import { messageCodec } from '../../cluster/peer-messages.js';
import { integer, type Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import { decodeArgv, decodeList, encodeArgv } from '../../slot/model/list-codec.js';
import { decodeInterval, encodeInterval, type Interval } from '../../slot/model/position.js';
import type { WriteId } from '../../slot/model/receipts.js';
import type { PartPosition, RejectionReason } from '../../slot/requests/request.js';
import { type ByteReader, type ByteWriter, FormatError } from '../../util/bytes.js';
import {
  bool,
  bytes,
  convert,
  type Layout,
  list,
  oneOf,
  optional,
  struct,
  text,
  union,
  type ValueOf,
  varint,
} from '../../util/layout.js';
import { CONTEXT_BYTES } from '../stats/tracer.js';
import { OUTCOME_QUERY, WRITE_VERDICT } from './outcome-query.js';
import { decodePayload, encodePayload, isAtomic, type Payload } from './payload.js';

/**
 * The forms of an `execute` request, and the flags that are added for a trace context, an expected key
 * range and a write id.
 */
const [PIPELINED, ATOMIC, MULTIPART, BLOCKING, HAS_TRACE, HAS_RANGE, HAS_ID] = [
  0, 1, 2, 3, 16, 32, 64,
] as const;
const [WRITE, LOGGED_READ, FOLLOWS_IN_FLIGHT] = [1, 2, 4] as const;
const REASONS: readonly RejectionReason[] = [
  'notLeader',
  'busy',
  'tooLarge',
  'diskFull',
  'timeout',
  'replyTooLarge',
  'watchConflict',
  'moved',
  'tableFull',
  'readDeclined',
  'corrupt',
  'scriptBusy',
  'functionBusy',
];

/** Represents a rejection in a receipt. No command that a slot executes replies with a push. */
export function rejectionAsReply(reason: RejectionReason): Reply {
  return { kind: 'push', items: [integer(REASONS.indexOf(reason))] };
}

export function parseRejection(reply: Reply | undefined): RejectionReason | undefined {
  const code = reply?.kind === 'push' ? reply.items[0] : undefined;
  return code?.kind === 'integer' ? (REASONS[Number(code.value)] ?? 'notLeader') : undefined;
}

export interface ExecuteRequest {
  readonly kind: 'execute';
  readonly requestId: number;
  readonly groupId: number;
  readonly expectedTerm: number;
  readonly remainingMs: number;
  readonly session: string;
  readonly access: 'read' | 'write';
  /** Set for a read that is sent as a write, which the leader may decline (`node/replicas/read-vetting.ts`). */
  readonly isLoggedRead?: boolean | undefined;
  /** Set if the session had an earlier request in flight to the group (`slot/requests/request.ts`). */
  readonly followsInFlight?: boolean | undefined;
  /** The commands to execute, or a cross-slot transaction. */
  readonly body: Payload;
  /**
   * Whether the sender accepts a multi-part reply. A release without that feature reads this form as an
   * ordinary non-atomic command.
   */
  readonly acceptsMultipartReply?: true;
  /**
   * Set for a blocking command, such as BLPOP, which may wait in several slots at once. It is the index
   * of this slot's part of the client's call.
   */
  readonly waits?: number | undefined;
  /**
   * The key range that the sender believes the slot owns. Set only for a table that has been split
   * (`slot/requests/request.ts`).
   */
  readonly expectedRange?: Interval | undefined;
  readonly writeId?: WriteId | undefined;
  readonly trace?: Buffer | undefined;
}

const QUERY = { requestId: varint, groupId: varint };
const WAITER = struct({ ...QUERY, session: text, part: varint });
const LEADER = { leaderNodeId: varint, term: varint };
const DURATION = convert(varint, (ms: number) => Math.max(0, Math.ceil(ms)), Number);
/** Whether a group has removed a member (`node/replicas/removal-proof.ts`). A later release may add verdicts. */
const REMOVAL_VERDICT = oneOf(['unknown', 'member', 'removed'], 'unknown');

const REQUEST = union({
  execute: { write: writeExecute, read: readExecute },
  leader: struct(QUERY),
  /** `term` is the member's own. */
  removalProof: struct({ ...QUERY, memberId: varint, term: varint }),
  acks: struct({ ...QUERY, index: varint, term: varint, needed: varint, remainingMs: DURATION }),
  /** A blocked client has stopped waiting. The request id is 0. */
  leave: WAITER,
  outcomes: struct({ ...QUERY, query: OUTCOME_QUERY }),
  /** Asks how much of this term's log is committed. */
  term: struct({ ...QUERY, term: varint }),
});

const PARTS = list<PartPosition>({
  write: (out, { groupId, at }) => void out.varint(groupId).varint(at.index).varint(at.term),
  read: (input) => ({ groupId: input.varint(), at: { index: input.varint(), term: input.varint() } }),
});

/** The replies in RESP3 and, for a write, the position of its log entry. From level 9, those of a transaction's parts follow. */
const DONE: Layout<{
  kind: 'done';
  requestId: number;
  replies: readonly Buffer[];
  at?: LogPosition;
  parts?: readonly PartPosition[] | undefined;
}> = {
  write(out, { requestId, replies, at, parts }) {
    encodeArgv(out.varint(requestId), replies);
    if (at === undefined) return;
    out.varint(at.index).varint(at.term);
    if (parts !== undefined) PARTS.write(out, parts);
  },
  read(input) {
    const requestId = input.varint();
    const replies = decodeArgv(input);
    if (input.remaining === 0) return { kind: 'done', requestId, replies };
    const at = { index: input.varint(), term: input.varint() };
    if (input.remaining === 0) return { kind: 'done', requestId, replies, at };
    return { kind: 'done', requestId, replies, at, parts: PARTS.read(input) };
  },
};

const REPLY = union({
  done: DONE,
  rejected: struct({
    requestId: varint,
    reason: oneOf(REASONS, 'notLeader'),
    ...LEADER,
    /** The slot's key range, for `moved`. */
    range: optional({ write: encodeInterval, read: decodeInterval }, 'trailing'),
  }),
  unknown: struct({ requestId: varint }),
  leader: struct({ requestId: varint, ...LEADER }),
  removalProof: struct({ requestId: varint, verdict: REMOVAL_VERDICT, term: varint }),
  acks: struct({ requestId: varint, count: varint, lost: bool }),
  /** One part of a single large reply. `done` carries the last part. */
  part: struct({ requestId: varint, bytes }),
  /**
   * A blocked client may now succeed. With an empty session, all of the receiver's clients that are blocked in that
   * group must register again. The request id is 0.
   */
  woken: WAITER,
  outcomes: struct({ requestId: varint, verdicts: list(WRITE_VERDICT) }),
  term: struct({ requestId: varint, progress: struct({ committedIndex: varint, isFinal: bool }) }),
});

export type WireRequest = ValueOf<typeof REQUEST>;
export type WireReply = ValueOf<typeof REPLY>;
export type RemovalVerdict = ValueOf<typeof REMOVAL_VERDICT>;

export const [encodeRequest, decodeRequest] = messageCodec('request', REQUEST);
export const [encodeReplyMessage, decodeReplyMessage] = messageCodec('reply', REPLY, {
  isExtensible: true,
  capacity: () => 128,
});

function writeExecute(out: ByteWriter, request: ExecuteRequest): void {
  const remainingMs = Math.max(0, Math.ceil(request.remainingMs));
  out.varint(request.requestId).varint(request.groupId);
  out.varint(request.expectedTerm).varint(remainingMs).text(request.session);
  out.u8(
    (request.access === 'write' ? WRITE : 0) +
      (request.isLoggedRead ? LOGGED_READ : 0) +
      (request.followsInFlight ? FOLLOWS_IN_FLIGHT : 0),
  );
  const commands = encodePayload(request.body);
  out.u8(encodeForm(request)).varint(commands.length);
  for (const argv of commands) encodeArgv(out, argv);
  if (request.waits !== undefined) out.varint(request.waits);
  if (request.expectedRange !== undefined) encodeInterval(out, request.expectedRange);
  const { writeId } = request;
  if (writeId !== undefined) out.varint(writeId.sequence).varint(writeId.sequence - writeId.lowWater);
  if (request.trace !== undefined) out.raw(request.trace);
}

function encodeForm({
  body,
  acceptsMultipartReply,
  trace,
  waits,
  expectedRange,
  writeId,
}: ExecuteRequest): number {
  const flags =
    (trace === undefined ? 0 : HAS_TRACE) +
    (expectedRange === undefined ? 0 : HAS_RANGE) +
    (writeId === undefined ? 0 : HAS_ID);
  if (waits !== undefined) return flags + BLOCKING;
  return flags + (isAtomic(body) ? ATOMIC : acceptsMultipartReply ? MULTIPART : PIPELINED);
}

function readExecute(input: ByteReader): ExecuteRequest {
  const requestId = input.varint();
  const groupId = input.varint();
  const expectedTerm = input.varint();
  const remainingMs = input.varint();
  const session = input.text();
  const accessFlags = input.u8();
  const access = accessFlags & WRITE ? 'write' : 'read';
  const formAndFlags = input.u8();
  const form = formAndFlags % HAS_TRACE;
  const commands = decodeList(input, () => decodeArgv(input));
  const waits = form === BLOCKING ? input.varint() : undefined;
  const expectedRange = formAndFlags & HAS_RANGE ? decodeInterval(input) : undefined;
  const writeId = formAndFlags & HAS_ID ? decodeWriteId(input, requestId) : undefined;
  const trace = formAndFlags & HAS_TRACE ? input.raw(CONTEXT_BYTES) : undefined;
  const body = decodePayload(form === ATOMIC ? 'atomic' : 'pipelined', commands);
  const request: MutableExecuteRequest = {
    kind: 'execute',
    requestId,
    groupId,
    expectedTerm,
    remainingMs,
    session,
    access,
    body,
  };
  if (form === MULTIPART || form === BLOCKING) request.acceptsMultipartReply = true;
  if (accessFlags & LOGGED_READ) request.isLoggedRead = true;
  if (accessFlags & FOLLOWS_IN_FLIGHT) request.followsInFlight = true;
  if (waits !== undefined) request.waits = waits;
  if (expectedRange !== undefined) request.expectedRange = expectedRange;
  if (writeId !== undefined) request.writeId = writeId;
  if (trace !== undefined) request.trace = trace;
  return request;
}

function decodeWriteId(input: ByteReader, requestId: number): WriteId {
  const sequence = input.varint();
  const lowWater = sequence - input.varint();
  if (lowWater < 0 || sequence > requestId) throw new FormatError('invalid id of a forwarded write');
  return { origin: requestId - sequence, sequence, lowWater };
}

/**
 * A mutable request that is filled in place. Spreading it into a new object would cost over a microsecond
 * more.
 */
type MutableExecuteRequest = { -readonly [Name in keyof ExecuteRequest]: ExecuteRequest[Name] };

// Returns the name of a session that uses client tracking: `@`, its node's id, a colon, and its original
// name. A remote leader has only this name to find the node that must receive
// invalidations, so it is used between nodes. Within a node, the request carries the node id in a field.

export function trackingSessionName(nodeId: number, name: string): string {
  return `@${nodeId}:${name}`;
}

/**
 * Returns the node id in a name created by `trackingSessionName`, or undefined if the session does not use
 * client tracking.
 */
export function parseTrackingNodeId(session: string): number | undefined {
  return session.startsWith('@') ? Number.parseInt(session.slice(1), 10) : undefined;
}
