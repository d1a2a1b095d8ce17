/**
 * One client's call of a blocking command, such as BLPOP.
 *
 * The command is sent to the leader of its keys like any other. If it finds no data, the leader replies with
 * null and adds the client to a wait queue (slot/blocked/blocked-clients.ts). When data arrives, the leader
 * wakes the call, which sends the command again. Keys in several slots are tried one slot at a time, in
 * argument order, so that only one element is taken. A command that needs its keys together, such as XREAD or
 * BLMOVE, runs as a cross-slot transaction instead, and its parts only wait.
 *
 * Invariants:
 * - At most one request is in flight. If the outcome of a write is unknown, the connection is closed, as if
 *   Redis had crashed. Workers then reconnect and block again, whereas an error reply to a pop makes many of
 *   them exit.
 * - A client that is only waiting survives a leader change, because the call registers with the new leader
 *   using a read.
 * - A timeout is reported immediately, but not before each key has been tried once, and not while a request
 *   that may take an element is in flight.
 * - No command is sent for a client that has disconnected, and that client is removed from all wait queues.
 */

import { CLOSE, type Completion, type ReplyCallback } from '../../../resp/handler.js';
import { error, NULL_ARRAY, type Reply } from '../../../resp/reply.js';
import type { NodeId } from '../../../rpc/transport/transport.js';
import type { Env, Timer } from '../../../runtime/env.js';
import { invariant } from '../../../util/assert.js';
import type { BlockedCallHandle, BlockedCalls, UnblockMode } from '../../routing/blocked-calls.js';
import { outcomeToReply } from '../../routing/error-replies.js';
import type { Leadership } from '../../routing/forwarder.js';
import type { RouteOutcome } from '../../routing/route.js';
import type { SessionQueue } from '../../routing/session-queue.js';
import { createStepLoop, type StepScheduler } from '../../routing/step-loop.js';

const UNBLOCKED = error('UNBLOCKED client unblocked via CLIENT UNBLOCK');
/** The longest delay that a timer accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** Delay before a retry. It is short because the `SessionQueue` has already waited for a missing leader. */
const RETRY_MS = 50;
/** Transient rejections, after which the command is retried. The command had no effect. */
const TRANSIENT_REJECTIONS: ReadonlySet<string> = new Set(['noLeader', 'notLeader', 'timeout']);

/**
 * The command, restricted to adjacent keys that are in one slot (shard). `groupId` is the slot's Raft group.
 * A call has several parts if its keys are in several slots, and each part waits at the leader of its own
 * slot.
 */
export interface CallPart {
  readonly groupId: number;
  readonly argv: readonly Buffer[];
}

export interface CallRoute {
  readonly parts: readonly CallPart[];
  /** Runs the command as a cross-slot transaction. Set if it needs keys of several slots at once. */
  readonly runCrossSlot?: (() => Promise<RouteOutcome>) | undefined;
}

export interface BlockedCallDeps {
  readonly env: Pick<Env, 'after' | 'monotonicMs'>;
  readonly calls: BlockedCalls;
  readonly scheduler: StepScheduler;
  readonly queue: Pick<SessionQueue, 'execute' | 'name'>;
  /** Removes the client from a leader's wait queue. */
  leave(leaderNodeId: NodeId, groupId: number, session: string, part: number): void;
  /** Routes the call using the node's current topology. */
  route(): CallRoute;
  /** How long a timed-out call may keep following moved keys that it has not tried yet. */
  readonly rerouteMsMax: number;
  /**
   * Returns the error that ends the wait, if any: the table was dropped, the user lost a permission, or the
   * client must be redirected.
   */
  rejection(): Reply | undefined;
}

export interface CallOptions {
  readonly tableId: number;
  readonly kind: 'read' | 'write';
  readonly timeoutMs: number;
}

interface PartState extends CallPart {
  /** The part's index in the call, by which the leader identifies it when it wakes the call. */
  readonly number: number;
  /** The leader that has this part in its wait queue. */
  leaderNodeId: NodeId | undefined;
  /**
   * The next request to send, or undefined while the part only waits to be woken. A `probe` sends the command
   * as a read, which checks whether it would succeed and otherwise registers the client again. A probe takes
   * no element, so losing its reply is harmless.
   */
  next: 'command' | 'probe' | undefined;
  /** Whether a leader has replied for this part at least once. */
  wasTried: boolean;
}

export class BlockedCall implements BlockedCallHandle {
  private parts: readonly PartState[] = [];
  private runCrossSlot: CallRoute['runCrossSlot'];
  /** When a slot first rejected the call because its keys had moved. */
  private firstMovedAtMs: number | undefined;
  private inFlight: PartState | undefined;
  /** The number of the part that was sent last. Undefined if anything other than its reply has happened since. */
  private lastSent: number | undefined;
  private readonly runSteps: () => void;
  private isFinished = false;
  /** Whether the client's timeout has expired. */
  private isTimedOut = false;
  private timer: Timer | undefined;
  private retryTimer: Timer | undefined;
  /**
   * Set when the call must end early, as after CLIENT UNBLOCK. The call ends with `completion` as soon as no
   * request is in flight. `settle` then reports whether it did, or whether that request ended the call first.
   */
  private unblocked: { readonly completion: Completion; settle(wasBlocked: boolean): void } | undefined;

  constructor(
    private readonly deps: BlockedCallDeps,
    private readonly options: CallOptions,
    private readonly respond: ReplyCallback,
  ) {
    this.runSteps = createStepLoop(() => this.step(), deps.scheduler);
    this.route(false);
  }

  /**
   * Whether the client counts as blocked. As in Redis, that is from when all parts have found no data until
   * the reply, including any retries.
   */
  get isWaiting(): boolean {
    return !this.isFinished && this.parts.every(({ wasTried }) => wasTried);
  }

  get tableId(): number {
    return this.options.tableId;
  }

  start(): void {
    const { calls, env, queue } = this.deps;
    calls.add(queue.name, this);
    if (this.options.timeoutMs < Number.POSITIVE_INFINITY)
      this.scheduleTimeout(env.monotonicMs() + this.options.timeoutMs);
    this.advance();
  }

  wake(groupId: number, number: number): void {
    const part = this.parts[number];
    if (part?.groupId !== groupId) return;
    part.next = 'command';
    this.advance();
  }

  registerAgain(isLost: (groupId: number, leaderNodeId: NodeId) => boolean): void {
    for (const part of this.parts) {
      if (part.leaderNodeId === undefined || !isLost(part.groupId, part.leaderNodeId)) continue;
      part.leaderNodeId = undefined;
      part.next ??= 'probe';
    }
    this.advance();
  }

  unblock(by: UnblockMode): Promise<boolean> {
    if (this.isFinished || this.unblocked !== undefined) return Promise.resolve(false);
    return new Promise((settle) => {
      this.unblocked = { completion: by === 'error' ? UNBLOCKED : NULL_ARRAY, settle };
      this.advance();
    });
  }

  disconnect(): void {
    if (this.isFinished) return;
    this.unblocked ??= { completion: CLOSE, settle: () => {} };
    this.advance();
  }

  /**
   * Ends the call with the timeout reply, once each key has been tried. Also used for a client that has closed its
   * sending side but may still read.
   */
  timeOut(): void {
    this.isTimedOut = true;
    this.advance();
  }

  /** Ends the call of a client that has disconnected. A request in flight is left to finish. */
  onDisconnect(): void {
    this.end(CLOSE);
  }

  private scheduleTimeout(deadlineMs: number): void {
    const remainingMs = deadlineMs - this.deps.env.monotonicMs();
    if (remainingMs > 0) {
      this.timer = this.deps.env.after(Math.min(remainingMs, TIMER_MS_MAX), () =>
        this.scheduleTimeout(deadlineMs),
      );
      return;
    }
    this.timeOut();
  }

  private advance(): void {
    this.lastSent = undefined;
    this.runSteps();
  }

  private step(): void {
    if (this.inFlight !== undefined || this.isFinished) return;
    if (this.unblocked !== undefined) return this.end(this.unblocked.completion);
    const { lastSent } = this;
    const part = this.findDuePart(lastSent ?? 0);
    // This check examines all keys, so a pass over the parts does not repeat it for each of them.
    const isMidPass = lastSent !== undefined && part !== undefined && part.number > lastSent;
    const rejection = isMidPass ? undefined : this.deps.rejection();
    if (rejection !== undefined) return this.end(rejection);
    if (part === undefined) {
      if (this.isTimedOut) this.end(NULL_ARRAY);
    } else if (this.retryTimer === undefined) this.sendPart(part);
  }

  private findDuePart(from: number): PartState | undefined {
    for (let number = from; number < this.parts.length; number++) {
      const part = this.parts[number]!;
      if (part.next !== undefined && !(this.isTimedOut && part.wasTried)) return part;
    }
    return undefined;
  }

  private sendPart(part: PartState): void {
    const { next, groupId, argv } = part;
    const { runCrossSlot } = this;
    part.next = undefined;
    this.inFlight = part;
    this.lastSent = part.number;
    if (next === 'command' && runCrossSlot !== undefined)
      return void runCrossSlot().then((outcome) => this.handleOutcome(part, next, outcome));
    part.leaderNodeId = undefined;
    this.deps.queue.execute(groupId, {
      kind: next === 'probe' ? 'read' : this.options.kind,
      allowFollowerRead: false,
      body: { kind: 'pipelined', commands: [argv] },
      waits: part.number,
      done: (outcome, leader) => this.handleOutcome(part, next!, outcome, leader),
    });
  }

  /**
   * Handles the outcome of a request. Moved keys and transient rejections lead to a retry, and an unknown
   * outcome closes the connection. A reply with data ends the call, except that a successful probe for a
   * write is followed by the real command. A null reply means that there is no data yet, and `leader` is then
   * the leader that has queued the client.
   */
  private handleOutcome(
    part: PartState,
    sent: 'command' | 'probe',
    outcome: RouteOutcome,
    leader?: Leadership,
  ): void {
    invariant(this.inFlight === part, 'blocked call has two requests in flight', {
      groupId: part.groupId,
      part: part.number,
    });
    this.inFlight = undefined;
    if (outcome.kind === 'rejected' && outcome.reason === 'moved') return this.handleMoved(outcome);
    // One write can wake more clients than a node serves at once.
    const isWoken = sent === 'command' && part.wasTried;
    if (
      outcome.kind === 'rejected' &&
      (TRANSIENT_REJECTIONS.has(outcome.reason) || (isWoken && outcome.reason === 'busy'))
    )
      return this.handleRejection(part, sent, outcome);
    if (outcome.kind === 'unknown') return this.end(CLOSE);
    if (outcome.kind !== 'done') return this.end(outcomeToReply(outcome));
    const reply = outcome.replies[0]!;
    const isEmpty = reply.kind === 'null';
    const isCrossSlot = this.runCrossSlot !== undefined;
    const isCommandReply = sent === 'command' || (this.options.kind === 'read' && !isCrossSlot);
    part.wasTried = true;
    if (!isEmpty && isCommandReply) return this.end(reply);
    if (isCrossSlot && sent === 'command') this.onAllKeysEmpty();
    if (!isEmpty) part.next = 'command';
    else if (leader === undefined) part.next ??= 'probe';
    part.leaderNodeId = leader?.nodeId ?? part.leaderNodeId;
    if (this.isFinished) this.leaveWaitQueue(part);
    else this.runSteps();
  }

  /** A transaction has tried every key, so the parts that were due only need to join their wait queues. */
  private onAllKeysEmpty(): void {
    for (const part of this.parts) {
      part.wasTried = true;
      part.next &&= 'probe';
    }
  }

  private handleMoved(outcome: RouteOutcome): void {
    if (this.isFinished) return;
    const { env, rerouteMsMax } = this.deps;
    const { isWaiting } = this;
    this.firstMovedAtMs ??= env.monotonicMs();
    const isOverdue = this.isTimedOut && env.monotonicMs() - this.firstMovedAtMs >= rerouteMsMax;
    if (isOverdue && !isWaiting) return this.end(outcomeToReply(outcome));
    for (const part of this.parts) this.leaveWaitQueue(part);
    this.route(isWaiting);
    this.scheduleRetry();
  }

  /**
   * Computes the parts of the call. If `wasTried` is set, every key has been tried once, so the call may time
   * out without trying the new slots.
   */
  private route(wasTried: boolean): void {
    const { parts, runCrossSlot } = this.deps.route();
    this.runCrossSlot = runCrossSlot;
    this.parts = parts.map((part, number) => ({
      ...part,
      number,
      leaderNodeId: undefined,
      next: 'command',
      wasTried,
    }));
  }

  private handleRejection(part: PartState, sent: 'command' | 'probe', outcome: RouteOutcome): void {
    if (this.isFinished) return;
    if (this.isTimedOut && !part.wasTried) return this.end(outcomeToReply(outcome));
    part.next ??= sent;
    this.scheduleRetry();
  }

  private scheduleRetry(): void {
    this.retryTimer = this.deps.env.after(RETRY_MS, () => {
      this.retryTimer = undefined;
      this.advance();
    });
    this.advance();
  }

  private end(completion: Completion): void {
    if (this.isFinished) return;
    this.isFinished = true;
    this.timer?.cancel();
    this.retryTimer?.cancel();
    this.deps.calls.delete(this.deps.queue.name);
    for (const part of this.parts) this.leaveWaitQueue(part);
    const { unblocked } = this;
    this.respond(completion);
    unblocked?.settle(unblocked.completion === completion);
  }

  private leaveWaitQueue(part: PartState): void {
    const { leaderNodeId, groupId, number } = part;
    part.leaderNodeId = undefined;
    if (leaderNodeId !== undefined) this.deps.leave(leaderNodeId, groupId, this.deps.queue.name, number);
  }
}
