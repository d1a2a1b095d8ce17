/**
 * Log replication on the leader (Raft paper, section 5.3). Sends pipelined appends to each follower within a
 * flow-control window, requests disk loads for entries that are no longer cached, and requests a snapshot for
 * a follower that needs compacted entries. `raft/leader.ts` decides when entries are committed, and the
 * driver transfers the snapshot data.
 *
 * Proposals are not sent one by one. `flush` runs when a `Ready` is built, and batches everything that has
 * accumulated since the previous one.
 *
 * Invariants:
 * - An append carries the term of the entry that precedes its first entry.
 * - A follower learns of a commit from the next append, or from an empty append after at most
 *   `commitNoticeMs`. If that message is lost, the next heartbeat carries the commit index.
 * - At most one load is in progress per follower.
 */
import { invariant } from '../util/assert.js';
import { DeferredFollowers } from './deferred-followers.js';
import { entryBytes } from './entry-cache.js';
import type { Entry, Index, MemberId, Message } from './message.js';
import { type PeerProgress, Progress } from './progress.js';
import type { MessageBody, RaftState } from './state.js';

export class Replication {
  readonly peers = new Map<MemberId, Progress>();
  /**
   * The values of `peers` as an array, for hot loops. Iterating over a map allocates two objects per entry.
   */
  all: readonly Progress[] = [];
  private readonly state: RaftState;
  private readonly send: (to: MemberId, body: MessageBody) => void;
  /**
   * The time from which an empty append is sent to followers that have not received the new commit index yet.
   */
  private commitNoticeDueMs = 0;
  private isCommitNoticeScheduled = false;
  /** The time at which delayed entries must be sent, or Infinity if there are none. */
  private delayedDueMs = Number.POSITIVE_INFINITY;
  /**
   * If true, the next flush sends the delayed entries. Set when their timer fires, which happens for all
   * groups of a node together, or when a client is waiting for replication.
   */
  private releaseDelayed = false;
  private readonly deferredFollowers: DeferredFollowers;

  constructor(state: RaftState, send: (to: MemberId, body: MessageBody) => void) {
    this.state = state;
    this.send = send;
    this.deferredFollowers = new DeferredFollowers(state);
  }

  /**
   * Updates the tracked followers to match the configuration. New members are probed from the end of the log,
   * and removed members are dropped.
   */
  setMembers(members: readonly MemberId[]): void {
    for (const id of this.peers.keys()) if (!members.includes(id)) this.peers.delete(id);
    for (const id of members) {
      if (id === this.state.id || this.peers.has(id)) continue;
      const { log, nowMs, settings } = this.state;
      this.peers.set(id, new Progress(id, log.lastIndex + 1, nowMs, settings.latencyOf?.(id)));
    }
    this.all = [...this.peers.values()];
  }

  /**
   * This and the next three functions return a per-member value for quorum computations. They are closures
   * that are created once, because every read, acknowledgment and heartbeat uses them. The leader's own value
   * is always current.
   */
  readonly ackedAtMs = (id: MemberId): number =>
    id === this.state.id
      ? Number.POSITIVE_INFINITY
      : (this.peers.get(id)?.ackedSentAtMs ?? Number.NEGATIVE_INFINITY);

  readonly activeAtMs = (id: MemberId): number =>
    id === this.state.id ? this.state.nowMs : (this.peers.get(id)?.activeAtMs ?? Number.NEGATIVE_INFINITY);

  readonly savedIndex = (id: MemberId): Index =>
    id === this.state.id ? this.state.log.savedIndex : (this.peers.get(id)?.match ?? 0);

  readonly ackedRound = (id: MemberId): number =>
    id === this.state.id ? Number.POSITIVE_INFINITY : (this.peers.get(id)?.ackedRound ?? 0);

  /** The highest index that all followers are known to have. */
  get lowestMatch(): Index {
    let lowest = this.state.log.lastIndex;
    for (const { match } of this.all) lowest = Math.min(lowest, match);
    return lowest;
  }

  /** Returns the progress of the given members, excluding the leader itself. */
  progressSummaries(members: readonly MemberId[]): readonly PeerProgress[] {
    return members.flatMap((id) => {
      const progress = this.peers.get(id);
      if (progress === undefined) return [];
      const { state, match, ackedSentAtMs } = progress;
      return [{ id, state, match, ackedSentAtMs }];
    });
  }

  flush(): void {
    const { releaseDelayed } = this;
    if (releaseDelayed) this.delayedDueMs = Number.POSITIVE_INFINITY;
    this.releaseDelayed = false;
    for (const progress of this.all) this.replicateTo(progress, releaseDelayed);
    if (this.commitNoticeDueMs <= this.state.nowMs) this.isCommitNoticeScheduled = false;
  }

  /**
   * The time at which a commit notification or delayed entries are due, or Infinity if nothing is scheduled.
   */
  get nextTickMs(): number {
    return this.isCommitNoticeScheduled
      ? Math.min(this.commitNoticeDueMs, this.delayedDueMs)
      : this.delayedDueMs;
  }

  tick(): void {
    if (this.delayedDueMs <= this.state.nowMs) this.releaseDelayed = true;
  }

  /** Sends the delayed entries with the next flush, because a client is waiting for replication. */
  flushAppends(): void {
    this.delayedDueMs = Math.min(this.delayedDueMs, this.state.nowMs);
    this.releaseDelayed = true;
  }

  /**
   * Schedules a notification of the new commit index. Under load the next append carries it first, which
   * saves a message and its reply.
   */
  onCommit(immediately: boolean): void {
    const { commitNoticeMs } = this.state.settings;
    if (immediately) this.notifyCommitNow();
    if (immediately || commitNoticeMs === 0 || this.isCommitNoticeScheduled) return;
    this.commitNoticeDueMs = this.state.nextAlignedMs(commitNoticeMs);
    this.isCommitNoticeScheduled = true;
  }

  /**
   * Sends the commit index with the next flush, because a follower read is waiting for it or because all
   * members must learn of a configuration change.
   */
  notifyCommitNow(): void {
    this.commitNoticeDueMs = this.state.nowMs;
    this.flushAppends();
  }

  /**
   * Updates the follower's progress from its reply to an append. Returns true if its match index advanced. A
   * rejection of index 0 without a hint comes from a member that was created empty, and requests a snapshot.
   */
  handleAppendReply(message: Extract<Message, { kind: 'appendReply' }>): boolean {
    const progress = this.peers.get(message.from);
    if (progress === undefined) return false;
    if (message.rejected && message.index === 0 && message.hintTerm === 0) {
      this.requestSnapshot(message.from, progress);
      return false;
    }
    if (message.rejected) {
      progress.maybeDecrementTo(message.index, this.findProbeIndex(message.hintIndex, message.hintTerm));
      return false;
    }
    const { log } = this.state;
    invariant(
      message.index <= log.lastIndex,
      "follower acknowledged an index beyond the leader's last index",
      {
        from: message.from,
        index: message.index,
        last: log.lastIndex,
      },
    );
    progress.ackLatency.onAck(message.index, this.state.nowMs);
    const advanced = progress.maybeUpdate(message.index);
    const foundMatch = progress.state === 'probe' && message.index === progress.match;
    const caughtUp = progress.state === 'snapshot' && progress.match >= log.compactedIndex;
    if (foundMatch || (advanced && caughtUp)) progress.becomeReplicate();
    return advanced;
  }

  /**
   * Resumes sending to a follower that replied to a heartbeat, and schedules a probe if earlier appends are
   * still unacknowledged.
   */
  onPeerAlive(progress: Progress): void {
    progress.paused = false;
    if (progress.match < Math.min(this.state.log.lastIndex, progress.next - 1)) progress.needsProbe = true;
  }

  loaded(to: MemberId, entries: readonly Entry[]): void {
    const progress = this.peers.get(to);
    if (progress === undefined || progress.loadingFrom === 0) return;
    const first = entries[0];
    if (first !== undefined && first.index !== progress.loadingFrom) return;
    const isStillNeeded = progress.loadingFrom === progress.next;
    progress.loadingFrom = 0;
    if (first === undefined) progress.paused = true;
    else if (isStillNeeded && this.maySend(progress) && this.areStillInLog(entries))
      this.sendAppend(to, progress, entries);
  }

  unreachable(peer: MemberId): void {
    const progress = this.peers.get(peer);
    if (progress !== undefined) progress.down = true;
    if (progress?.state === 'replicate') progress.becomeProbe();
  }

  reachable(peer: MemberId): void {
    const progress = this.peers.get(peer);
    if (progress !== undefined) progress.down = false;
  }

  snapshotReported(peer: MemberId, ok: boolean): void {
    const progress = this.peers.get(peer);
    if (progress?.state !== 'snapshot') return;
    // After a successful snapshot, the follower's own acknowledgment reports its position. In case that reply
    // is lost, probe at the first retained entry. After a failure, probe at the old position, which triggers
    // another snapshot. In both cases, stay paused until the follower next replies.
    progress.becomeProbe(
      ok ? Math.max(progress.match, this.state.log.compactedIndex) + 1 : progress.match + 1,
    );
    progress.paused = true;
  }

  private replicateTo(progress: Progress, releaseDelayed: boolean): void {
    const { id } = progress;
    const { log } = this.state;
    let sent = false;
    if (!releaseDelayed && this.maybeDelay(progress)) return;
    while (progress.next <= log.lastIndex && this.maySend(progress)) {
      if (!this.sendNext(id, progress)) break;
      sent = true;
    }
    if (!sent && this.needsEmptyAppend(progress)) this.sendAppend(id, progress, []);
  }

  /**
   * Returns true if entries for this caught-up follower may be delayed, and schedules their send. Delayed
   * entries are batched until the next timer that all groups of the node share. `sendEveryMs` delays them for
   * every follower, in groups whose clients do not wait for replication. `spareSendMs` delays them only for a
   * follower that is not needed for a quorum.
   */
  private maybeDelay(progress: Progress): boolean {
    const { log, settings } = this.state;
    const isCaughtUp =
      progress.state === 'replicate' && !progress.needsProbe && progress.next >= log.firstCachedIndex;
    if (!isCaughtUp || progress.next > log.lastIndex) return false;
    const everyMs =
      settings.sendEveryMs ||
      (this.deferredFollowers.isDeferred(progress, this.all) ? settings.spareSendMs : 0);
    if (everyMs === 0) return false;
    if (this.delayedDueMs === Number.POSITIVE_INFINITY) this.delayedDueMs = this.state.nextAlignedMs(everyMs);
    return true;
  }

  private requestSnapshot(id: MemberId, progress: Progress): void {
    if (progress.state === 'snapshot') return;
    progress.becomeSnapshot();
    this.state.outbox.snapshotsNeeded.push(id);
  }

  private maySend(progress: Progress): boolean {
    if (progress.paused || progress.loadingFrom !== 0 || progress.state === 'snapshot') return false;
    return progress.state === 'probe' || !progress.isWindowFull(this.state.settings.inflightBytesMax);
  }

  /**
   * Sends the next batch of entries. Returns false if they are not cached, after requesting a load or a
   * snapshot instead.
   */
  private sendNext(id: MemberId, progress: Progress): boolean {
    const { log, outbox, settings } = this.state;
    const from = progress.next;
    if (from <= log.compactedIndex) {
      this.requestSnapshot(id, progress);
      return false;
    }
    if (from < log.firstCachedIndex) {
      progress.loadingFrom = from;
      outbox.loads.push({ to: id, from, bytesMax: settings.appendBytesMax });
      return false;
    }
    this.sendAppend(id, progress, log.batch(from, settings.appendBytesMax));
    return true;
  }

  /**
   * Returns true if the follower needs an empty append, either to probe whether the logs match or to deliver
   * a commit index that no entries are available to carry.
   */
  private needsEmptyAppend(progress: Progress): boolean {
    const { log, nowMs } = this.state;
    if (progress.state === 'probe') return progress.next > log.lastIndex && !progress.paused;
    if (progress.state === 'snapshot') return false;
    if (progress.needsProbe) return true;
    return (
      this.commitNoticeDueMs <= nowMs && progress.commitSent < Math.min(log.commitIndex, progress.next - 1)
    );
  }

  private sendAppend(to: MemberId, progress: Progress, entries: readonly Entry[]): void {
    const { log } = this.state;
    const previousIndex = progress.next - 1;
    const previousTerm = log.term(previousIndex);
    if (previousTerm === undefined) {
      this.requestSnapshot(to, progress);
      return;
    }
    const commit = log.commitIndex;
    this.send(to, { kind: 'append', previousIndex, previousTerm, commit, entries });
    const last = previousIndex + entries.length;
    progress.commitSent = Math.min(commit, last);
    progress.needsProbe = false;
    if (entries.length > 0 || progress.state === 'probe') progress.sentEntries(last, sumBytes(entries));
    if (entries.length > 0) progress.ackLatency.onSent(last, this.state.nowMs);
  }

  /**
   * Returns true if the loaded entries are still in the log. The log may have been compacted, or overwritten
   * under another leader, while they were loading.
   */
  private areStillInLog(entries: readonly Entry[]): boolean {
    const { log } = this.state;
    const last = entries.at(-1)!;
    if (last.index - entries[0]!.index + 1 !== entries.length) return false;
    return log.matches(entries[0]!.index, entries[0]!.term) && log.matches(last.index, last.term);
  }

  private findProbeIndex(index: number, term: number): number {
    const { log } = this.state;
    const cappedIndex = Math.min(index, log.lastIndex);
    return term > 0 ? log.findConflictByTerm(cappedIndex, term) : cappedIndex;
  }
}

function sumBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  return bytes;
}
