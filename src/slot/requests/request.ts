/** A client's request as a slot takes it, its outcome, and what the slot records about it until it is answered. */
import type { LogPlace } from '../apply/applier.js';
import type { Group } from '../model/group.js';
import type { Interval } from '../model/position.js';
import type { RangeCache } from '../state/ranges.js';
import type { Pending } from './pending.js';

export type Outcome<R> =
  /** `at`: for a write, its place in the log. */
  | { readonly kind: 'done'; readonly replies: readonly R[]; readonly at?: LogPlace }
  /** Definite: nothing happened, and nothing will. */
  | { readonly kind: 'refused'; readonly why: RefusalReason }
  /** May have happened, may yet happen, may never happen. */
  | { readonly kind: 'unknown' };

export type RefusalReason =
  | 'notLeader'
  | 'busy'
  | 'tooLarge'
  | 'diskFull'
  | 'timeout'
  | 'replyTooLarge'
  | 'touched'
  /** The keys belong to another slot by now. */
  | 'moved';

/** Callbacks that report a traced write's progress. */
export interface Followed {
  logged(): void;
  applying(): void;
}

/** `G`: the type of the payload; a node's router also carries requests that no slot runs. */
export interface SlotRequest<R, G = Group> {
  /** The client connection that sent the request; unique in the cluster. */
  readonly session: string;
  /** The node of a client that caches what it reads; that node is notified when the keys change (state/readers.ts). */
  readonly reader?: number | undefined;
  readonly kind: 'read' | 'write';
  /** Whether this replica may serve the read as a follower. */
  readonly here: boolean;
  readonly group: G;
  /** For a table that has been split: the slot's interval in the sender's topology. A command that names no key is meant for all of it. */
  readonly meant?: Interval | undefined;
  /** The slot time at which a watched key or field expires: the write is refused if its entry is stamped at or after it. */
  readonly untilStampMs?: number;
  /** Monotonic; after it the outcome is `unknown`, or `refused` if nothing was appended. */
  readonly deadlineMs: number;
  /** Set for a blocking command: the number of this part of the client's call (blocked/clients.ts). */
  readonly waits?: number | undefined;
  /** The node that sent it here; undefined: this one. */
  readonly from?: number | undefined;
  /** Set if the request is traced. */
  readonly followed?: Followed | undefined;
  done(outcome: Outcome<R>): void;
}

export interface TakenWrite<R> {
  readonly request: SlotRequest<R>;
  readonly lane: Lane<R>;
  /** Its number among the writes of its lane, from 1 on. */
  readonly ordinal: number;
  answered: boolean;
}

export interface TakenRead<R> {
  readonly request: SlotRequest<R>;
  readonly lane: Lane<R>;
  /** How many of the lane's writes come before this read. */
  readonly afterWrites: number;
  /** True once it is answered. It may still be in a list, where it is skipped. */
  settled: boolean;
  /** The session's later writes wait for it. */
  isBarrier: boolean;
  /** True while it waits only for its session's earlier writes. */
  isParked: boolean;
  /** Its read index, known once Raft has answered. */
  index: number;
  /** The read relies on the leader's lease, which must still hold when it has run. */
  leased: boolean;
  /** The replies of a run that outlasted the lease. They are sent once Raft confirms that this replica still leads. */
  seen?: readonly R[];
  /** Fixed at the first run, so that reruns see the same time. */
  nowMs: number | undefined;
  /** Called when the read is answered: releases what was kept in memory for its next run. */
  release: (() => void) | undefined;
  /** The read met a key that has expired by this slot time: it runs again once an entry with at least this stamp is applied. */
  untilStampMs: number;
  /** What was loaded for the read; set at its first page fault. */
  ranges: RangeCache | undefined;
  /** Drawn when a run first needs random numbers. Later runs must pick the same elements, or each would fault on other pages. */
  seed: number | undefined;
}

/** Writes that stand in one entry of this leader. */
export interface PendingEntry<R> extends Pending {
  readonly term: number;
  readonly writes: readonly TakenWrite<R>[];
}

/** The state of one session's requests at one slot (lanes.ts). */
export interface Lane<R> {
  readsOut: number;
  /** Reads under way that a write must wait for. */
  barriers: number;
  writesTaken: number;
  writesSettled: number;
  /** The reads in the order taken; an answered one is removed when it reaches the front. Most lanes never have any. */
  reads: TakenRead<R>[] | undefined;
  /** A write that waits behind a barrier, and all requests that came after it. */
  held: SlotRequest<R>[] | undefined;
}

/** What Requests (requests.ts) needs from its slot. */
export interface RequestsHost<R> {
  /** Monotonic. */
  readonly nowMs: () => number;
  /** How long the queue may stand still before requests past their deadline time out. */
  readonly timeoutMs: number;
  /** Whether the read may access the whole slot, and not only keys that it names. */
  seesSlot(group: Group): boolean;
  /** Wakes the slot to propose writes that their lane had held back. */
  letIn(): void;
  /** Checks WATCH: returns the write without its watched keys, or undefined if they were touched. `pending`: earlier writes not yet applied. */
  unguarded(request: SlotRequest<R>, pending: () => Iterable<Group>): SlotRequest<R> | undefined;
  /** Called when the writes are appended to the log. Every request taken from now on follows them. */
  logged(writes: readonly TakenWrite<R>[]): void;
  /** Whether a unit over several slots has locked one of the request's keys since it was taken. */
  isLocked(request: SlotRequest<R>): boolean;
  /** Sends a request that was already taken through the lock queue again, as if it had just arrived. */
  comeAgain(request: SlotRequest<R>): void;
}
