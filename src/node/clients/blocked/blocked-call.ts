/**
 * One client's blocking call: BLPOP and similar commands.
 *
 * The command goes to the leader of its keys like any other. If it finds nothing, the leader answers null and puts the client into a wait queue
 * (slot/blocked/blocked-clients.ts); when data arrives the leader wakes the call, which sends the command again. Keys in several slots are tried one slot
 * at a time, in argument order, so that only one element is taken.
 *
 * Invariants:
 * - One request is under way at a time. If a write's outcome is unknown, the connection is closed, as if Redis had died: workers reconnect and
 *   wait again, whereas an error reply to a pop makes many of them exit.
 * - A client that is only waiting survives a leader change: it registers at the new leader with a read.
 * - A timeout is answered at once, but not before each key was tried once, nor while a request that may take an element is under way.
 * - No command is sent for a client that has disconnected, and it is removed from all wait queues.
 */

import { type Answer, CLOSE, type Ending } from '../../../resp/handler.js';
import { error, NULL_ARRAY, type Reply } from '../../../resp/reply.js';
import type { NodeId } from '../../../rpc/transport/transport.js';
import type { Env, Timer } from '../../../runtime/env.js';
import { invariant } from '../../../util/assert.js';
import type { Blocked, BlockedCalls, UnblockedBy } from '../../routing/blocked-calls.js';
import { replyTo } from '../../routing/error-replies.js';
import type { Leadership } from '../../routing/forwarder.js';
import type { RouteOutcome } from '../../routing/route.js';
import type { SessionQueue } from '../../routing/session-queue.js';

const UNBLOCKED = error('UNBLOCKED client unblocked via CLIENT UNBLOCK');
/** The longest delay that a timer accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** Pause before a retry. It is short, since the SessionQueue has already waited for a missing leader. */
const RETRY_MS = 50;
/** Transient refusals: the command had no effect, and is retried. */
const PASSING: ReadonlySet<string> = new Set(['noLeader', 'notLeader', 'timeout']);

export interface CallPart {
  readonly groupId: number;
  readonly argv: readonly Buffer[];
}

export interface CallRoute {
  readonly parts: readonly CallPart[];
  /** Runs the command as a cross-slot transaction. Set if it needs keys of several slots at once. */
  readonly runOverSlots?: (() => Promise<RouteOutcome>) | undefined;
}

export interface CallHost {
  readonly env: Pick<Env, 'after' | 'monotonicMs'>;
  readonly calls: BlockedCalls;
  readonly queue: Pick<SessionQueue, 'execute' | 'name'>;
  /** Removes the client from a leader's wait queue. */
  leave(leaderNodeId: NodeId, groupId: number, session: string, part: number): void;
  /** Routes the call by the node's current topology. */
  route(): CallRoute;
  /** How long a call whose timeout has passed may follow keys that have moved, if it has not tried them yet. */
  readonly rerouteMsMax: number;
  /** The error that ends the wait, if any: the table was dropped, the user lost a right, or the client is redirected. */
  refusal(): Reply | undefined;
}

export interface CallOptions {
  readonly tableId: number;
  readonly kind: 'read' | 'write';
  readonly timeoutMs: number;
}

interface OpenPart extends CallPart {
  readonly number: number;
  /** The leader in whose wait queue this part stands. */
  leaderNodeId: NodeId | undefined;
  /** What to send next: the command, or `probe`, a read that asks whether it would succeed and so never has an unknown outcome. */
  next: 'command' | 'probe' | undefined;
  /** Whether a leader has answered this part at least once. */
  isKnown: boolean;
}

export class BlockedCall implements Blocked {
  private parts: readonly OpenPart[] = [];
  private runOverSlots: CallRoute['runOverSlots'];
  /** When a slot first rejected the call because its keys had moved. */
  private firstMovedAtMs: number | undefined;
  private underWay: OpenPart | undefined;
  private isOver = false;
  /** The client's timeout has passed. */
  private isLate = false;
  private timer: Timer | undefined;
  private retry: Timer | undefined;
  private unblocked: { readonly ending: Ending; settle(wasBlocked: boolean): void } | undefined;

  constructor(
    private readonly host: CallHost,
    private readonly options: CallOptions,
    private readonly answer: Answer,
  ) {
    this.route(false);
  }

  /** Whether the client counts as blocked: from when all parts have found nothing until it is answered, retries included, as in Redis. */
  get isWaiting(): boolean {
    return !this.isOver && this.parts.every(({ isKnown }) => isKnown);
  }

  get tableId(): number {
    return this.options.tableId;
  }

  begin(): void {
    const { calls, env, queue } = this.host;
    calls.add(queue.name, this);
    if (this.options.timeoutMs < Number.POSITIVE_INFINITY)
      this.watch(env.monotonicMs() + this.options.timeoutMs);
    this.goOn();
  }

  wake(groupId: number, number: number): void {
    const part = this.parts[number];
    if (part?.groupId !== groupId) return;
    part.next = 'command';
    this.goOn();
  }

  registerAgain(isLost: (groupId: number, leaderNodeId: NodeId) => boolean): void {
    for (const part of this.parts) {
      if (part.leaderNodeId === undefined || !isLost(part.groupId, part.leaderNodeId)) continue;
      part.leaderNodeId = undefined;
      part.next ??= 'probe';
    }
    this.goOn();
  }

  unblock(by: UnblockedBy): Promise<boolean> {
    if (this.isOver || this.unblocked !== undefined) return Promise.resolve(false);
    return new Promise((settle) => {
      this.unblocked = { ending: by === 'error' ? UNBLOCKED : NULL_ARRAY, settle };
      this.goOn();
    });
  }

  drop(): void {
    this.giveUp(CLOSE);
  }

  /** Ends the call with the timeout reply. For a client that has closed its sending side, but may still read. */
  timeOut(): void {
    this.giveUp(NULL_ARRAY);
  }

  /** Ends the call of a client that has disconnected. A request under way is left to finish. */
  gone(): void {
    this.end(CLOSE);
  }

  private giveUp(ending: Ending): void {
    if (this.isOver) return;
    this.unblocked ??= { ending, settle: () => {} };
    this.goOn();
  }

  private watch(dueMs: number): void {
    const leftMs = dueMs - this.host.env.monotonicMs();
    if (leftMs > 0) {
      this.timer = this.host.env.after(Math.min(leftMs, TIMER_MS_MAX), () => this.watch(dueMs));
      return;
    }
    this.isLate = true;
    this.goOn();
  }

  private goOn(): void {
    if (this.underWay !== undefined || this.isOver) return;
    if (this.unblocked !== undefined) return this.end(this.unblocked.ending);
    const refusal = this.host.refusal();
    if (refusal !== undefined) return this.end(refusal);
    const part = this.parts.find(({ next, isKnown }) => next !== undefined && !(this.isLate && isKnown));
    if (part === undefined) {
      if (this.isLate) this.end(NULL_ARRAY);
    } else if (this.retry === undefined) this.ask(part);
  }

  private ask(part: OpenPart): void {
    const { next, groupId, argv } = part;
    const { runOverSlots } = this;
    part.next = undefined;
    this.underWay = part;
    if (next === 'command' && runOverSlots !== undefined)
      return void runOverSlots().then((outcome) => this.answered(part, next, outcome));
    part.leaderNodeId = undefined;
    this.host.queue.execute(groupId, {
      kind: next === 'probe' ? 'read' : this.options.kind,
      here: false,
      group: { kind: 'lone', commands: [argv] },
      waits: part.number,
      done: (outcome, leader) => this.answered(part, next!, outcome, leader),
    });
  }

  /** `leader`: the leader that has queued the client, if the command found nothing. */
  private answered(
    part: OpenPart,
    sent: 'command' | 'probe',
    outcome: RouteOutcome,
    leader?: Leadership,
  ): void {
    invariant(this.underWay === part, 'a blocked call has two requests under way', {
      groupId: part.groupId,
      part: part.number,
    });
    this.underWay = undefined;
    if (outcome.kind === 'refused' && outcome.why === 'moved') return this.moved(outcome);
    if (outcome.kind === 'refused' && PASSING.has(outcome.why)) return this.refused(part, sent, outcome);
    if (outcome.kind === 'unknown') return this.end(CLOSE);
    if (outcome.kind !== 'done') return this.end(replyTo(outcome));
    const reply = outcome.replies[0]!;
    const isNothing = reply.kind === 'null';
    const wasAnswered = sent === 'command' || this.options.kind === 'read';
    part.isKnown = true;
    if (!isNothing && wasAnswered) return this.end(reply);
    if (!isNothing) part.next = 'command';
    else if (leader === undefined) part.next ??= 'probe';
    part.leaderNodeId = leader?.nodeId ?? part.leaderNodeId;
    if (this.isOver) this.leave(part);
    else this.goOn();
  }

  private moved(outcome: RouteOutcome): void {
    if (this.isOver) return;
    const { env, rerouteMsMax } = this.host;
    const { isWaiting } = this;
    this.firstMovedAtMs ??= env.monotonicMs();
    const isOverdue = this.isLate && env.monotonicMs() - this.firstMovedAtMs >= rerouteMsMax;
    if (isOverdue && !isWaiting) return this.end(replyTo(outcome));
    for (const part of this.parts) this.leave(part);
    this.route(isWaiting);
    this.later();
  }

  /** `isKnown`: every key has been tried once, so the call may end at its timeout without trying the new slots. */
  private route(isKnown: boolean): void {
    const { parts, runOverSlots } = this.host.route();
    this.runOverSlots = runOverSlots;
    this.parts = parts.map((part, number) => ({
      ...part,
      number,
      leaderNodeId: undefined,
      next: 'command',
      isKnown,
    }));
  }

  private refused(part: OpenPart, sent: 'command' | 'probe', outcome: RouteOutcome): void {
    if (this.isOver) return;
    if (this.isLate && !part.isKnown) return this.end(replyTo(outcome));
    part.next ??= sent;
    this.later();
  }

  private later(): void {
    this.retry = this.host.env.after(RETRY_MS, () => {
      this.retry = undefined;
      this.goOn();
    });
    this.goOn();
  }

  private end(ending: Ending): void {
    if (this.isOver) return;
    this.isOver = true;
    this.timer?.cancel();
    this.retry?.cancel();
    this.host.calls.delete(this.host.queue.name);
    for (const part of this.parts) this.leave(part);
    const { unblocked } = this;
    this.answer(ending);
    unblocked?.settle(unblocked.ending === ending);
  }

  private leave(part: OpenPart): void {
    const { leaderNodeId, groupId, number } = part;
    part.leaderNodeId = undefined;
    if (leaderNodeId !== undefined) this.host.leave(leaderNodeId, groupId, this.host.queue.name, number);
  }
}
