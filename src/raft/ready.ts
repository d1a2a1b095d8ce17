/**
 * The `Ready` interface between the Raft core and its driver, modeled on etcd-io/raft. The driver is the code
 * that does the I/O for the core. It supplies inputs through `RaftCore`, and receives the resulting work as a
 * `Ready`.
 *
 * For each group, the driver must follow this order:
 * - Step 1: supply inputs (`tick`, `step`, `propose`, `readIndex` and so on).
 * - Step 2: call `ready()`. If it returns a `Ready`, first send `messages`, so that a leader replicates in
 *   parallel with its own disk write. Then append `hardState` and `entries` to the binlog as one batch, in
 *   `Ready` order. Then serve `reads`, start `loads`, and queue `committed` for applying.
 * - Step 3: when that batch is durable, call `saved` with the last entry of the `Ready`, if it has one. Only
 *   then send `messagesAfterSave`, which are the votes and append replies that must still hold after a crash.
 * - Step 4: when entries have been applied, call `applied`.
 *
 * Several `Ready`s may be between steps 2 and 3 at once. The binlog preserves their order.
 */
import type { Random } from '../runtime/random.js';
import type { NodeLatency } from './ack-latency.js';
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
  /**
   * A follower campaigns if it receives no message from a leader for this long, multiplied by a random factor
   * in [1, 2).
   */
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
  /**
   * Duration of the leader lease. A voter that replies to a heartbeat promises not to vote for another member
   * for this long. A restarted voter abstains for the same time.
   */
  readonly leaseMs: number;
  /** The leader shortens its lease by this margin to allow for clock drift. */
  readonly leaseMarginMs: number;
  /** Maximum size of the entries in one append message. A single larger entry is still sent. */
  readonly appendBytesMax: number;
  /** Maximum size of the entries sent to one follower and not yet acknowledged. */
  readonly inflightBytesMax: number;
  /** Maximum size of a proposal. A larger one is rejected without being appended. */
  readonly proposalBytesMax: number;
  /**
   * Maximum total size of the leader's uncommitted proposals. One proposal is always accepted when nothing is
   * uncommitted.
   */
  readonly uncommittedBytesMax: number;
  /**
   * Size of the entry cache, which holds saved and applied entries that followers may still need. Older
   * entries are loaded from the binlog. It is divided by `RaftOptions.groupCount`.
   */
  readonly memoryBytesMax: number;
  /**
   * How reads are made linearizable. With `index`, every read is confirmed by a quorum (ReadIndex). With
   * `lease`, the leader serves reads locally while its lease is valid.
   */
  readonly reads: 'index' | 'lease';
  /**
   * Maximum delay before followers are sent a new commit index, unless an append carries it earlier. The
   * timer is aligned across all groups of a node. 0 sends it immediately. Follower reads are not delayed,
   * because a ReadIndex request triggers the notification at once.
   */
  readonly commitNoticeMs: number;
  /**
   * Interval at which entries are sent to caught-up followers, aligned across all groups of a node. 0 sends
   * them immediately. Intended for groups whose clients do not wait for replication.
   */
  readonly sendEveryMs: number;
  /**
   * Maximum time for which appends to followers outside the quorum may be deferred
   * (`raft/deferred-followers.ts`). 0 disables deferral.
   */
  readonly spareSendMs: number;
  /**
   * Breaks ties between followers with equal latency: the lowest rank is preferred. The ranking must prefer
   * the same node in all groups that a node leads.
   */
  readonly followerRank: (id: MemberId) => number;
  /** Returns the latency estimate of the member's node. Without it, each group keeps its own estimates. */
  readonly latencyOf?: (id: MemberId) => NodeLatency | undefined;
  /** A group quiesces after this long without requests (see docs/internals/raft.md). Infinity disables quiescence. */
  readonly quiesceAfterMs: number;
}

/** The state of the log after recovery from disk. */
export interface RecoveredLog {
  /**
   * Index and term of the entry just before the first retained entry, or (0, 0) if nothing has been
   * compacted.
   */
  readonly compactedIndex: Index;
  readonly compactedTerm: Term;
  /**
   * The terms of all retained entries, run-length encoded in index order. Each run extends from `from` to the
   * start of the next run.
   */
  readonly terms: readonly { readonly from: Index; readonly term: Term }[];
  readonly lastIndex: Index;
  /**
   * The initial contents of the entry cache. The entries are contiguous, end at `lastIndex`, and include at
   * least all entries after the applied index.
   */
  readonly entries: readonly Entry[];
}

export interface RaftOptions {
  readonly id: MemberId;
  /** The configuration as of `appliedIndex`. */
  readonly configuration: Configuration;
  readonly hardState: HardState;
  readonly log: RecoveredLog;
  readonly appliedIndex: Index;
  /** True if the replica was recovered from disk. It then abstains from voting for `leaseMs`. */
  readonly restarted: boolean;
  /**
   * True for the member that should campaign first in a new group without a leader. It does not wait for a
   * full election timeout.
   */
  readonly first?: boolean;
  readonly nowMs: number;
  readonly random: Random;
  readonly settings: RaftSettings;
  /** Returns the number of groups that currently share `memoryBytesMax`. The default is one. */
  readonly groupCount?: () => number;
}

/** A batch of work for the driver: state to persist, messages to send and entries to apply. */
export interface Ready {
  /**
   * The new hard state, if the term, vote or commit index has changed. It must be persisted together with
   * `entries`.
   */
  readonly hardState: HardState | undefined;
  /**
   * True if the batch must be synced, because it has entries or `messagesAfterSave` depend on it. A change of
   * only the commit index may be written without its own sync.
   */
  readonly mustSync: boolean;
  /**
   * Entries to append to the binlog. If the first index is at or below the binlog's last index, they replace
   * that suffix.
   */
  readonly entries: readonly Entry[];
  /** Messages that may be sent immediately, because they depend only on state that is already durable. */
  readonly messages: readonly Message[];
  /** Messages that may be sent only after this batch is durable. */
  readonly messagesAfterSave: readonly Message[];
  /**
   * Committed entries to apply, in order. Each is delivered exactly once per incarnation, and is already
   * durable on this member.
   */
  readonly committed: readonly Entry[];
  /**
   * Uncommitted entries that were truncated since the last `Ready`, because they conflicted with a newer
   * leader's log.
   */
  readonly truncated: readonly Entry[];
  /**
   * Completed ReadIndex requests. A ready read may be served once the applied index has reached its `index`.
   */
  readonly reads: readonly ReadState[];
  /** Requests to load entries from disk, for followers that need entries that are no longer cached. */
  readonly loads: readonly EntryLoad[];
  /** Followers that need a snapshot, because the log no longer contains the entries that they lack. */
  readonly snapshotsNeeded: readonly MemberId[];
  /**
   * Nonzero if this member's disk has lost acknowledged entries: the leader has seen it acknowledge this
   * index, but its log ends earlier. The member must stop without processing the rest of this `Ready`.
   */
  readonly lostAckedIndex: Index;
  /**
   * Nonzero if committed entries were lost in an election: the leader's entry at this index conflicts with
   * what this member knows to be committed. The member must stop and preserve its log, without processing the
   * rest of this `Ready`.
   */
  readonly conflictIndex: Index;
  /** Present if the leader, the term or this member's role has changed. */
  readonly status: RaftStatus | undefined;
}

export type ReadState =
  /**
   * `leased` is true if the read relies on the lease instead of a quorum. The driver must then check
   * `hasValidLease` again after executing the read and before replying.
   */
  | { readonly kind: 'ready'; readonly context: number; readonly index: Index; readonly leased: boolean }
  /** The read was not executed, because this member is not, or is no longer, the leader. */
  | { readonly kind: 'rejected'; readonly context: number };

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
  /**
   * True if this leader was elected to replace a failed leader, as opposed to being the group's first leader
   * or the target of a transfer.
   */
  readonly isFailover: boolean;
  readonly configuration: Configuration;
  /** True if the group is quiesced: it is idle and runs no timers. See docs/internals/raft.md. */
  readonly quiesced: boolean;
  /**
   * Index of the entry that established `configuration`, or 0 if that entry was not applied since this member
   * started.
   */
  readonly configurationIndex: Index;
}

export type ProposeResult =
  | { readonly kind: 'accepted'; readonly index: Index; readonly term: Term }
  /** Nothing was appended, so it is safe to report a definite failure to the client. */
  | {
      readonly kind: 'rejected';
      readonly reason: 'notLeader' | 'transferring' | 'tooLarge' | 'uncommittedFull';
    };

export type ConfigurationChange = {
  readonly add: readonly MemberId[];
  readonly addLearners: readonly MemberId[];
  readonly remove: readonly MemberId[];
  /**
   * How the change is carried out. With `auto`, a change of at most one voter skips the joint configuration.
   * `joint` always uses one, and `jointExplicit` also stays in it until an empty change is proposed.
   * `confirm` has no operations and changes nothing; its entry proves to any member that has it that the
   * preceding non-joint configuration is committed.
   */
  readonly transition: 'auto' | 'joint' | 'jointExplicit' | 'confirm';
};

export interface RaftCore {
  readonly status: RaftStatus;

  /**
   * Fires the timers that are due. In all methods, `nowMs` is the monotonic clock. Late ticks are harmless,
   * because timeouts are measured in elapsed time rather than in ticks.
   */
  tick(nowMs: number): void;
  /** The earliest time at which `tick` has work to do, or Infinity while the group is quiesced. */
  readonly nextTickMs: number;
  step(message: Message, nowMs: number): void;
  propose(data: Buffer, nowMs: number): ProposeResult;
  proposeConfiguration(
    change: ConfigurationChange,
    nowMs: number,
  ): ProposeResult | { kind: 'rejected'; reason: string };
  /**
   * Requests a read index, which is returned through `Ready.reads`. A follower forwards the request to the
   * leader.
   */
  readIndex(context: number, nowMs: number): void;
  /**
   * Starts a leadership transfer, which either succeeds or is aborted after one election timeout. Returns
   * false if this member is not the leader, the target is not a voter, or a transfer is already in progress.
   */
  transferLeadership(to: MemberId, nowMs: number): boolean;
  /**
   * Campaigns without waiting for the election timer. Used by tests, and when the stream to a dead leader has
   * closed.
   */
  campaign(nowMs: number): void;

  /**
   * Unsafe recovery: makes this member the only voter, after an operator has declared all other members lost.
   * Call it repeatedly until this member is the leader. It must never be called automatically, because a
   * majority that is still alive would continue to run the same group.
   */
  forceSingleVoter(nowMs: number): void;

  /** Sends the appends delayed by `sendEveryMs` now, because a client is waiting for replication. */
  flushAppends(): void;
  ready(): Ready | undefined;
  /**
   * Reports that everything handed out for saving, up to this entry, is durable. Ignored if the entry has
   * since been replaced by one of another term.
   */
  saved(lastIndex: Index, lastTerm: Term): void;
  applied(index: Index): void;
  /**
   * Delivers the result of an `EntryLoad`, which is ignored if it is no longer needed. An empty array means
   * that the entries could not be read, and the load is retried later.
   */
  loaded(to: MemberId, entries: readonly Entry[], nowMs: number): void;
  /**
   * Reports that the stream to the peer broke or that its node is silent. In-flight messages may be lost, so
   * the leader returns to probing. The peer is considered down until `reachable` is called, and the group may
   * quiesce without it. A quiesced leader that is left without a quorum wakes up in order to step down.
   */
  unreachable(peer: MemberId, nowMs: number): void;
  /** Reports that the peer is reachable again. A quiesced leader wakes up so that the peer can catch up. */
  reachable(peer: MemberId, nowMs: number): void;
  /** Wakes a leader and keeps it from quiescing for the next `quiesceAfterMs`. */
  wakeGroup(nowMs: number): void;
  /**
   * Reports that the leader's node appears to be down, which is only a suspicion. This member wakes up if it
   * is quiesced, and campaigns `delayMs` after its lease promise expires. Ignored if `leader` is not the
   * current leader.
   */
  suspectLeader(leader: MemberId, delayMs: number, nowMs: number): void;
  /** Discards the log up to and including `index`, which must not exceed the applied index. */
  compact(index: Index): void;
  /**
   * Reports that a snapshot has been installed and that its binlog record is synced. The log and the
   * configuration restart from `metadata`.
   */
  restored(metadata: SnapshotMetadata): void;
  /** Reports whether sending a snapshot to `peer` succeeded. */
  snapshotReported(peer: MemberId, ok: boolean): void;
  /**
   * Returns true if the log contains the entry with this index and term. Returns false if the entry has been
   * compacted.
   */
  containsEntry(index: Index, term: Term): boolean;
  /** Returns the uncommitted suffix of the log, which may still be truncated. */
  uncommitted(): readonly Entry[];
  /**
   * Returns true if this member is the leader and its lease allows it to serve a read locally. The driver
   * must check again after executing the read.
   */
  hasValidLease(nowMs: number): boolean;
}
