/**
 * Request forwarding between nodes. A client may send any key to any node, but only the leader of the key's
 * slot (a shard with its own Raft group) can execute the request. The forwarder sends client requests to that
 * leader's node, and executes and replies to the requests that peers forward to this node. It also carries
 * small queries between nodes, such as for a group's leader.
 *
 * Once a write has been handed to the transport, its outcome is unknown until the reply arrives. A broken
 * stream or a missed deadline therefore never results in `rejected` by itself. A write that has an id is
 * resolved by asking the group's replicas (`node/routing/in-doubt-writes.ts`), and any other write ends as
 * `unknown`. A request that the transport did not accept was never sent, so it is reported as `rejected`.
 */

import type { MemberId } from '../../raft/message.js';
import { estimateReplyBytes } from '../../resp/encoder.js';
import { FairScheduler } from '../../resp/fair-scheduler.js';
import type { Reply } from '../../resp/reply.js';
import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { ApplyProgress } from '../../slot/apply/applier.js';
import type { TermProgress } from '../../slot/apply/term-history.js';
import type { Waiter } from '../../slot/blocked/blocked-clients.js';
import type { Interval } from '../../slot/model/position.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import type { Outcome, RejectionReason, SlotRequest } from '../../slot/requests/request.js';
import type { AckQuery, AckReply } from '../../slot/requests/wait-acks.js';
import { toSmi } from '../../util/bytes.js';
import type { RouterSettings } from '../config/settings.js';
import type { Tracer } from '../stats/tracer.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Attempt, ForwardedRequest, ForwardOutcome } from './attempt.js';
import { BlockedCalls } from './blocked-calls.js';
import { DroppedReplies } from './dropped-replies.js';
import { LargeReplies } from './large-replies.js';
import type { OutcomeQuery, WriteVerdict } from './outcome-query.js';
import { OutstandingRequests } from './outstanding-requests.js';
import { acceptsErrorReply, type Payload } from './payload.js';
import { encodePeerReply } from './peer-reply.js';
import { PeerRequests } from './peer-requests.js';
import type { Leadership } from './route.js';
import {
  decodeReplyMessage,
  decodeRequest,
  type ExecuteRequest,
  encodeReplyMessage,
  encodeRequest,
  parseTrackingNodeId,
  type RemovalVerdict,
  type WireReply,
  type WireRequest,
} from './wire.js';

export type { ForwardedRequest, ForwardOutcome, Leadership };

/** A node's verdict on whether a group has removed a member, and the term in which the verdict holds. */
export interface RemovalProof {
  readonly verdict: RemovalVerdict;
  readonly term: number;
}

export type ReadReplies = readonly Reply[] | undefined;

/**
 * The interface through which local sessions and peers use this node's slots. `Replicas`
 * (`node/replicas/replicas.ts`) implements it.
 */
export interface LocalSlots {
  /**
   * Serves a read synchronously if it does not have to wait. Returns undefined if the read must go through
   * `execute`.
   */
  readNow(
    groupId: number,
    session: string,
    body: RequestBody,
    expectedTerm: number,
    expectedRange?: Interval,
    trackingNodeId?: number,
  ): ReadReplies;
  /** A hint that `readNow` is about to read the value of this key. */
  expectRead?(groupId: number, key: Buffer): Promise<void> | undefined;
  execute(groupId: number, request: SlotRequest<Reply, Payload>, expectedTerm: number): void;
  leadership(groupId: number): Leadership;
  /**
   * Returns the key range that the local replica of the group owns, or undefined if there is no local
   * replica.
   */
  rangeOf(groupId: number): Interval | undefined;
  /** Returns the last entry that the local replica has applied, or undefined if there is no local replica. */
  appliedPosition(groupId: number): ApplyProgress | undefined;
  /** Reports what happened to forwarded writes whose replies were lost, and to async writes. */
  readonly outcomes: {
    answer(groupId: number, query: OutcomeQuery): readonly WriteVerdict[];
    termProgress(groupId: number, term: number): TermProgress;
    onRejected(request: ExecuteRequest, reason: RejectionReason): void;
    readonly vetting: { admit(request: ExecuteRequest): (() => void) | undefined };
  };
  removalProof(groupId: number, memberId: MemberId, memberTerm: number): RemovalProof;
  queryAcks(groupId: number, query: AckQuery): void;
  /**
   * Removes a blocked client (as in BLPOP) from the slot's wait queue. A call waits separately in each slot
   * that has some of its keys, and `part` is the index of this slot's part of the call.
   */
  removeWaiter(groupId: number, session: string, part: number): void;
}

/** What the forwarder needs to know about the cluster. */
export interface ForwardingCluster {
  readonly nodeId: NodeId;
  topology(): Pick<TopologyView, 'locate'>;
  isReachable(nodeId: NodeId): boolean;
  /** Returns whether writes to the group get ids, which requires a quorum table. */
  usesWriteIds(groupId: number): boolean;
  /** Returns the nodes that may have applied the group's log, even if the group no longer exists. */
  nodesWithLog(groupId: number): readonly NodeId[];
}

/** Verdicts beyond this size are left for the next query. */
const VERDICTS_BYTES_TARGET = 1 << 20;
/** Extra time for a reply to arrive, because the peer may send it as late as the deadline. */
const REPLY_GRACE_MS = 500;
const REQUEST_ID_START_MAX = 2 ** 50;
const BUSY = { kind: 'rejected', reason: 'busy' } as const;
const READ_DECLINED = { kind: 'rejected', reason: 'readDeclined' } as const;

export class Forwarder {
  /**
   * The first request id, which also identifies this process in write ids. It is random, so that a late reply to
   * this node's previous process matches no request.
   */
  private readonly origin: number;
  private nextRequestId: number;
  private readonly outstanding: OutstandingRequests;
  private readonly leaderQueries = new Map<number, (leader: Leadership) => void>();
  private readonly removalProofRequests = new Map<number, (proof: RemovalProof) => void>();
  private readonly termQueries = new Map<number, (progress: TermProgress) => void>();
  private readonly ackQueries = new Map<number, (onReply: AckReply) => void>();
  private readonly peerRequests: PeerRequests<ExecuteRequest>;
  private readonly largeReplies: LargeReplies;
  private readonly droppedReplies: DroppedReplies;
  /** The blocked calls of this node's clients. */
  readonly blocked: BlockedCalls;
  /** Spreads long routing work over event loop iterations. */
  readonly scheduler: FairScheduler;

  constructor(
    private readonly env: Env,
    private readonly transport: Pick<PeerTransport, 'send' | 'unsentBytes'>,
    private readonly local: LocalSlots,
    readonly cluster: ForwardingCluster,
    { requestTimeoutMs }: Omit<RouterSettings, 'noLeaderTimeoutMs'>,
    private readonly tracer?: Tracer,
  ) {
    this.origin = Math.floor(env.random.float() * REQUEST_ID_START_MAX);
    this.nextRequestId = this.origin;
    this.blocked = new BlockedCalls(env);
    const scheduler = new FairScheduler(
      (run) => env.defer(run),
      undefined,
      undefined,
      () => env.loopIterationMs(),
    );
    this.scheduler = scheduler;
    this.outstanding = new OutstandingRequests({
      env,
      scheduler,
      origin: this.origin,
      timeoutMs: requestTimeoutMs,
      isReachable: (peer) => cluster.isReachable(peer),
      appliedPosition: (groupId) => local.appliedPosition(groupId),
      nodesToAsk: (groupId) => cluster.nodesWithLog(groupId),
      ask: (node, groupId, query) => this.queryOutcomes(node, groupId, query),
    });
    this.droppedReplies = new DroppedReplies(env, transport, requestTimeoutMs);
    this.largeReplies = new LargeReplies(env, transport, scheduler, this.droppedReplies, () =>
      this.peerRequests.scheduleRun(),
    );
    this.peerRequests = new PeerRequests(
      scheduler,
      (from, request) => this.executeForPeer(from, request),
      (from) => this.largeReplies.hasCapacityFor(from),
      env.memory.peerRequests,
    );
  }

  send(peer: NodeId, groupId: number, expectedTerm: number, request: ForwardedRequest): void {
    const { origin, outstanding } = this;
    const requestId = ++this.nextRequestId;
    // Internal commands need no id, because they are idempotent or can be abandoned.
    const hasId =
      request.kind === 'write' && request.body.kind !== 'step' && this.cluster.usesWriteIds(groupId);
    const sequence = hasId ? toSmi(requestId - origin) : 0;
    const message = encodeRequest({
      kind: 'execute',
      requestId,
      groupId,
      expectedTerm,
      remainingMs: request.deadlineMs - this.env.monotonicMs(),
      session: request.session,
      access: request.kind,
      isLoggedRead: request.isLoggedRead,
      followsInFlight: request.followsInFlight,
      body: request.body,
      acceptsMultipartReply: true,
      waits: request.blockingPart,
      expectedRange: request.expectedRange,
      writeId: hasId ? { origin, sequence, lowWater: outstanding.lowWater ?? sequence } : undefined,
      trace: request.trace?.context,
    });
    const attempt: Attempt = {
      requestId,
      request,
      peer,
      groupId,
      term: expectedTerm,
      deadlineMs: request.deadlineMs + REPLY_GRACE_MS,
      sequence,
      afterIndex: hasId ? outstanding.committedIndex(groupId, expectedTerm) : 0,
      state: 'sent',
    };
    // Register the request first, because a transport may deliver the reply from within `send`.
    outstanding.add(attempt);
    if (!this.transport.send(peer, 'request', message)) outstanding.onNotSent(attempt);
  }

  /** Asks a node, which may be this one, what happened to writes that are in doubt. */
  private queryOutcomes(node: NodeId, groupId: number, query: OutcomeQuery): void {
    const request = { kind: 'outcomes', requestId: this.origin, groupId, query } as const;
    // The local answer is encoded like a peer's, which decodes the replies that were logged in encoded form.
    if (node === this.cluster.nodeId) this.onReply(encodeReplyMessage(this.answer(groupId, query)), node);
    else if (this.cluster.isReachable(node)) this.transport.send(node, 'request', encodeRequest(request));
  }

  private answer(groupId: number, query: OutcomeQuery): WireReply {
    const verdicts: WriteVerdict[] = [];
    let bytes = 0;
    for (const verdict of this.local.outcomes.answer(groupId, query)) {
      if (bytes >= VERDICTS_BYTES_TARGET) break;
      if (verdict.kind === 'done') for (const reply of verdict.replies) bytes += estimateReplyBytes(reply);
      verdicts.push(verdict);
    }
    return { kind: 'outcomes', requestId: query.origin, verdicts };
  }

  /** Asks any node for a group's leader. `onReply` is never called if no reply arrives in time. */
  queryLeader(peer: NodeId, groupId: number, onReply: (leader: Leadership) => void): void {
    // In a single-member group, only the local replica knows the leader.
    if (peer === this.cluster.nodeId) return onReply(this.local.leadership(groupId));
    const requestId = ++this.nextRequestId;
    if (!this.transport.send(peer, 'request', encodeRequest({ kind: 'leader', requestId, groupId }))) return;
    this.leaderQueries.set(requestId, onReply);
    this.env.after(REPLY_GRACE_MS, () => this.leaderQueries.delete(requestId));
  }

  /**
   * Queries a peer for whether a group has removed a member. `term` is the member's own term. `onReply` is
   * never called if no reply arrives in time.
   */
  requestRemovalProof(
    peer: NodeId,
    groupId: number,
    memberId: MemberId,
    term: number,
    onReply: (proof: RemovalProof) => void,
  ): void {
    const requestId = ++this.nextRequestId;
    const message = encodeRequest({ kind: 'removalProof', requestId, groupId, memberId, term });
    this.removalProofRequests.set(requestId, onReply);
    this.env.after(REPLY_GRACE_MS, () => this.removalProofRequests.delete(requestId));
    this.transport.send(peer, 'request', message);
  }

  /** Queries a leader for how many members have persisted an entry. A timeout counts as a rejection. */
  queryAcks(peer: NodeId, groupId: number, query: AckQuery): void {
    const requestId = ++this.nextRequestId;
    const remainingMs = Math.max(0, query.deadlineMs - this.env.monotonicMs());
    const { index, term, needed } = query;
    const settle = (result: AckReply): void => {
      if (this.ackQueries.delete(requestId)) query.reply(result);
    };
    this.ackQueries.set(requestId, settle);
    this.env.after(remainingMs + REPLY_GRACE_MS, () => settle({ kind: 'rejected' }));
    const message = encodeRequest({ kind: 'acks', requestId, groupId, index, term, needed, remainingMs });
    if (!this.transport.send(peer, 'request', message)) settle({ kind: 'rejected' });
  }

  /**
   * Asks a node, which may be this one, how much of a term's log is committed. `onReply` is never called if no
   * reply arrives in time.
   */
  queryTerm(node: NodeId, groupId: number, term: number, onReply: (progress: TermProgress) => void): void {
    if (node === this.cluster.nodeId) return onReply(this.local.outcomes.termProgress(groupId, term));
    if (!this.cluster.isReachable(node)) return;
    const requestId = ++this.nextRequestId;
    this.termQueries.set(requestId, onReply);
    this.env.after(REPLY_GRACE_MS, () => this.termQueries.delete(requestId));
    this.transport.send(node, 'request', encodeRequest({ kind: 'term', requestId, groupId, term }));
  }

  /** Removes a blocked client from the wait queue on the peer that leads the group. */
  removeWaiter(peer: NodeId, groupId: number, session: string, part: number): void {
    this.transport.send(
      peer,
      'request',
      encodeRequest({ kind: 'leave', requestId: 0, groupId, session, part }),
    );
  }

  /**
   * Wakes a client that is blocked on a slot that this node leads. Returns false if the message to the
   * client's node could not be sent.
   */
  wakeClient(groupId: number, { from, session, part }: Waiter): boolean {
    if (from !== undefined)
      return this.sendReply(from, { kind: 'woken', requestId: 0, groupId, session, part });
    if (!this.blocked.wake(groupId, session, part)) this.local.removeWaiter(groupId, session, part);
    return true;
  }

  onStillRunning(peer: NodeId, session: string): void {
    this.outstanding.renew(peer, session, REPLY_GRACE_MS);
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
      this.sendReply(from, { kind: 'leader', requestId, leaderNodeId: nodeId, term });
      return;
    }
    if (request.kind === 'removalProof') {
      const proof = this.local.removalProof(groupId, request.memberId, request.term);
      this.sendReply(from, { kind: 'removalProof', requestId, ...proof });
      return;
    }
    if (request.kind === 'term') {
      const progress = this.local.outcomes.termProgress(groupId, request.term);
      this.sendReply(from, { kind: 'term', requestId, progress });
      return;
    }
    if (request.kind === 'outcomes')
      return void this.sendReply(from, this.answer(groupId, { ...request.query, origin: requestId }));
    if (request.kind === 'acks') return this.handleAckQuery(from, request);
    if (request.kind === 'leave') return this.local.removeWaiter(groupId, request.session, request.part);
    if (this.peerRequests.add(from, request, message.length)) return;
    this.local.outcomes.onRejected(request, 'busy');
    this.sendOutcome(from, request, BUSY);
  }

  onReply(message: Buffer, from: NodeId = 0): void {
    const reply = decodeReplyMessage(message);
    switch (reply.kind) {
      case 'woken': {
        const { groupId, session, part } = reply;
        // The session is no longer blocked. Leave the wait queue, so that the leader wakes the next client.
        if (!this.blocked.wake(groupId, session, part)) this.removeWaiter(from, groupId, session, part);
        break;
      }
      case 'leader':
        this.leaderQueries.get(reply.requestId)?.({ nodeId: reply.leaderNodeId, term: reply.term });
        this.leaderQueries.delete(reply.requestId);
        break;
      case 'removalProof':
        this.removalProofRequests.get(reply.requestId)?.({ verdict: reply.verdict, term: reply.term });
        this.removalProofRequests.delete(reply.requestId);
        break;
      case 'term':
        this.termQueries.get(reply.requestId)?.(reply.progress);
        break;
      case 'part':
        this.outstanding.addPart(from, reply.requestId, reply.bytes);
        break;
      case 'done': {
        const { requestId, at: logPosition, parts } = reply;
        // The last part of an abandoned reply cannot be decoded on its own.
        if (!this.outstanding.has(requestId)) break;
        const replies = reply.replies.map((bytes) => this.outstanding.decode(requestId, bytes));
        const outcome: ForwardOutcome =
          logPosition === undefined
            ? { kind: 'done', replies }
            : { kind: 'done', replies, logPosition, parts };
        this.outstanding.settle(requestId, outcome);
        break;
      }
      case 'acks':
        this.ackQueries.get(reply.requestId)?.({ kind: 'acks', count: reply.count, lost: reply.lost });
        break;
      case 'rejected': {
        this.ackQueries.get(reply.requestId)?.({ kind: 'rejected' });
        const leader = { nodeId: reply.leaderNodeId, term: reply.term };
        const { reason, range } = reply;
        this.outstanding.settle(reply.requestId, {
          kind: 'rejected',
          reason,
          leader,
          ...(range && { range }),
        });
        break;
      }
      case 'outcomes':
        if (reply.requestId === this.origin) this.outstanding.inDoubt.onVerdicts(from, reply.verdicts);
        break;
      case 'unknown':
        this.outstanding.settle(reply.requestId, { kind: 'unknown' });
    }
  }

  private executeForPeer(from: NodeId, request: ExecuteRequest): void {
    const { requestId, groupId, session, body, expectedTerm, expectedRange } = request;
    const release = this.local.outcomes.vetting.admit(request);
    if (release === undefined) return this.sendOutcome(from, request, READ_DECLINED);
    const trackingNodeId = parseTrackingNodeId(session);
    const isRead = request.access === 'read';
    const trace = request.trace && this.tracer?.traceForwardedRequest(request.trace, groupId);
    const done = (outcome: Outcome<Reply>): void => {
      trace?.ended(outcome.kind);
      release();
      if (outcome.kind === 'rejected') this.local.outcomes.onRejected(request, outcome.reason);
      if (
        outcome.kind === 'done' &&
        (request.acceptsMultipartReply || (body.kind === 'distTxn' && outcome.replies.length === 1)) &&
        LargeReplies.isLarge(outcome.replies[0]!)
      )
        return this.largeReplies.send(
          from,
          requestId,
          outcome.replies[0]!,
          outcome.logPosition,
          isRead && acceptsErrorReply(body),
        );
      this.sendOutcome(from, request, outcome);
    };
    const { waits: blockingPart } = request;
    const replies =
      isRead && blockingPart === undefined && body.kind !== 'distTxn'
        ? this.local.readNow(groupId, session, body, expectedTerm, expectedRange, trackingNodeId)
        : undefined;
    if (replies !== undefined) return done({ kind: 'done', replies });
    const deadlineMs = this.env.monotonicMs() + request.remainingMs;
    this.local.execute(
      groupId,
      {
        session,
        trackingNodeId,
        kind: request.access,
        isLoggedRead: request.isLoggedRead,
        followsInFlight: request.followsInFlight,
        allowFollowerRead: false,
        body,
        deadlineMs,
        blockingPart,
        expectedRange,
        from,
        writeId: request.writeId,
        trace,
        done,
      },
      expectedTerm,
    );
  }

  private sendOutcome(to: NodeId, request: ExecuteRequest, outcome: Outcome<Reply>): void {
    const { requestId, groupId, access } = request;
    if (this.sendReply(to, this.toWireReply(requestId, groupId, outcome))) return;
    if (outcome.kind !== 'done') return this.droppedReplies.add(to, requestId);
    // The transport rejected the reply but may accept a short one. Report a read as rejected, and the
    // outcome of a write as unknown.
    this.sendOutcome(to, request, access === 'read' ? BUSY : { kind: 'unknown' });
  }

  private handleAckQuery(from: NodeId, request: WireRequest & { kind: 'acks' }): void {
    const { requestId, groupId, index, term, needed, remainingMs } = request;
    const deadlineMs = this.env.monotonicMs() + remainingMs;
    const onReply = (result: AckReply): void => {
      if (result.kind === 'acks') return void this.sendReply(from, { ...result, requestId });
      const { nodeId: leaderNodeId, term: leaderTerm } = this.local.leadership(groupId);
      this.sendReply(from, {
        kind: 'rejected',
        requestId,
        reason: 'notLeader',
        leaderNodeId,
        term: leaderTerm,
      });
    };
    this.local.queryAcks(groupId, { index, term, needed, deadlineMs, reply: onReply });
  }

  private toWireReply(requestId: number, groupId: number, outcome: Outcome<Reply>): WireReply {
    if (outcome.kind === 'unknown') return { kind: 'unknown', requestId };
    if (outcome.kind === 'done') {
      const replies = outcome.replies.map(encodePeerReply);
      const { logPosition, parts } = outcome;
      return logPosition === undefined
        ? { kind: 'done', requestId, replies }
        : { kind: 'done', requestId, replies, at: logPosition, parts };
    }
    const { nodeId, term } = this.local.leadership(groupId);
    const range = outcome.reason === 'moved' ? this.local.rangeOf(groupId) : undefined;
    return { kind: 'rejected', requestId, reason: outcome.reason, leaderNodeId: nodeId, term, range };
  }

  private sendReply(to: NodeId, reply: WireReply): boolean {
    return this.transport.send(to, 'reply', encodeReplyMessage(reply));
  }
}
