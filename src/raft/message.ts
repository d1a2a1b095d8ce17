/**
 * The basic Raft data types (compare etcd's `raftpb`): messages between the members of a group, log entries,
 * hard state and configurations. All of them are plain data, and the unions are discriminated by `kind`.
 *
 * A `MemberId` identifies one incarnation of one replica and is never reused. It equals `incarnation * 2^32 +
 * nodeId`. The Raft core treats it as an opaque number; only the node layer extracts the node ID.
 */
export type MemberId = number;
export type Term = number;
/** A log index. The first entry has index 1, and 0 is the position before it. */
export type Index = number;

/** Placeholder for "no member", for example when there is no leader or no vote (etcd's `None`). */
export const NO_MEMBER: MemberId = 0;

export interface Entry {
  readonly index: Index;
  readonly term: Term;
  /**
   * `empty` is a new leader's no-op, `configuration` is a membership change (`raft/membership.ts`), and
   * `command` is opaque to Raft.
   */
  readonly kind: 'empty' | 'command' | 'configuration';
  readonly data: Buffer;
}

/**
 * Raft's persistent state. It must be written atomically, and must be durable before any message that depends
 * on it is sent.
 */
export interface HardState {
  readonly term: Term;
  readonly votedFor: MemberId;
  /** A hint for the commit index. It may lag behind the real commit index, but is never ahead of it. */
  readonly commit: Index;
}

/** The members of a group. `votersOutgoing` is non-empty only in a joint configuration. */
export interface Configuration {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Outgoing voters that become learners when the group leaves the joint configuration. */
  readonly learnersNext: readonly MemberId[];
  readonly autoLeave: boolean;
}

/** The log position that a snapshot covers, and the configuration at that position. */
export interface SnapshotMetadata {
  readonly index: Index;
  readonly term: Term;
  readonly configuration: Configuration;
}

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  /**
   * The sender's term. Pre-votes and granted pre-vote replies carry the term of the proposed election
   * instead.
   */
  readonly term: Term;
}

export type Message = Envelope &
  (
    | {
        readonly kind: 'preVote' | 'vote';
        readonly lastIndex: Index;
        readonly lastTerm: Term;
        readonly transfer: boolean;
      }
    | { readonly kind: 'preVoteReply' | 'voteReply'; readonly granted: boolean }
    | {
        readonly kind: 'append';
        readonly previousIndex: Index;
        readonly previousTerm: Term;
        readonly commit: Index;
        readonly entries: readonly Entry[];
      }
    | {
        readonly kind: 'appendReply';
        /**
         * If accepted, the last index that the append showed to match. If rejected, the `previousIndex` of
         * the rejected append.
         */
        readonly index: Index;
        readonly rejected: boolean;
        /**
         * On rejection, the last index that may still match, and its term. The leader probes there next
         * (etcd's `RejectHint`).
         */
        readonly hintIndex: Index;
        readonly hintTerm: Term;
      }
    | {
        readonly kind: 'heartbeat';
        /** The leader's commit index, capped at the last index that the follower has acknowledged. */
        readonly commit: Index;
        /**
         * The latest ReadIndex round, which a reply to this heartbeat confirms, or 0 if there has been none.
         */
        readonly readRound: number;
        /**
         * The send time on the leader's monotonic clock. The follower echoes it, and the leader measures its
         * lease from it.
         */
        readonly sentAtMs: number;
        /** If true, the group is idle, and the follower should quiesce until it receives another message. */
        readonly quiesce: boolean;
      }
    | {
        readonly kind: 'heartbeatReply';
        readonly readRound: number;
        readonly sentAtMs: number;
        /** True if the follower has quiesced. */
        readonly quiesced: boolean;
      }
    /**
     * Asks the leader to wake up and send a heartbeat. A quiesced follower sends it after a pre-vote from a
     * member that has lost contact with the leader.
     */
    | { readonly kind: 'wake' }
    | { readonly kind: 'snapshot'; readonly metadata: SnapshotMetadata }
    | { readonly kind: 'timeoutNow' }
    /** A follower's request for a read index. `context` is unique to each request. */
    | { readonly kind: 'readIndex'; readonly context: number }
    | {
        readonly kind: 'readIndexReply';
        readonly context: number;
        readonly index: Index;
        readonly rejected: boolean;
      }
  );
