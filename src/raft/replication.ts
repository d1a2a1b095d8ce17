/**
 * Feeding the followers: appends, ahead of their acknowledgements and within a window; loads of what memory no longer
 * holds; the request for a snapshot of what the log no longer holds.
 *
 * Nothing is sent at once: flush() runs when a Ready is made and batches all that gathered since the last one.
 *
 * Invariants: an append carries the term of the entry before its first; a follower gets a commit with the next append, at the
 * latest by one of its own after `commitNoticeMs`, or by the next heartbeat if that is lost; one load a follower is under way at
 * a time.
 * Left out: counting the acknowledgements (leader.ts), moving the snapshot's bytes (the driver).
 */
import { invariant } from '../util/assert.js';
import { DeferredFollowers } from './deferred-followers.js';
import { entryBytes } from './entry-cache.js';
import type { Entry, Index, MemberId, Message } from './message.js';
import { type PeerProgress, Progress } from './progress.js';
import type { MessageBody, RaftState } from './state.js';

export class Replication {
  readonly peers = new Map<MemberId, Progress>();
  /** The same as an array, for loops at every turn: a map makes two objects for each entry. */
  all: readonly Progress[] = [];
  private readonly state: RaftState;
  private readonly send: (to: MemberId, body: MessageBody) => void;
  /** From this time on, followers that got no entry with the new commit get an append for it. */
  private commitNoticeDueMs = 0;
  private isCommitNoticeScheduled = false;
  /** When entries that are held back must be sent; Infinity: there are none. */
  private delayedDueMs = Number.POSITIVE_INFINITY;
  /** They are sent with the next flush. Set by the clock, for all groups of a node at once, or when a client waits for followers to have them. */
  private releaseDelayed = false;
  private readonly deferredFollowers: DeferredFollowers;

  constructor(state: RaftState, send: (to: MemberId, body: MessageBody) => void) {
    this.state = state;
    this.send = send;
    this.deferredFollowers = new DeferredFollowers(state, this.peers);
  }

  /** Follows the configuration: new members are probed from the end of the log, removed ones are forgotten. */
  setMembers(members: readonly MemberId[]): void {
    for (const id of this.peers.keys()) if (!members.includes(id)) this.peers.delete(id);
    for (const id of members) {
      if (id === this.state.id || this.peers.has(id)) continue;
      this.peers.set(id, new Progress(id, this.state.log.lastIndex + 1, this.state.nowMs));
    }
    this.all = [...this.peers.values()];
  }

  /** What each member has reached, for counting a majority. Made once, as every read, acknowledgement and heartbeat needs it. The leader's own value is always the present one. */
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

  /** Progress of these members, the leader itself left out. */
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

  /** When followers must get the newest commit; Infinity: they have it. */
  get nextTickMs(): number {
    return this.isCommitNoticeScheduled
      ? Math.min(this.commitNoticeDueMs, this.delayedDueMs)
      : this.delayedDueMs;
  }

  tick(): void {
    if (this.delayedDueMs <= this.state.nowMs) this.releaseDelayed = true;
  }

  /** Sends what is held back with the next messages: a client waits for followers to have it. */
  flushAppends(): void {
    this.delayedDueMs = Math.min(this.delayedDueMs, this.state.nowMs);
    this.releaseDelayed = true;
  }

  /** There is a new commit. Under load the next entries carry it, which saves a message and its answer. */
  onCommit(immediately: boolean): void {
    const { commitNoticeMs } = this.state.settings;
    if (immediately) this.notifyCommitNow();
    if (immediately || commitNoticeMs === 0 || this.isCommitNoticeScheduled) return;
    this.commitNoticeDueMs = this.state.nextAlignedMs(commitNoticeMs);
    this.isCommitNoticeScheduled = true;
  }

  /** Sends the commit now: a follower's read waits for it, or a configuration that all must have. */
  notifyCommitNow(): void {
    this.commitNoticeDueMs = this.state.nowMs;
    this.flushAppends();
  }

  /** True when the follower turned out to hold more than was known. */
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

  /** The follower has answered: sending may go on, and what was sent without an answer is checked. */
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
    // After success the follower's own reply says how far it is. Should that be lost, the first kept entry is the place
    // to ask; after failure, the old one, which leads to another snapshot. Either way not before a sign of life.
    progress.becomeProbe(
      ok ? Math.max(progress.match, this.state.log.compactedIndex) + 1 : progress.match + 1,
    );
    progress.paused = true;
  }

  private replicateTo(progress: Progress, releaseDelayed: boolean): void {
    const { id } = progress;
    const { log } = this.state;
    let sent = false;
    if (!releaseDelayed && this.maybeDelay(id, progress)) return;
    while (progress.next <= log.lastIndex && this.maySend(progress)) {
      if (!this.sendNext(id, progress)) break;
      sent = true;
    }
    if (!sent && this.needsEmptyAppend(progress)) this.sendAppend(id, progress, []);
  }

  /** Whether entries for a follower that keeps up may wait: they go along with those that come until the next point of a grid that all groups share. */
  private maybeDelay(id: MemberId, progress: Progress): boolean {
    const { log, settings } = this.state;
    const isCaughtUp =
      progress.state === 'replicate' && !progress.needsProbe && progress.next >= log.firstCachedIndex;
    if (!isCaughtUp || progress.next > log.lastIndex) return false;
    const everyMs =
      settings.sendEveryMs || (this.deferredFollowers.isDeferred(id, progress) ? settings.spareSendMs : 0);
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

  /** False when the next entries are not at hand. */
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

  /** Whether to send an append without entries: to ask whether the logs match, or for a commit that no entry could carry. */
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

  /** Whether the loaded entries are still in the log: it may have been compacted, or changed under another leadership. */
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
