/**
 * Tracks the requests that this node has forwarded to peers and that are still waiting for a reply. Used by
 * `node/routing/forwarder.ts`.
 *
 * A request does not time out while its peer keeps replying to other requests, because the peer is then
 * working through a queue. If the reply seems to be lost, a write that has an id is *in doubt* until
 * `node/routing/in-doubt-writes.ts` has resolved it. The outcome of any other write is unknown.
 */

import type { FairScheduler } from '../../resp/fair-scheduler.js';
import { ChunkedReplyReader } from '../../resp/packer.js';
import { error, type Reply } from '../../resp/reply.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import { Reservation } from '../../runtime/memory/account.js';
import type { ApplyProgress, LogPosition } from '../../slot/apply/applier.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { StallTimeout } from '../../slot/requests/stall-timeout.js';
import { ChurnMap } from '../../util/churn-map.js';
import { Queue } from '../../util/queue.js';
import type { Attempt, ForwardOutcome } from './attempt.js';
import { InDoubtWrites, type InDoubtWritesDeps, inquiryKey } from './in-doubt-writes.js';
import { acceptsErrorReply } from './payload.js';
import { decodePeerReply, throwTruncatedReply } from './peer-reply.js';

export interface OutstandingRequestsDeps
  extends Omit<InDoubtWritesDeps, 'complete' | 'isReplyArriving' | 'isPeerStreaming'> {
  readonly env: Pick<Env, 'after' | 'monotonicMs' | 'memory'>;
  readonly timeoutMs: number;
  readonly scheduler: Pick<FairScheduler, 'runInOrder'>;
  isReachable(peer: NodeId): boolean;
  /** Returns the last entry that this node's own replica of the group has applied, if there is one. */
  appliedPosition(groupId: number): ApplyProgress | undefined;
}

interface PartialReply {
  readonly reader: ChunkedReplyReader;
  readonly memory: Reservation;
  lastPartMs: number;
}

const SWEEP_INTERVAL_MS = 250;
/** A large reply counts as arriving until this long after its latest part. */
const PART_GAP_MS_MAX = 500;
/** The time for resolving a write that has already waited for the whole request timeout. */
const LATE_INQUIRY_MS = 500;
const UNKNOWN: ForwardOutcome = { kind: 'unknown', reason: 'untracked' };
const TIMED_OUT: ForwardOutcome = { kind: 'rejected', reason: 'timeout', leader: undefined };

export class OutstandingRequests {
  readonly inDoubt: InDoubtWrites;
  private readonly requests = new ChurnMap<number, Attempt>();
  /** The writes that have ids, in the order in which they were sent. The first one has not completed. */
  private readonly identified = new Queue<Attempt>();
  /** For each group, the entry of the write that completed last. */
  private readonly lastWrites = new Map<number, LogPosition>();
  /** The readers of large replies that have arrived only in part, by request id. */
  private readonly partialReplies = new Map<number, PartialReply>();
  /** When each peer last sent a part of any large reply. */
  private readonly lastPartMs = new Map<NodeId, number>();
  private readonly timeouts = new Map<NodeId, StallTimeout>();
  /** The peers that have sent any reply since the last sweep. */
  private readonly responsivePeers = new Set<NodeId>();
  /** The entry that the local replica of each group was applying at the last sweep. */
  private runningEntries = new Map<number, number>();
  private sweepTimer: Timer | undefined;

  constructor(private readonly deps: OutstandingRequestsDeps) {
    const isRecent = (atMs: number | undefined): boolean =>
      atMs !== undefined && deps.env.monotonicMs() - atMs < PART_GAP_MS_MAX;
    this.inDoubt = new InDoubtWrites({
      ...deps,
      isReplyArriving: ({ requestId }) => isRecent(this.partialReplies.get(requestId)?.lastPartMs),
      isPeerStreaming: (peer) => isRecent(this.lastPartMs.get(peer)),
      complete: (attempt, outcome) => this.end(attempt, outcome),
    });
  }

  get size(): number {
    return this.requests.size;
  }

  /** The lowest sequence number of a write that has not completed, if there is one. */
  get lowWater(): number | undefined {
    return this.identified.first?.sequence;
  }

  /**
   * Returns the highest index that is known to have been committed in the group, or 0. Only entries of `term`
   * count, because recovery from the loss of a quorum may reuse the indexes of earlier terms.
   */
  committedIndex(groupId: number, term: number): number {
    const applied = this.deps.appliedPosition(groupId);
    const written = this.lastWrites.get(groupId);
    return Math.max(applied?.term === term ? applied.index : 0, written?.term === term ? written.index : 0);
  }

  add(attempt: Attempt): void {
    this.requests.set(attempt.requestId, attempt);
    if (attempt.sequence > 0) this.identified.push(attempt);
    this.scheduleSweep();
  }

  /** Handles the peer's reply to a request. */
  settle(requestId: number, outcome: ForwardOutcome): void {
    const attempt = this.requests.get(requestId);
    if (attempt === undefined) return;
    this.responsivePeers.add(attempt.peer);
    if (outcome.kind === 'unknown') return this.onRepliesLost([attempt], LATE_INQUIRY_MS);
    if (mayHaveOvertakenFencedWrite(attempt, outcome)) return;
    if (outcome.kind === 'done' && outcome.logPosition !== undefined && attempt.sequence > 0) {
      this.lastWrites.set(attempt.groupId, outcome.logPosition);
      if (this.lastWrites.size > HASH_SLOTS) this.lastWrites.delete(this.lastWrites.keys().next().value!);
    }
    this.end(attempt, outcome);
  }

  /** Restarts the timeout of a session's transaction, which the peer is still running. */
  renew(peer: NodeId, session: string, graceMs: number): void {
    const deadlineMs = this.deps.env.monotonicMs() + this.deps.timeoutMs + graceMs;
    for (const attempt of this.sentAttempts())
      if (attempt.peer === peer && attempt.request.session === session) attempt.deadlineMs = deadlineMs;
  }

  /** Rejects a request that the transport did not accept. */
  onNotSent(attempt: Attempt): void {
    attempt.request.onInterrupted();
    this.end(attempt, { kind: 'rejected', reason: 'notLeader', leader: undefined });
  }

  peerDown(peer: NodeId): void {
    this.onRepliesLost(
      this.sentAttempts().filter((attempt) => attempt.peer === peer),
      this.deps.timeoutMs,
    );
  }

  /**
   * Decodes each part of a large reply on arrival, so that little work remains when the last part arrives.
   */
  addPart(from: NodeId, requestId: number, bytes: Buffer): void {
    const nowMs = this.deps.env.monotonicMs();
    this.lastPartMs.set(from, nowMs);
    const attempt = this.requests.get(requestId);
    if (attempt === undefined) return;
    this.responsivePeers.add(attempt.peer);
    const account = this.deps.env.memory.repliesFromPeers;
    const partial = this.partialReplies.get(requestId) ?? {
      reader: new ChunkedReplyReader(),
      memory: new Reservation(account),
      lastPartMs: 0,
    };
    partial.lastPartMs = nowMs;
    this.partialReplies.set(requestId, partial);
    const { kind, body } = attempt.request;
    if (!account.admits(bytes.length, partial.memory.bytes) && kind === 'read' && acceptsErrorReply(body))
      return this.end(attempt, { kind: 'done', replies: [error(account.reject())] });
    partial.memory.resize(partial.memory.bytes + bytes.length);
    partial.reader.next(bytes);
  }

  has(requestId: number): boolean {
    return this.requests.has(requestId);
  }

  /** Decodes the last, or only, part of a reply. */
  decode(requestId: number, bytes: Buffer): Reply {
    const reader = this.partialReplies.get(requestId)?.reader;
    return reader === undefined ? decodePeerReply(bytes) : (reader.next(bytes) ?? throwTruncatedReply());
  }

  /**
   * Puts the writes with ids in doubt for at least `forMs`, and completes the other attempts as unknown.
   *
   * All other writes to the same leader and term are put in doubt with them, because the leader's fence will
   * cover those too.
   */
  private onRepliesLost(attempts: readonly Attempt[], forMs: number): void {
    const inquiries = new Set<string>();
    for (const attempt of attempts) {
      if (attempt.sequence === 0) this.end(attempt, UNKNOWN);
      else if (attempt.state === 'sent') inquiries.add(inquiryKey(attempt));
    }
    if (inquiries.size === 0) return;
    const untilMs = this.deps.env.monotonicMs() + forMs;
    for (const attempt of this.identified) {
      if (attempt.state !== 'sent' || !inquiries.has(inquiryKey(attempt))) continue;
      attempt.state = 'inDoubt';
      attempt.request.onInterrupted();
      this.inDoubt.add(attempt, Math.max(untilMs, attempt.deadlineMs));
    }
  }

  private end(attempt: Attempt, outcome: ForwardOutcome): void {
    if (attempt.state === 'inDoubt') this.inDoubt.delete(attempt);
    attempt.state = 'completed';
    this.requests.delete(attempt.requestId);
    this.partialReplies.get(attempt.requestId)?.memory.release();
    this.partialReplies.delete(attempt.requestId);
    while (this.identified.first?.state === 'completed') this.identified.shift();
    // Spread the callbacks over several event-loop iterations, because ten thousand requests may complete at
    // once.
    this.deps.scheduler.runInOrder(() => attempt.request.onForwardOutcome(outcome));
  }

  private sentAttempts(): readonly Attempt[] {
    return [...this.requests].flatMap(([, attempt]) => (attempt.state === 'sent' ? [attempt] : []));
  }

  private timeoutForPeer(peer: NodeId): StallTimeout {
    let timeout = this.timeouts.get(peer);
    if (timeout === undefined) {
      timeout = new StallTimeout(() => this.deps.env.monotonicMs(), this.deps.timeoutMs);
      this.timeouts.set(peer, timeout);
    }
    return timeout;
  }

  private scheduleSweep(): void {
    this.sweepTimer ??= this.deps.env.after(SWEEP_INTERVAL_MS, () => {
      this.sweepTimer = undefined;
      this.sweep();
      if (this.requests.size > 0) this.scheduleSweep();
    });
  }

  /** An entry that takes this node longer than a sweep interval keeps the leader busy too, which delays its replies. */
  private findBusyLeaders(): void {
    const before = this.runningEntries;
    this.runningEntries = new Map();
    for (const [, { groupId, peer }] of this.requests) {
      const index = this.deps.appliedPosition(groupId)?.runningIndex;
      if (index === undefined) continue;
      this.runningEntries.set(groupId, index);
      if (before.get(groupId) === index) this.responsivePeers.add(peer);
    }
  }

  private sweep(): void {
    this.findBusyLeaders();
    const nowMs = this.deps.env.monotonicMs();
    for (const peer of this.responsivePeers) this.timeoutForPeer(peer).recordProgress();
    this.responsivePeers.clear();
    const expired: Attempt[] = [];
    const unanswered: Attempt[] = [];
    for (const [, attempt] of this.requests) {
      const { state, peer, deadlineMs } = attempt;
      if (state !== 'sent') continue;
      if (deadlineMs <= nowMs && this.timeoutForPeer(peer).effectiveDeadlineMs(deadlineMs) <= nowMs)
        expired.push(attempt);
      else if (this.isReplyUnlikely(attempt)) unanswered.push(attempt);
    }
    for (const attempt of expired)
      if (attempt.sequence === 0) this.end(attempt, attempt.request.kind === 'read' ? TIMED_OUT : UNKNOWN);
    this.onRepliesLost(unanswered, this.deps.timeoutMs);
    this.onRepliesLost(
      expired.filter(({ sequence }) => sequence > 0),
      LATE_INQUIRY_MS,
    );
  }

  /**
   * Returns true if a reply is unlikely to arrive, because the peer was already silent when the request was sent,
   * or has since been deposed. A client's write without an id keeps waiting, because a late reply is its only
   * chance.
   */
  private isReplyUnlikely({ request, peer, groupId, term, sequence }: Attempt): boolean {
    if (sequence === 0)
      return (request.kind === 'read' || request.body.kind === 'step') && !this.deps.isReachable(peer);
    return !this.deps.isReachable(peer) || (this.deps.appliedPosition(groupId)?.term ?? 0) > term;
  }
}

/**
 * A write that changed nothing, such as a pop from an empty list, is answered without passing the leader's fence,
 * so it may have run after an earlier write was fenced. Its late reply is ignored in favor of the verdict.
 */
function mayHaveOvertakenFencedWrite({ state, request }: Attempt, outcome: ForwardOutcome): boolean {
  const isUnlogged = outcome.kind === 'done' && outcome.logPosition === undefined;
  return state === 'inDoubt' && isUnlogged && request.body.kind !== 'distTxn';
}
