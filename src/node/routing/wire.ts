/**
 * Wire format of the `request` and `reply` streams between nodes. They carry forwarded client requests, and
 * queries for a group's leader, for whether a group has removed a member, for how many members have
 * persisted an entry (WAIT), and for the outcomes of writes whose replies were lost.
 *
 *     request  u8 version (1) | u8 kind | varint requestId | varint groupId | ...
 *       execute  varint expectedTerm | varint remainingMs | text session | u8 access | u8 form | commands | if form 3: varint part
 *                access: 0 read, 1 write; flag 2: a read to be logged; flag 4: sent behind such a read
 *                form: 0 non-atomic, 1 atomic, 2 non-atomic and accepts a multi-part reply, 3 like 2 for a blocking command
 *                flag 32 in form: the expected key range follows (`slot/model/position.ts`)
 *                flag 64 in form: varint sequence | varint (sequence - lowWater) of the write's id follow. Its origin
 *                is requestId - sequence (`slot/model/receipts.ts`)
 *                flag 16 in form: 24 bytes of trace context come last (`node/stats/tracer.ts`)
 *       leader   no further fields
 *       removalProof  varint memberId | varint term (the member's own)
 *       acks     varint index | varint term (of the entry) | varint needed | varint remainingMs
 *       leave    text session | varint part: a blocked client has stopped waiting
 *       outcomes a query (`node/routing/outcome-query.ts`)
 *       term     varint term: how much of this term's log is committed
 *     reply    u8 version (1) | u8 kind | varint requestId | ...
 *       part     bytes: one part of a single large reply; `done` carries the last part
 *       done     varint replies | each: bytes, RESP3 | for a write: varint index | varint term of its log entry
 *       rejected u8 reason | varint leaderNodeId | varint term | for `moved`: the slot's key range, which releases
 *                before feature level 7 omit and ignore
 *       unknown  no further fields
 *       leader   varint leaderNodeId | varint term
 *       removalProof  u8 verdict | varint term
 *       acks     varint count | u8 lost
 *       outcomes verdicts (`node/routing/outcome-query.ts`)
 *       term     varint committedIndex | u8 isFinal
 *       woken    varint groupId | text session | varint part: a blocked client may now succeed. With an empty session,
 *                all of the receiver's clients that are blocked in that group must register again. requestId is 0.
 *
 * The receiving node either executes a request or rejects it. It never forwards the request again, so a
 * request takes at most one hop.
 */

import type { MemberId } from '../../raft/message.js';
import { integer, type Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { TermProgress } from '../../slot/apply/term-history.js';
import { decodeArgv, decodeList, encodeArgv } from '../../slot/model/list-codec.js';
import { decodeInterval, encodeInterval, type Interval } from '../../slot/model/position.js';
import type { WriteId } from '../../slot/model/receipts.js';
import type { RejectionReason } from '../../slot/requests/request.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { CONTEXT_BYTES } from '../stats/tracer.js';
import {
  decodeOutcomeQuery,
  decodeVerdicts,
  encodeOutcomeQuery,
  encodeVerdicts,
  type OutcomeQuery,
  type WriteVerdict,
} from './outcome-query.js';
import { decodePayload, encodePayload, isAtomic, type Payload } from './payload.js';

const VERSION = 1;
/**
 * The forms of an `execute` request, and the flags that are added for a trace context, an expected key
 * range and a write id.
 */
const [PIPELINED, ATOMIC, MULTIPART, BLOCKING, HAS_TRACE, HAS_RANGE, HAS_ID] = [
  0, 1, 2, 3, 16, 32, 64,
] as const;
const [WRITE, LOGGED_READ, FOLLOWS_LOGGED_READ] = [1, 2, 4] as const;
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
];

/** Represents a rejection in a receipt. No command that a slot executes replies with a push. */
export function rejectionAsReply(reason: RejectionReason): Reply {
  return { kind: 'push', items: [integer(REASONS.indexOf(reason))] };
}

export function parseRejection(reply: Reply | undefined): RejectionReason | undefined {
  const code = reply?.kind === 'push' ? reply.items[0] : undefined;
  return code?.kind === 'integer' ? (REASONS[Number(code.value)] ?? 'notLeader') : undefined;
}

export type WireRequest =
  | {
      readonly kind: 'execute';
      readonly requestId: number;
      readonly groupId: number;
      readonly expectedTerm: number;
      readonly remainingMs: number;
      readonly session: string;
      readonly access: 'read' | 'write';
      /** Set for a read that is sent as a write, which the leader may decline (`node/replicas/read-vetting.ts`). */
      readonly isLoggedRead?: boolean | undefined;
      /** Set if the session had such a read in flight to the group when it sent this request. */
      readonly followsLoggedRead?: boolean | undefined;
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
  | {
      readonly kind: 'outcomes';
      readonly requestId: number;
      readonly groupId: number;
      readonly query: OutcomeQuery;
    }
  | {
      readonly kind: 'leave';
      readonly requestId: 0;
      readonly groupId: number;
      readonly session: string;
      readonly part: number;
    }
  | { readonly kind: 'term'; readonly requestId: number; readonly groupId: number; readonly term: number }
  | { readonly kind: 'leader'; readonly requestId: number; readonly groupId: number }
  | {
      readonly kind: 'removalProof';
      readonly requestId: number;
      readonly groupId: number;
      readonly memberId: MemberId;
      readonly term: number;
    }
  | {
      readonly kind: 'acks';
      readonly requestId: number;
      readonly groupId: number;
      readonly index: number;
      readonly term: number;
      readonly needed: number;
      readonly remainingMs: number;
    };

export type WireReply =
  | {
      readonly kind: 'done';
      readonly requestId: number;
      readonly replies: readonly Buffer[];
      readonly at?: LogPosition;
    }
  | { readonly kind: 'part'; readonly requestId: number; readonly bytes: Buffer }
  | { readonly kind: 'acks'; readonly requestId: number; readonly count: number; readonly lost: boolean }
  | {
      readonly kind: 'rejected';
      readonly requestId: number;
      readonly reason: RejectionReason;
      readonly leaderNodeId: number;
      readonly term: number;
      readonly range?: Interval | undefined;
    }
  | { readonly kind: 'term'; readonly requestId: number; readonly progress: TermProgress }
  | { readonly kind: 'unknown'; readonly requestId: number }
  | { readonly kind: 'outcomes'; readonly requestId: number; readonly verdicts: readonly WriteVerdict[] }
  | {
      readonly kind: 'woken';
      readonly requestId: 0;
      readonly groupId: number;
      readonly session: string;
      readonly part: number;
    }
  | {
      readonly kind: 'leader';
      readonly requestId: number;
      readonly leaderNodeId: number;
      readonly term: number;
    }
  | {
      readonly kind: 'removalProof';
      readonly requestId: number;
      readonly verdict: RemovalVerdict;
      readonly term: number;
    };

/** A node's verdict on whether a group has removed a member (`node/replicas/removal-proof.ts`). */
export type RemovalVerdict = 'unknown' | 'member' | 'removed';

const REQUEST_KINDS: readonly WireRequest['kind'][] = [
  'execute',
  'leader',
  'removalProof',
  'acks',
  'leave',
  'outcomes',
  'term',
];
const VERDICTS: readonly RemovalVerdict[] = ['unknown', 'member', 'removed'];

export function encodeRequest(request: WireRequest): Buffer {
  const out = new ByteWriter(256);
  out.u8(VERSION).u8(REQUEST_KINDS.indexOf(request.kind));
  out.varint(request.requestId).varint(request.groupId);
  if (request.kind === 'leader') return out.finish();
  if (request.kind === 'term') return out.varint(request.term).finish();
  if (request.kind === 'leave') return out.text(request.session).varint(request.part).finish();
  if (request.kind === 'removalProof') return out.varint(request.memberId).varint(request.term).finish();
  if (request.kind === 'outcomes') {
    encodeOutcomeQuery(out, request.query);
    return out.finish();
  }
  const remainingMs = Math.max(0, Math.ceil(request.remainingMs));
  if (request.kind === 'acks') {
    out.varint(request.index).varint(request.term).varint(request.needed).varint(remainingMs);
    return out.finish();
  }
  out.varint(request.expectedTerm).varint(remainingMs).text(request.session);
  out.u8(
    (request.access === 'write' ? WRITE : 0) +
      (request.isLoggedRead ? LOGGED_READ : 0) +
      (request.followsLoggedRead ? FOLLOWS_LOGGED_READ : 0),
  );
  const commands = encodePayload(request.body);
  out.u8(encodeForm(request)).varint(commands.length);
  for (const argv of commands) encodeArgv(out, argv);
  if (request.waits !== undefined) out.varint(request.waits);
  if (request.expectedRange !== undefined) encodeInterval(out, request.expectedRange);
  const { writeId } = request;
  if (writeId !== undefined) out.varint(writeId.sequence).varint(writeId.sequence - writeId.lowWater);
  if (request.trace !== undefined) out.raw(request.trace);
  return out.finish();
}

function encodeForm({
  body,
  acceptsMultipartReply,
  trace,
  waits,
  expectedRange,
  writeId,
}: WireRequest & { kind: 'execute' }): number {
  const flags =
    (trace === undefined ? 0 : HAS_TRACE) +
    (expectedRange === undefined ? 0 : HAS_RANGE) +
    (writeId === undefined ? 0 : HAS_ID);
  if (waits !== undefined) return flags + BLOCKING;
  return flags + (isAtomic(body) ? ATOMIC : acceptsMultipartReply ? MULTIPART : PIPELINED);
}

export function decodeRequest(bytes: Buffer): WireRequest {
  const input = openMessage(bytes);
  const kind = REQUEST_KINDS[input.u8()];
  const requestId = input.varint();
  const groupId = input.varint();
  if (kind === undefined) throw new FormatError('unknown request kind');
  if (kind !== 'execute') return decodeQuery(kind, requestId, groupId, input);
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
  input.end();
  const body = decodePayload(form === ATOMIC ? 'atomic' : 'pipelined', commands);
  const request: MutableExecuteRequest = {
    kind,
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
  if (accessFlags & FOLLOWS_LOGGED_READ) request.followsLoggedRead = true;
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
 * more (docs/reference/performance.md).
 */
type MutableExecuteRequest = { -readonly [Name in keyof ExecuteRequest]: ExecuteRequest[Name] };
export type ExecuteRequest = WireRequest & { kind: 'execute' };

function decodeQuery(
  kind: Exclude<WireRequest['kind'], 'execute'>,
  requestId: number,
  groupId: number,
  input: ByteReader,
): WireRequest {
  if (kind === 'leader') {
    input.end();
    return { kind, requestId, groupId };
  }
  if (kind === 'outcomes') {
    const query = decodeOutcomeQuery(input, requestId);
    input.end();
    return { kind, requestId, groupId, query };
  }
  if (kind === 'term') {
    const term = input.varint();
    input.end();
    return { kind, requestId, groupId, term };
  }
  if (kind === 'leave') {
    const waiter = { session: input.text(), part: input.varint() };
    input.end();
    return { kind, requestId: 0, groupId, ...waiter };
  }
  if (kind === 'acks') {
    const position = { index: input.varint(), term: input.varint() };
    const query = { ...position, needed: input.varint(), remainingMs: input.varint() };
    input.end();
    return { kind, requestId, groupId, ...query };
  }
  const memberId = input.varint();
  const term = input.varint();
  input.end();
  return { kind, requestId, groupId, memberId, term };
}

const REPLY_KINDS: readonly WireReply['kind'][] = [
  'done',
  'rejected',
  'unknown',
  'leader',
  'removalProof',
  'acks',
  'part',
  'woken',
  'outcomes',
  'term',
];

export function encodeReplyMessage(reply: WireReply): Buffer {
  const out = new ByteWriter(128);
  out.u8(VERSION).u8(REPLY_KINDS.indexOf(reply.kind)).varint(reply.requestId);
  switch (reply.kind) {
    case 'done':
      out.varint(reply.replies.length);
      for (const bytes of reply.replies) out.bytes(bytes);
      if (reply.at !== undefined) out.varint(reply.at.index).varint(reply.at.term);
      break;
    case 'part':
      out.bytes(reply.bytes);
      break;
    case 'acks':
      out.varint(reply.count).u8(reply.lost ? 1 : 0);
      break;
    case 'rejected':
      out.u8(REASONS.indexOf(reply.reason)).varint(reply.leaderNodeId).varint(reply.term);
      if (reply.range !== undefined) encodeInterval(out, reply.range);
      break;
    case 'leader':
      out.varint(reply.leaderNodeId).varint(reply.term);
      break;
    case 'woken':
      out.varint(reply.groupId).text(reply.session).varint(reply.part);
      break;
    case 'removalProof':
      out.u8(VERDICTS.indexOf(reply.verdict)).varint(reply.term);
      break;
    case 'outcomes':
      encodeVerdicts(out, reply.verdicts);
      break;
    case 'term':
      out.varint(reply.progress.committedIndex).u8(reply.progress.isFinal ? 1 : 0);
      break;
    case 'unknown':
  }
  return out.finish();
}

export function decodeReplyMessage(bytes: Buffer): WireReply {
  const input = openMessage(bytes);
  const kind = REPLY_KINDS[input.u8()];
  const requestId = input.varint();
  switch (kind) {
    case 'done': {
      const replies = decodeList(input, () => input.bytes());
      if (input.remaining === 0) return { kind, requestId, replies };
      return { kind, requestId, replies, at: { index: input.varint(), term: input.varint() } };
    }
    case 'part':
      return { kind, requestId, bytes: input.bytes() };
    case 'acks':
      return { kind, requestId, count: input.varint(), lost: input.u8() === 1 };
    case 'rejected': {
      const reason = REASONS[input.u8()] ?? 'notLeader';
      const rejection = { kind, requestId, reason, leaderNodeId: input.varint(), term: input.varint() };
      return input.remaining === 0 ? rejection : { ...rejection, range: decodeInterval(input) };
    }
    case 'leader':
      return { kind, requestId, leaderNodeId: input.varint(), term: input.varint() };
    case 'removalProof': {
      // Treat a verdict that only a later release defines as `unknown`.
      const verdict = VERDICTS[input.u8()] ?? 'unknown';
      return { kind, requestId, verdict, term: input.varint() };
    }
    case 'woken':
      return {
        ...{ kind, requestId: 0, groupId: input.varint() },
        ...{ session: input.text(), part: input.varint() },
      };
    case 'outcomes':
      return { kind, requestId, verdicts: decodeVerdicts(input) };
    case 'term':
      return { kind, requestId, progress: { committedIndex: input.varint(), isFinal: input.u8() === 1 } };
    case 'unknown':
      return { kind, requestId };
    default:
      throw new FormatError('unknown reply kind');
  }
}

function openMessage(bytes: Buffer): ByteReader {
  const input = new ByteReader(bytes);
  const version = input.u8();
  if (version !== VERSION)
    throw new FormatError(`unsupported forwarding protocol version ${version}; expected ${VERSION}`);
  return input;
}

// Returns the name of a session that uses client tracking: `@`, its node's id, a colon, and its original
// name. Leaders that run an older release have only this name to find the node that must receive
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
