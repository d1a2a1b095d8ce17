/**
 * The sender's side of exactly-once forwarding: finds out what happened to forwarded writes whose replies may
 * have been lost (docs/internals/failover.md). The other side is `node/replicas/write-outcomes.ts`.
 *
 * The writes that were sent to one leader in one term form an *inquiry*. The group's replicas are polled until
 * each write has a verdict. A write stays in `OutstandingRequests` meanwhile, so the leader's own reply still
 * completes it if it arrives first.
 */
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import { maxOf, minOf } from '../../util/lists.js';
import type { Attempt, ForwardOutcome } from './attempt.js';
import type { OutcomeQuery, WriteVerdict } from './outcome-query.js';
import { parseRejection } from './wire.js';

export interface InDoubtWritesDeps {
  readonly env: Pick<Env, 'after' | 'monotonicMs'>;
  readonly origin: number;
  /** Returns the nodes that may have applied the group's log. They may include this node. */
  nodesToAsk(groupId: number): readonly NodeId[];
  /** Sends a query. The reply, if there is one, must be passed to `onVerdicts`. */
  ask(node: NodeId, groupId: number, query: OutcomeQuery): void;
  /** Whether parts of the leader's own reply are still arriving. */
  isReplyArriving(attempt: Attempt): boolean;
  /** Whether parts of any large reply are arriving from the peer. Other large replies wait behind it. */
  isPeerStreaming(peer: NodeId): boolean;
  complete(attempt: Attempt, outcome: ForwardOutcome): void;
}

interface Inquiry {
  readonly groupId: number;
  readonly term: number;
  readonly leader: NodeId;
  readonly writes: Set<InDoubtWrite>;
  round: number;
}

interface InDoubtWrite {
  readonly attempt: Attempt;
  readonly inquiry: Inquiry;
  readonly deadlineMs: number;
  /** The nodes that will never be able to tell. */
  unknownTo: readonly NodeId[];
}

const POLL_INTERVAL_MS = 20;
const WRITES_PER_QUERY_MAX = 4096;
const NOT_LOGGED: ForwardOutcome = { kind: 'rejected', reason: 'notLeader', leader: undefined };

export class InDoubtWrites {
  private readonly inquiries = new Map<string, Inquiry>();
  private readonly bySequence = new Map<number, InDoubtWrite>();
  private timer: Timer | undefined;

  constructor(private readonly deps: InDoubtWritesDeps) {}

  add(attempt: Attempt, deadlineMs: number): void {
    const { groupId, term, peer: leader } = attempt;
    const key = inquiryKey(attempt);
    const inquiry = this.inquiries.get(key) ?? { groupId, term, leader, writes: new Set(), round: 0 };
    const write = { attempt, inquiry, deadlineMs, unknownTo: [] };
    inquiry.writes.add(write);
    this.inquiries.set(key, inquiry);
    this.bySequence.set(attempt.sequence, write);
    this.schedulePoll();
  }

  /** Called when a write has completed, for whatever reason. */
  delete({ sequence }: Attempt): void {
    const write = this.bySequence.get(sequence);
    if (write === undefined) return;
    this.bySequence.delete(sequence);
    write.inquiry.writes.delete(write);
    if (write.inquiry.writes.size === 0) this.inquiries.delete(inquiryKey(write.inquiry));
  }

  onVerdicts(from: NodeId, verdicts: readonly WriteVerdict[]): void {
    for (const verdict of verdicts) {
      const write = this.bySequence.get(verdict.sequence);
      if (write === undefined) continue;
      if (verdict.kind === 'done') this.deps.complete(write.attempt, loggedOutcome(verdict));
      else if (verdict.kind === 'notLogged') this.deps.complete(write.attempt, NOT_LOGGED);
      else if (!write.unknownTo.includes(from)) write.unknownTo = [...write.unknownTo, from];
    }
  }

  private schedulePoll(): void {
    this.timer ??= this.deps.env.after(POLL_INTERVAL_MS, () => {
      this.timer = undefined;
      for (const inquiry of [...this.inquiries.values()]) this.poll(inquiry);
      if (this.inquiries.size > 0) this.schedulePoll();
    });
  }

  /** Gives up on the writes that cannot be resolved, and asks the next node about the others. */
  private poll(inquiry: Inquiry): void {
    const { deps } = this;
    const { groupId, term, leader } = inquiry;
    const nodes = [...new Set([leader, ...deps.nodesToAsk(groupId)])];
    const nowMs = deps.env.monotonicMs();
    for (const { attempt, deadlineMs, unknownTo } of inquiry.writes) {
      const isLost = nodes.every((node) => unknownTo.includes(node)) && !deps.isPeerStreaming(leader);
      if ((isLost || deadlineMs <= nowMs) && !deps.isReplyArriving(attempt))
        deps.complete(attempt, {
          kind: 'unknown',
          reason: unknownTo.length > 0 ? 'reply_lost' : 'unresolved',
        });
    }
    const node = nodes[inquiry.round++ % nodes.length]!;
    const all = [...inquiry.writes];
    const asked = all.filter(({ unknownTo }) => !unknownTo.includes(node)).slice(0, WRITES_PER_QUERY_MAX);
    if (asked.length === 0) return;
    deps.ask(node, groupId, {
      origin: deps.origin,
      term,
      afterIndex: minOf(asked.map(({ attempt }) => attempt.afterIndex)),
      // Fence all of the writes at once. Otherwise a later one could be logged after an earlier one was fenced.
      fence: maxOf(all.map(({ attempt }) => attempt.sequence)),
      sequences: asked.map(({ attempt }) => attempt.sequence),
    });
  }
}

function loggedOutcome({ replies, logPosition }: WriteVerdict & { kind: 'done' }): ForwardOutcome {
  const reason = parseRejection(replies[0]);
  return reason === undefined
    ? { kind: 'done', replies, logPosition }
    : { kind: 'rejected', reason, leader: undefined };
}

/** Identifies the inquiry to which a write belongs. */
export function inquiryKey({ groupId, term }: Pick<Attempt, 'groupId' | 'term'>): string {
  return `${groupId}:${term}`;
}
