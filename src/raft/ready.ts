/**
 * The core's whole surface: what goes in (`RaftCore`), what comes out (`Ready`), and the one safe order.
 *
 * The driver's loop, for each group:
 *   1. feed inputs: tick, step, propose, readIndex, ...
 *   2. `ready()`; if there is one:
 *      a. send `messages` now (a leader's appends travel while its own disk works);
 *      b. hand `hardState` and `entries` to the binlog, in the order of the Readys, as one record batch;
 *      c. answer `reads`, start `loads`, queue `committed` for apply;
 *   3. when the binlog says that batch is durable: `saved(...)` with the Ready's last entry (or none), and only then send
 *      `messagesAfterSave` (votes, append replies: everything that the disk must not deny after a crash).
 *   4. when entries are applied: `applied(index)`.
 * Several Readys may be between 2 and 3 at once; the binlog keeps their order.
 */
import type { Random } from '../runtime/random.js';
import type {
  Configuration,
  Entry,
  HardState,
  Index,
  MemberId,
  Message,
  SnapshotMetadata,
  Term,
} from './message.js';

export interface RaftSettings {
  /** A follower that gets no message from a leader for this long, times a random factor in [1, 2), campaigns. */
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
  /** A voter that answers a heartbeat promises to vote for no other member for this long; a restarted voter abstains as long. */
  readonly leaseMs: number;
  /** The lease is shorter by this, as clocks may run at different speeds. */
  readonly leaseMarginMs: number;
  /** Entries of one append message, at least one entry whatever its size. */
  readonly appendBytesMax: number;
  /** Entries sent to one follower and not yet acknowledged. */
  readonly inflightBytesMax: number;
  /** A larger proposal is refused before it is appended. */
  readonly proposalBytesMax: number;
  /** Proposals appended by this leader and not yet committed; an empty log tail always admits one. */
  readonly uncommittedBytesMax: number;
  /** Memory for saved and applied entries that followers may still need; older ones are loaded from the binlog. Read anew each time. */
  readonly memoryBytesMax: number;
  /** `index`: every read confirms a quorum. `lease`: the leader answers alone while its lease holds. */
  readonly reads: 'index' | 'lease';
  /**
   * A follower gets the commit index with the next entries, or this long after the commit, on a grid that all groups share; 0: at once. Its
   * own clients' reads don't wait for that: a request for a read index is answered at once.
   */
  readonly commitNoticeMs: number;
  /** Entries go to followers that keep up this often, on a grid that all groups share; 0: at once. For groups whose clients don't wait. */
  readonly sendEveryMs: number;
  /** How long entries may be held back from followers that a majority does not need (deferred-followers.ts); 0: not at all. */
  readonly spareSendMs: number;
  /** Breaks ties between followers that answer equally fast: the lowest counts. It must be the same node for all groups that a node leads. */
  readonly followerRank: (id: MemberId) => number;
  /** A group without requests for this long goes to sleep (docs/raft.md, "Sleep"); Infinity: never. */
  readonly quiesceAfterMs: number;
}

/** The log as recovery found it. */
export interface RecoveredLog {
  /** The entry before the first one kept: (0, 0) for a whole log. */
  readonly compactedIndex: Index;
  readonly compactedTerm: Term;
  /** The term of every kept entry as runs: from this index on, until the next run. Ordered. */
  readonly terms: readonly { readonly from: Index; readonly term: Term }[];
  readonly lastIndex: Index;
  /** The tail held in memory: contiguous, up to lastIndex, and holding at least all after appliedIndex. */
  readonly entries: readonly Entry[];
}

export interface RaftOptions {
  readonly id: MemberId;
  /** As of `appliedIndex`. */
  readonly configuration: Configuration;
  readonly hardState: HardState;
  readonly log: RecoveredLog;
  readonly appliedIndex: Index;
  /** True when this process found the replica on disk: it abstains from votes for leaseMs. */
  readonly restarted: boolean;
  /** True for the first member to campaign in a new group that has no leader yet: it needn't wait for a time-out. */
  readonly first?: boolean;
  readonly nowMs: number;
  readonly random: Random;
  readonly settings: RaftSettings;
}

export interface Ready {
  /** Changed term, vote or commit; to be made durable with `entries`. */
  readonly hardState: HardState | undefined;
  /** True when messagesAfterSave or entries depend on it; a mere new commit may be written without a sync of its own. */
  readonly mustSync: boolean;
  /** To append. The first one's index may be at or below the binlog's last: then it replaces that suffix. */
  readonly entries: readonly Entry[];
  /** Messages that depend only on what is durable already. */
  readonly messages: readonly Message[];
  readonly messagesAfterSave: readonly Message[];
  /** Entries to apply, in order, each exactly once in an incarnation; all of them durable here. */
  readonly committed: readonly Entry[];
  /** Uncommitted entries that left the log since the last Ready: another leader's log has others in their place. */
  readonly truncated: readonly Entry[];
  /** Reads whose index is known: serve when applied >= index. */
  readonly reads: readonly ReadState[];
  /** Entries that a follower needs and memory no longer holds. */
  readonly loads: readonly EntryLoad[];
  /** Followers that need what the log no longer holds at all: a snapshot. */
  readonly snapshotsNeeded: readonly MemberId[];
  /**
   * The leader has seen this member acknowledge entries up to this one, and the log ends before it: its disk has lost acknowledged entries. The
   * member must stop, and do nothing else that this Ready holds. 0: this has not happened.
   */
  readonly lostAckedIndex: Index;
  /**
   * The leader's entry at this index contradicts what this member knows to be committed, so committed entries were lost in an election. The member
   * must stop and keep its log, and do nothing else that this Ready holds. 0: this has not happened.
   */
  readonly conflictIndex: Index;
  /** Present when the leader, the term or the own role changed. */
  readonly status: RaftStatus | undefined;
}

export type ReadState =
  /** `leased`: no quorum was asked. The driver asks `hasValidLease` once more after the read has run, before it answers. */
  | { readonly kind: 'ready'; readonly context: number; readonly index: Index; readonly leased: boolean }
  /** This member doesn't lead, or no longer: certainly nothing was read. */
  | { readonly kind: 'refused'; readonly context: number };

export interface EntryLoad {
  readonly to: MemberId;
  readonly from: Index;
  readonly bytesMax: number;
}

export interface RaftStatus {
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader';
  readonly term: Term;
  readonly leader: MemberId;
  readonly votedFor: MemberId;
  readonly lastIndex: Index;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  readonly transferringTo: MemberId;
  /** The leader took over from a lost one: it is not the group's first, and was not asked to take over. */
  readonly isFailover: boolean;
  readonly configuration: Configuration;
  /** No timer runs: the group is idle. See docs/raft.md, "Sleep". */
  readonly quiesced: boolean;
  /** Index of the entry with this configuration, if it was applied since the start; else 0. */
  readonly configurationIndex: Index;
}

export type ProposeResult =
  | { readonly kind: 'accepted'; readonly index: Index; readonly term: Term }
  /** Nothing was appended: safe to tell the client "not done". */
  | {
      readonly kind: 'refused';
      readonly reason: 'notLeader' | 'transferring' | 'tooLarge' | 'uncommittedFull';
    };

export type ConfigurationChange = {
  readonly add: readonly MemberId[];
  readonly addLearners: readonly MemberId[];
  readonly remove: readonly MemberId[];
  /**
   * Simple changes (one voter) need no joint phase; `joint` forces one. `confirm`, without operations, changes nothing: a member that has
   * its entry knows that the plain configuration before it was committed.
   */
  readonly transition: 'auto' | 'joint' | 'jointExplicit' | 'confirm';
};

export interface RaftCore {
  readonly status: RaftStatus;

  /** `nowMs` is the monotonic clock in all of these. A late tick is normal: elapsed time is measured, not counted. */
  tick(nowMs: number): void;
  /** When the next tick can matter; Infinity while asleep. */
  readonly nextTickMs: number;
  step(message: Message, nowMs: number): void;
  propose(data: Buffer, nowMs: number): ProposeResult;
  proposeConfiguration(
    change: ConfigurationChange,
    nowMs: number,
  ): ProposeResult | { kind: 'refused'; reason: string };
  /** Answers through Ready.reads. On a follower it asks the leader. */
  readIndex(context: number, nowMs: number): void;
  /** False when refused: not leader, not a voter, already under way. Ends by success or after one election time-out. */
  transferLeadership(to: MemberId, nowMs: number): boolean;
  /** Campaigns now, without waiting for the timer (tests, and the closed stream of a dead leader). */
  campaign(nowMs: number): void;

  /**
   * An operator has given up all other members. To be called again until this member leads, by its own vote. Never called automatically: a
   * majority that is alive after all would lead the same group.
   */
  forceSingleVoter(nowMs: number): void;

  /** Sends now what is held back for followers (`sendEveryMs`), because a client waits for them to have it. */
  flushAppends(): void;
  ready(): Ready | undefined;
  /** Everything handed out up to this entry is durable; ignored if the log has another term there by now. */
  saved(lastIndex: Index, lastTerm: Term): void;
  applied(index: Index): void;
  /** Answers an EntryLoad; ignored when no longer wanted. An empty array: could not be read, ask again later. */
  loaded(to: MemberId, entries: readonly Entry[], nowMs: number): void;
  /**
   * The peer's stream broke, or its node is silent: what was in flight may be lost, so probe. Until `reachable`
   * it is taken for down: a group may fall asleep without it. A leader that sleeps and is left without a quorum wakes, to step down.
   */
  unreachable(peer: MemberId, nowMs: number): void;
  /** The peer can be reached again: a sleeping leader wakes, so that the peer catches up. */
  reachable(peer: MemberId, nowMs: number): void;
  /** A leader stays awake for `quiesceAfterMs` from now. */
  wakeGroup(nowMs: number): void;
  /**
   * The leader's node seems to be gone, which doesn't prove its death. This member campaigns when its own promise to the leader has run out and
   * `delayMs` have passed. Wakes a sleeping member. Ignored if another member leads.
   */
  suspectLeader(leader: MemberId, delayMs: number, nowMs: number): void;
  /** The log before and including `index` may go; index <= applied. */
  compact(index: Index): void;
  /** A snapshot was put in place at `mark` (its synced binlog mark written): log and configuration start there. */
  restored(metadata: SnapshotMetadata): void;
  /** How a snapshot sent to `peer` ended. */
  snapshotReported(peer: MemberId, ok: boolean): void;
  /** Whether this very entry is in the log. False also where it is compacted. */
  containsEntry(index: Index, term: Term): boolean;
  /** The tail of the log that may still be cut. */
  uncommitted(): readonly Entry[];
  /** Whether the leader may answer a read alone at this moment. Checked again after the read was computed. */
  hasValidLease(nowMs: number): boolean;
}
