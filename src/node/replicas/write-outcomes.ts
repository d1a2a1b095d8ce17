/**
 * The replica's side of exactly-once forwarding: answers queries for the outcomes of forwarded writes whose
 * replies were lost (docs/internals/failover.md). The other side is `node/routing/in-doubt-writes.ts`.
 *
 * A write whose reply is retained has been committed. Any other write is reported as not logged only if both
 * of these hold:
 *
 * - The replica's view is *final*: it has applied every entry that can ever contain the write.
 * - The replica's view is *complete*: it applied those entries itself, rather than receiving them in a snapshot
 *   or a checkpoint, and the write's reply cannot have been evicted.
 */

import { estimateReplyBytes } from '../../resp/encoder.js';
import { OK, type Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { EntryExecution } from '../../slot/apply/entry-execution.js';
import { type TermHistory, type TermProgress, UNKNOWN_PROGRESS } from '../../slot/apply/term-history.js';
import { isOnlyPart, type ResolveCommand } from '../../slot/model/internal-commands.js';
import type { WriteId } from '../../slot/model/receipts.js';
import type { RejectionReason } from '../../slot/requests/request.js';
import type { SlotOutcomes } from '../../slot/slot-deps.js';
import { compareRanges } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';
import type { OutcomeQuery, WriteVerdict } from '../routing/outcome-query.js';
import { encodePeerReply } from '../routing/peer-reply.js';
import { type ExecuteRequest, rejectionAsReply } from '../routing/wire.js';
import { ReadVetting } from './read-vetting.js';
import type { RetainedReplies } from './retained-replies.js';

/** The part of a group's log that a replica has applied since its state was loaded. */
interface AppliedRange {
  readonly after: LogPosition;
  readonly lastTerm: number;
  readonly terms: TermHistory;
  /** True if the group has been merged into another, so that its log takes no more client writes. */
  readonly isSealed: boolean;
}

interface AppliedWrite {
  readonly id: WriteId;
  readonly logPosition: LogPosition;
  readonly replies: readonly Reply[];
}

/** Each start of a peer is a new origin. Beyond this many, all are forgotten. */
const ORIGINS_MAX = 16_384;
const CLOSED_REPLICAS_MAX = 1024;
const OK_BYTES = Buffer.from(encodePeerReply(OK));

export class WriteOutcomes implements SlotOutcomes<Reply> {
  readonly vetting: ReadVetting;
  /** Told when a local replica resolves its part of the transaction with this id. */
  readonly resolutionListeners = new Map<string, (commits: boolean) => void>();
  /** The writes in unresolved parts, by group and transaction. They are retained only if the transaction commits. */
  private readonly unresolved = new Map<number, Map<string, AppliedWrite[]>>();
  /** What the most recently destroyed replicas had applied, by group id. A merge destroys all replicas of a group. */
  private readonly closed = new Map<number, AppliedRange>();

  constructor(
    private readonly replicas: {
      readonly all: Iterable<NodeSlot>;
      get(groupId: number): NodeSlot | undefined;
    },
    readonly retained: RetainedReplies,
  ) {
    this.vetting = new ReadVetting(replicas, retained);
  }

  /** Retains the replies to the forwarded writes in a committed entry. */
  onApplied(logPosition: LogPosition, { entry, replies }: EntryExecution<Reply>, groupId: number): void {
    for (const { id, bodyIndex, replies: precomputed } of entry.receipts ?? []) {
      const own = replies[bodyIndex]!;
      const body = entry.bodies[bodyIndex]!;
      // A two-phase commit fails if its transaction has lost its locks. The transaction has then had no effect.
      if (body.kind === 'step' && own[0]!.kind === 'error') continue;
      const write = { id, logPosition, replies: precomputed?.map(toRawReply) ?? own };
      if (body.kind !== 'step' || body.command.kind !== 'part' || isOnlyPart(body.command))
        this.retain(write);
      else
        this.unresolved
          .getOrInsertComputed(groupId, () => new Map())
          .getOrInsert(body.command.txnId, [])
          .push(write);
    }
    entry.bodies.forEach((body, at) => {
      const reply = replies[at]![0];
      if (
        body.kind === 'step' &&
        body.command.kind === 'resolve' &&
        reply?.kind === 'integer' &&
        reply.value === 1
      )
        this.onResolved(groupId, body.command);
    });
    if (this.retained.originCount > ORIGINS_MAX) this.startOver();
  }

  private onResolved(groupId: number, { txnId, commits }: ResolveCommand): void {
    const parts = this.unresolved.get(groupId);
    if (commits) for (const write of parts?.get(txnId) ?? []) this.retain(write);
    parts?.delete(txnId);
    this.resolutionListeners.get(txnId)?.(commits);
  }

  private retain({ id, logPosition, replies }: AppliedWrite): void {
    this.retained.add(id, logPosition, replies);
  }

  /** Returns the sequence numbers of an origin's writes that depend on an unresolved part. */
  private findUnresolved(slot: NodeSlot | undefined, origin: number): ReadonlySet<number> {
    const parts = slot && this.unresolved.get(slot.descriptor.groupId);
    // A snapshot may have resolved a part.
    for (const txnId of parts?.keys() ?? [])
      if (!slot!.state.locks.hasLockHolder(txnId)) parts!.delete(txnId);
    return new Set(
      [...(parts?.values() ?? [])].flat().flatMap(({ id }) => (id.origin === origin ? id.sequence : [])),
    );
  }

  /** Keeps a rejection that the client will see, so that its session's next write takes it into the log. */
  onRejected({ groupId, session, writeId }: ExecuteRequest, reason: RejectionReason): void {
    const slot = this.replicas.get(groupId);
    if (writeId === undefined || slot?.isLeader !== true || reason === 'notLeader' || reason === 'moved')
      return;
    slot.requests.unloggedReplies.add(session, writeId, [
      Buffer.from(encodePeerReply(rejectionAsReply(reason))),
    ]);
  }

  encode(replies: readonly Reply[], bytesMax: number): readonly Buffer[] | undefined {
    const bytes = replies.reduce((sum, reply) => sum + estimateReplyBytes(reply), 0);
    return bytes > bytesMax ? undefined : replies.map((reply) => Buffer.from(encodePeerReply(reply)));
  }

  onReplicaDestroyed(slot: NodeSlot): void {
    const range = appliedRangeOf(slot);
    // This node will never learn the outcome of an unresolved part.
    const hasUnresolved = (this.unresolved.get(slot.descriptor.groupId)?.size ?? 0) > 0;
    this.unresolved.delete(slot.descriptor.groupId);
    this.closed.set(
      slot.descriptor.groupId,
      hasUnresolved ? { ...range, after: slot.appliedPosition } : range,
    );
    if (this.closed.size > CLOSED_REPLICAS_MAX) this.closed.delete(this.closed.keys().next().value!);
  }

  /** Returns a verdict for each write whose outcome this node knows, or will never know. */
  answer(groupId: number, query: OutcomeQuery): readonly WriteVerdict[] {
    const { origin, term, afterIndex, sequences } = query;
    const slot = this.replicas.get(groupId);
    const range = slot === undefined ? this.closed.get(groupId) : appliedRangeOf(slot);
    const isFinal = range !== undefined && (range.lastTerm > term || range.isSealed || isFenced(slot, query));
    const hasAllEntries = range !== undefined && (range.after.term < term || range.after.index <= afterIndex);
    const found = this.retained.find(origin, sequences);
    const evictedUpTo = this.retained.evictedUpTo(origin);
    const unresolved = this.findUnresolved(slot, origin);
    return sequences.flatMap((sequence): WriteVerdict | [] => {
      if (unresolved.has(sequence)) return [];
      const write = found.get(sequence);
      if (write !== undefined && write.replies.length > 0)
        return { kind: 'done', sequence, replies: write.replies, logPosition: write.logPosition };
      if (write === undefined && !isFinal && slot !== undefined) return [];
      const isComplete = hasAllEntries && sequence > evictedUpTo;
      return { kind: write === undefined && isFinal && isComplete ? 'notLogged' : 'unknown', sequence };
    });
  }

  termProgress(groupId: number, term: number): TermProgress {
    const replica = this.replicas.get(groupId)?.applier ?? this.closed.get(groupId);
    return replica?.terms.progressOf(term) ?? UNKNOWN_PROGRESS;
  }

  /** Forgets all replies, as a restart would. */
  private startOver(): void {
    this.retained.clear();
    this.closed.clear();
    for (const { applier } of this.replicas.all)
      applier.startPosition = { index: applier.index, term: applier.term };
  }
}

function appliedRangeOf({ applier, state }: NodeSlot): AppliedRange {
  return {
    after: applier.startPosition,
    lastTerm: applier.term,
    terms: applier.terms,
    isSealed: state.ownership.mergeTarget !== undefined,
  };
}

/**
 * If the replica is still the leader to which the writes were sent, fences them, and returns whether it has
 * applied those that it had already logged.
 */
function isFenced(slot: NodeSlot | undefined, { origin, term, fence }: OutcomeQuery): boolean {
  if (slot === undefined || !slot.isLeader || slot.raft.term !== term) return false;
  return slot.applier.index >= slot.serving.proposals.fences.set(origin, fence, slot.status.lastIndex);
}

/** Copies the bytes, so that a retained reply does not keep its whole entry in memory. */
function toRawReply(bytes: Buffer): Reply {
  const isOk = compareRanges(bytes, 0, bytes.length, OK_BYTES, 0, OK_BYTES.length) === 0;
  return isOk ? OK : { kind: 'raw', bytes: Buffer.from(bytes) };
}
