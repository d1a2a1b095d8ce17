/**
 * Both ends of forwarding: sends clients' requests to the node that leads their slot, and runs and answers those that peers send here.
 *
 * A write that was handed to the transport has, until its reply, an unknown outcome: a broken stream or a missed deadline
 * gives `unknown`, never `refused`. A request that the transport would not take is refused: it went nowhere.
 */

import type { MemberId } from '../../raft/message.js';
import { encodeReply } from '../../resp/encoder.js';
import { FairScheduler } from '../../resp/fair-scheduler.js';
import type { Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Waiter } from '../../slot/blocked/blocked-clients.js';
import type { Interval } from '../../slot/model/position.js';
import type { Group } from '../../slot/model/request-body.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import type { AckAnswer, AckQuestion } from '../../slot/requests/wait-acks.js';
import type { Tracer } from '../stats/tracer.js';
import { BlockedCalls } from './blocked-calls.js';
import { LargeReplies } from './large-replies.js';
import {
  type ForwardedRequest,
  type ForwardOutcome,
  type Leadership,
  Outstanding,
} from './outstanding-requests.js';
import type { Payload } from './payload.js';
import { PeerRequests, WAITING_BYTES_MAX } from './peer-requests.js';
import {
  decodeReplyMessage,
  decodeRequest,
  encodeReplyMessage,
  encodeRequest,
  readerNamed,
  type Verdict,
  type WireReply,
  type WireRequest,
} from './wire.js';

export type { ForwardedRequest, ForwardOutcome, Leadership } from './outstanding-requests.js';

/** A node's verdict on whether a group has removed a member, and the term for which it holds. */
export interface RemovalAnswer {
  readonly verdict: Verdict;
  readonly term: number;
}

export type ReadReplies = readonly Reply[] | undefined;

/** The slots of this node, as local sessions and peers use them. `Replicas` (replicas/replicas.ts) implements this. */
export interface LocalSlots {
  /** Answers a read synchronously if it need not wait; undefined: it must go through `execute`. */
  readNow(
    groupId: number,
    session: string,
    group: Group,
    expectedTerm: number,
    meant?: Interval,
    reader?: number,
  ): ReadReplies;
  execute(groupId: number, request: SlotRequest<Reply, Payload>, expectedTerm: number): void;
  leadership(groupId: number): Leadership;
  /** The range of keys that the group's replica on this node owns; undefined if there is no replica. */
  rangeOf(groupId: number): Interval | undefined;
  removalProof(groupId: number, memberId: MemberId, memberTerm: number): RemovalAnswer;
  askAcks(groupId: number, question: AckQuestion): void;
  /** Removes a blocked client from the slot's wait queue. */
  leave(groupId: number, session: string, part: number): void;
}

/** The peer may answer as late as the deadline; this is the extra time for its reply to arrive. */
const REPLY_GRACE_MS = 500;
const REQUEST_ID_START_MAX = 2 ** 50;

export class Forwarder {
  /** Starts at a random number, so that a late reply to this node's previous process matches no request. */
  private nextRequestId: number;
  private readonly outstanding: Outstanding;
  private readonly questions = new Map<number, (leader: Leadership) => void>();
  private readonly removalProofs = new Map<number, (proof: RemovalAnswer) => void>();
  private readonly acks = new Map<number, (answer: AckAnswer) => void>();
  private readonly writer = new ReplyWriter();
  private readonly requests: PeerRequests<WireRequest & { kind: 'execute' }>;
  private readonly large: LargeReplies;
  /** Calls of this node's clients that wait for an element. */
  readonly blocked: BlockedCalls;

  constructor(
    private readonly env: Env,
    private readonly transport: Pick<PeerTransport, 'send' | 'unsentBytes'>,
    private readonly local: LocalSlots,
    requestTimeoutMs: number,
    private readonly tracer?: Tracer,
    peerRequestBytesMax = WAITING_BYTES_MAX,
  ) {
    this.nextRequestId = Math.floor(env.random.float() * REQUEST_ID_START_MAX);
    this.blocked = new BlockedCalls(env);
    const turns = new FairScheduler(
      (run) => env.defer(run),
      undefined,
      undefined,
      () => env.turnMs(),
    );
    this.outstanding = new Outstanding(env, requestTimeoutMs, turns);
    this.large = new LargeReplies(env, transport, turns, () => this.requests.goOn());
    this.requests = new PeerRequests(
      turns,
      (from, request) => this.executeFor(from, request),
      (from) => this.large.hasRoomFor(from),
      Math.min(peerRequestBytesMax, WAITING_BYTES_MAX),
    );
  }

  send(peer: NodeId, groupId: number, expectedTerm: number, request: ForwardedRequest): void {
    const requestId = ++this.nextRequestId;
    const message = encodeRequest({
      kind: 'execute',
      requestId,
      groupId,
      expectedTerm,
      remainingMs: request.deadlineMs - this.env.monotonicMs(),
      session: request.session,
      access: request.kind,
      group: request.group,
      takesParts: true,
      waits: request.waits,
      meant: request.meant,
      trace: request.followed?.context,
    });
    // Registered first: a transport may answer within send.
    this.outstanding.add(requestId, { peer, deadlineMs: request.deadlineMs + REPLY_GRACE_MS, request });
    if (this.transport.send(peer, 'request', message)) return;
    this.outstanding.settle(requestId, { kind: 'refused', why: 'notLeader', leader: undefined });
  }

  /** Asks a peer for a group's leader. `answer` is never called if no reply comes in time. */
  ask(peer: NodeId, groupId: number, answer: (leader: Leadership) => void): void {
    const requestId = ++this.nextRequestId;
    if (!this.transport.send(peer, 'request', encodeRequest({ kind: 'leader', requestId, groupId }))) return;
    this.questions.set(requestId, answer);
    this.env.after(REPLY_GRACE_MS, () => this.questions.delete(requestId));
  }

  /** Asks a peer whether a group has removed a member, whose term is `term`. `answer` is never called if no reply comes in time. */
  askRemovalProof(
    peer: NodeId,
    groupId: number,
    memberId: MemberId,
    term: number,
    answer: (proof: RemovalAnswer) => void,
  ): void {
    const requestId = ++this.nextRequestId;
    const question = encodeRequest({ kind: 'removalProof', requestId, groupId, memberId, term });
    this.removalProofs.set(requestId, answer);
    this.env.after(REPLY_GRACE_MS, () => this.removalProofs.delete(requestId));
    this.transport.send(peer, 'request', question);
  }

  /** Asks a leader how many members have an entry on disk. No reply in time counts as a refusal. */
  askAcks(peer: NodeId, groupId: number, question: AckQuestion): void {
    const requestId = ++this.nextRequestId;
    const remainingMs = Math.max(0, question.deadlineMs - this.env.monotonicMs());
    const { index, term, needed } = question;
    const settle = (answer: AckAnswer): void => {
      if (this.acks.delete(requestId)) question.answer(answer);
    };
    this.acks.set(requestId, settle);
    this.env.after(remainingMs + REPLY_GRACE_MS, () => settle({ kind: 'refused' }));
    const message = encodeRequest({ kind: 'acks', requestId, groupId, index, term, needed, remainingMs });
    if (!this.transport.send(peer, 'request', message)) settle({ kind: 'refused' });
  }

  /** Removes a blocked client from the wait queue at the peer that leads the group. */
  leave(peer: NodeId, groupId: number, session: string, part: number): void {
    this.transport.send(
      peer,
      'request',
      encodeRequest({ kind: 'leave', requestId: 0, groupId, session, part }),
    );
  }

  /** Wakes a client that is blocked on a slot led here. False: the message to the client's node could not be sent. */
  wakeClient(groupId: number, { from, session, part }: Waiter): boolean {
    if (from !== undefined) return this.reply(from, { kind: 'woken', requestId: 0, groupId, session, part });
    if (!this.blocked.wake(groupId, session, part)) this.local.leave(groupId, session, part);
    return true;
  }

  peerDown(peer: NodeId): void {
    this.outstanding.peerDown(peer);
    this.blocked.peerDown(peer);
  }

  onRequest(from: NodeId, message: Buffer): void {
    const request = decodeRequest(message);
    const { requestId, groupId } = request;
    if (request.kind === 'leader') {
      const { nodeId, term } = this.local.leadership(groupId);
      this.reply(from, { kind: 'leader', requestId, leaderNodeId: nodeId, term });
      return;
    }
    if (request.kind === 'removalProof') {
      const proof = this.local.removalProof(groupId, request.memberId, request.term);
      this.reply(from, { kind: 'removalProof', requestId, ...proof });
      return;
    }
    if (request.kind === 'acks') return this.answerAcks(from, request);
    if (request.kind === 'leave') return this.local.leave(groupId, request.session, request.part);
    if (this.requests.add(from, request, message.length)) return;
    this.reply(from, this.wireReply(requestId, groupId, { kind: 'refused', why: 'busy' }));
  }

  onReply(message: Buffer, from: NodeId = 0): void {
    const reply = decodeReplyMessage(message);
    switch (reply.kind) {
      case 'woken': {
        const { groupId, session, part } = reply;
        // The session is no longer blocked: leave the queue, so that the leader wakes the next client.
        if (!this.blocked.wake(groupId, session, part)) this.leave(from, groupId, session, part);
        break;
      }
      case 'leader':
        this.questions.get(reply.requestId)?.({ nodeId: reply.leaderNodeId, term: reply.term });
        this.questions.delete(reply.requestId);
        break;
      case 'removalProof':
        this.removalProofs.get(reply.requestId)?.({ verdict: reply.verdict, term: reply.term });
        this.removalProofs.delete(reply.requestId);
        break;
      case 'part':
        this.outstanding.takePart(reply.requestId, reply.bytes);
        break;
      case 'done': {
        const { requestId, at } = reply;
        const replies = reply.replies.map((bytes) => this.outstanding.decode(requestId, bytes));
        const outcome: ForwardOutcome =
          at === undefined ? { kind: 'done', replies } : { kind: 'done', replies, at };
        this.outstanding.settle(requestId, outcome);
        break;
      }
      case 'acks':
        this.acks.get(reply.requestId)?.({ kind: 'acks', count: reply.count, lost: reply.lost });
        break;
      case 'refused': {
        this.acks.get(reply.requestId)?.({ kind: 'refused' });
        const leader = { nodeId: reply.leaderNodeId, term: reply.term };
        const { why, range } = reply;
        this.outstanding.settle(reply.requestId, { kind: 'refused', why, leader, ...(range && { range }) });
        break;
      }
      case 'unknown':
        this.outstanding.settle(reply.requestId, { kind: 'unknown' });
    }
  }

  private executeFor(from: NodeId, request: WireRequest & { kind: 'execute' }): void {
    const { requestId, groupId, session, group, expectedTerm, meant } = request;
    const reader = readerNamed(session);
    const isRead = request.access === 'read';
    const followed = request.trace && this.tracer?.followFromPeer(request.trace, groupId);
    const done = (outcome: Outcome<Reply>): void => {
      followed?.ended(outcome.kind);
      if (outcome.kind === 'done' && request.takesParts && LargeReplies.isLarge(outcome.replies[0]!))
        return this.large.send(from, requestId, outcome.replies[0]!, outcome.at);
      if (this.reply(from, this.wireReply(requestId, groupId, outcome)) || outcome.kind !== 'done') return;
      // The transport refused the reply, but may take a short one: a read counts as refused, a write's outcome as unknown.
      const instead: Outcome<Reply> = isRead ? { kind: 'refused', why: 'busy' } : { kind: 'unknown' };
      this.reply(from, this.wireReply(requestId, groupId, instead));
    };
    const { waits } = request;
    const replies =
      isRead && waits === undefined && group.kind !== 'unit'
        ? this.local.readNow(groupId, session, group, expectedTerm, meant, reader)
        : undefined;
    if (replies !== undefined) return done({ kind: 'done', replies });
    const deadlineMs = this.env.monotonicMs() + request.remainingMs;
    this.local.execute(
      groupId,
      {
        session,
        reader,
        kind: request.access,
        here: false,
        group,
        deadlineMs,
        waits,
        meant,
        from,
        followed,
        done,
      },
      expectedTerm,
    );
  }

  private answerAcks(from: NodeId, request: WireRequest & { kind: 'acks' }): void {
    const { requestId, groupId, index, term, needed, remainingMs } = request;
    const deadlineMs = this.env.monotonicMs() + remainingMs;
    const answer = (found: AckAnswer): void => {
      if (found.kind === 'acks') return void this.reply(from, { ...found, requestId });
      const { nodeId: leaderNodeId, term: leaderTerm } = this.local.leadership(groupId);
      this.reply(from, { kind: 'refused', requestId, why: 'notLeader', leaderNodeId, term: leaderTerm });
    };
    this.local.askAcks(groupId, { index, term, needed, deadlineMs, answer });
  }

  private wireReply(requestId: number, groupId: number, outcome: Outcome<Reply>): WireReply {
    if (outcome.kind === 'unknown') return { kind: 'unknown', requestId };
    if (outcome.kind === 'done') {
      const replies = outcome.replies.map((reply) => this.encodeOne(reply));
      const { at } = outcome;
      return at === undefined
        ? { kind: 'done', requestId, replies }
        : { kind: 'done', requestId, replies, at };
    }
    const { nodeId, term } = this.local.leadership(groupId);
    const range = outcome.why === 'moved' ? this.local.rangeOf(groupId) : undefined;
    return { kind: 'refused', requestId, why: outcome.why, leaderNodeId: nodeId, term, range };
  }

  private reply(to: NodeId, reply: WireReply): boolean {
    return this.transport.send(to, 'reply', encodeReplyMessage(reply));
  }

  private encodeOne(reply: Reply): Buffer {
    encodeReply(reply, 'peer', this.writer);
    return this.writer.take();
  }
}
