/**
 * Blocked clients: clients of BLPOP and related commands that wait at the slot's leader for elements to
 * arrive.
 *
 * A slot is a shard that one Raft group replicates. The client may be connected to any node, which forwards
 * the command to the slot's leader. That node holds the client's call open and enforces its timeout. An
 * *empty reply* therefore does not end the call: it tells the node that the client is now waiting here.
 *
 * A blocking command comes here before it is logged. The leader first runs it as a read, and logs it only if
 * an element is available that is not reserved for another client. Otherwise it returns an empty reply, and
 * the client waits in a queue until an applied entry adds an element. The leader then wakes the first client
 * in the queue, whose node resends the command. This way no element is popped for a client that has
 * disconnected, and the log contains no empty pops, except in the rare case where another command takes the
 * element first.
 *
 * Invariants:
 * - A client joins its wait queues before the read runs. An element that arrives in the meantime is either
 *   seen by the read or wakes the client.
 * - The number of woken clients matches the number of elements. If a woken client's command is not resent
 *   within `WAKE_TIMEOUT_MS`, its element goes to the next client.
 * - When a client is dropped, its node is notified and resends the command, to this leader or the next. A
 *   node whose connection broke cannot be notified, but it detects the broken connection itself.
 */

import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import type { Argv, BlockingRules, BlockingTarget } from '../model/state-machine.js';
import { PageFault, type View } from '../model/txn.js';
import type { Outcome, SlotRequest } from '../requests/request.js';
import type { ServedSlot } from '../requests/served-slot.js';
import { IdleWakeups } from './idle-wakeups.js';
import { type WaitQueue, WaitQueues } from './wait-queue.js';

/** Maximum number of blocked clients. Further clients are rejected. */
const CLIENTS_MAX = 100_000;
/** Time for which elements stay reserved for a woken client whose command has not been resent. */
const WAKE_TIMEOUT_MS = 1000;
/**
 * Minimum number of clients to wake per event loop iteration, even if the time budget is used up, as it
 * always is on a busy node.
 */
const WAKES_PER_ITERATION_MIN = 32;

/** Identifies a blocked client to wake. */
export interface Waiter {
  /** The node that the client is connected to, or undefined for this node. */
  readonly from: number | undefined;
  readonly session: string;
  /**
   * Identifies one part of the client's call. A call has several parts if it waits in several slots, or for
   * keys that are not adjacent in its arguments.
   */
  readonly part: number;
}

/** The members of `Admission` (`slot/admission.ts`) that this file uses. */
export interface BlockedClientsDeps<R> {
  /** Serves a read as soon as it is allowed to run. */
  readWhenReady(request: SlotRequest<R>): void;
  /** Submits a write to be logged. */
  enqueue(request: SlotRequest<R>): void;
  /** Returns a view of the current state. */
  view(): View;
}

/** Sends notifications to the nodes of blocked clients. */
export interface BlockedClientNotifier {
  /** Notifies a client's node that an element has arrived. Returns false if the node is unreachable. */
  wakeClient(groupId: number, waiter: Waiter): boolean;
  /**
   * Notifies a node (this node if undefined) that its blocked clients were dropped here and must resend their
   * commands.
   */
  wakeAllClients(groupId: number, nodeId: number | undefined): void;
}

/** A client that is registered at this leader. */
export interface BlockedClient<R> extends Waiter {
  readonly id: string;
  /** Arrival sequence number, which determines the client's position in its wait queues. */
  readonly order: number;
  readonly argv: Argv;
  /**
   * Describes what the command waits for. `keys` are its keys, and clients compete for a key's elements only
   * if they have the same `queue`. `popCount` is the maximum number of elements that the command removes, or
   * 0 if it takes none away from other clients. `isRead` is true if the command changes nothing.
   */
  readonly target: BlockingTarget;
  /** One wait queue per key. */
  queues: readonly WaitQueue<BlockedClient<R>>[];
  /**
   * The client is in its wait queues in the first two states only.
   *
   * - `reading`: its read is in progress.
   * - `waiting`: the read found no element for it.
   * - `woken`: its node is being notified.
   * - `popping`: its command is going through the log.
   */
  state: 'reading' | 'waiting' | 'woken' | 'popping';
  /** The wait queue in which elements are reserved for this client. */
  reservedIn: WaitQueue<BlockedClient<R>> | undefined;
  /**
   * True if an element arrived while the client's read was in progress, so its wait queues must be checked
   * again.
   */
  needsRecheck: boolean;
  wokenAtMs: number;
  /** For a woken client, false if its node could not be reached. */
  isNotified: boolean;
}

export class BlockedClients<R> {
  private readonly clients = new Map<string, BlockedClient<R>>();
  /** The wait queues. They are notified of every change to a key. */
  readonly queues = new WaitQueues<BlockedClient<R>>();
  private readonly woken = new Set<BlockedClient<R>>();
  private timer: Timer | undefined;
  private arrivals = 0;
  private readonly idleWakeups: IdleWakeups<BlockedClient<R>>;

  constructor(
    private readonly blockingRules: BlockingRules<R>,
    private readonly slot: Pick<ServedSlot<R>, 'env' | 'descriptor' | 'shouldYield' | 'wake' | 'wakeLast'> & {
      readonly clock: { nowMs(): number };
    },
    private readonly admission: BlockedClientsDeps<R>,
    private readonly notifier: BlockedClientNotifier,
  ) {
    this.idleWakeups = new IdleWakeups({
      env: slot.env,
      longestIdleMs: ({ argv }, key) =>
        blockingRules.longestIdleMs!(admission.view(), argv, key, slot.clock.nowMs()),
      wake: (client, waitQueue) => {
        this.wakeUp(client, waitQueue);
        client.isNotified = notifier.wakeClient(slot.descriptor.groupId, client);
      },
    });
  }

  /**
   * Handles a blocking request, whether it is new or was resent after a wakeup. Registers the client and runs
   * its command as a read, to find out whether there is an element. `onReadCompleted` then decides what
   * happens to the client.
   */
  submit(request: SlotRequest<R>): void {
    const id = clientId(request.session, request.blockingPart!);
    const existing = this.clients.get(id);
    if (existing === undefined && this.clients.size >= CLIENTS_MAX)
      return request.done({ kind: 'rejected', reason: 'busy' });
    const client = this.register(id, request, existing);
    const { session, trackingNodeId, body, deadlineMs } = request;
    const done = (outcome: Outcome<R>): void => this.onReadCompleted(client, request, outcome);
    this.admission.readWhenReady({
      session,
      trackingNodeId,
      kind: 'read',
      allowFollowerRead: false,
      body,
      deadlineMs,
      done,
    });
  }

  /** Wakes the clients for which elements have arrived. Called between entries. */
  serve(): void {
    if (!this.queues.hasChanged) return;
    const view = this.admission.view();
    const woken: BlockedClient<R>[] = [];
    for (const waitQueue of this.queues.takeChanged()) {
      this.idleWakeups.onKeyChanged(waitQueue);
      if (!this.mayWake(woken) || !this.serveQueue(waitQueue, view, woken))
        this.queues.touch(waitQueue.keyName);
    }
    for (const client of woken)
      client.isNotified = this.notifier.wakeClient(this.slot.descriptor.groupId, client);
    if (this.queues.hasChanged) this.slot.wakeLast();
  }

  /** Removes a client that has been served or has stopped waiting. */
  leave(session: string, part: number): void {
    const client = this.clients.get(clientId(session, part));
    if (client !== undefined && client.state !== 'popping') this.removeClient(client);
  }

  /** Drops a node's clients after the connection to that node broke, in either direction. */
  onNodeDisconnected(from: number): void {
    const nodeClients = [...this.clients.values()].filter(
      (client) => client.from === from && client.state !== 'popping',
    );
    for (const client of nodeClients) this.removeClient(client);
    if (nodeClients.length > 0) this.notifier.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  /**
   * Drops the clients that wait for a key that the slot no longer owns. Their nodes register them again with
   * the key's new slot.
   */
  dropMovedClients(ownsKey: (key: Buffer) => boolean): void {
    const moved = [...this.clients.values()].filter(
      ({ state, target }) => state !== 'popping' && !target.keys.every(ownsKey),
    );
    for (const client of moved) this.removeClient(client);
    for (const from of new Set(moved.map((client) => client.from)))
      this.notifier.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  /**
   * Drops all clients when this replica loses leadership or is closed. Their pending requests have already
   * been completed by then.
   */
  dropAll(): void {
    const nodes = new Set([...this.clients.values()].map(({ from }) => from));
    this.clients.clear();
    this.queues.clear();
    this.woken.clear();
    this.idleWakeups.clear();
    this.timer?.cancel();
    this.timer = undefined;
    for (const from of nodes) this.notifier.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  private register(
    id: string,
    request: SlotRequest<R>,
    existing: BlockedClient<R> | undefined,
  ): BlockedClient<R> {
    const { body } = request;
    invariant(body.kind !== 'step', 'an internal command cannot block');
    const [argv] = body.commands;
    const target = this.blockingRules.targetOf(argv!);
    const client: BlockedClient<R> = {
      ...{ id, session: request.session, part: request.blockingPart!, from: request.from },
      ...{ order: existing?.order ?? ++this.arrivals, argv: argv!, target, queues: [], state: 'reading' },
      ...{ reservedIn: undefined, needsRecheck: false, wokenAtMs: 0, isNotified: false },
    };
    if (existing !== undefined) {
      // Keep the reservation of the element for which the client was woken.
      if (existing.target.queue === target.queue && existing.target.popCount === target.popCount) {
        client.reservedIn = existing.reservedIn;
        existing.reservedIn = undefined;
      }
      this.removeClient(existing);
    }
    this.clients.set(id, client);
    this.joinQueues(client);
    return client;
  }

  private onReadCompleted(client: BlockedClient<R>, request: SlotRequest<R>, outcome: Outcome<R>): void {
    if (this.clients.get(client.id) !== client)
      return request.done(outcome.kind === 'done' ? NOT_LEADER : outcome);
    const { target, id, state } = client;
    invariant(state === 'reading', 'blocked client changed state before its read completed', { id, state });
    const hasElement = outcome.kind === 'done' && !this.blockingRules.isEmptyReply(outcome.replies[0]!);
    if (outcome.kind !== 'done' || (hasElement && target.isRead)) {
      this.removeClient(client);
      return request.done(outcome);
    }
    const { waitQueue, isFree } = hasElement ? this.findAvailable(client) : NONE_AVAILABLE;
    // The command may have to run even without an element, for example to report an error.
    const mustRun = hasElement && waitQueue === undefined;
    if (request.kind === 'write' && (isFree || mustRun)) return this.submitWrite(client, request, waitQueue);
    if (isFree) this.wakeUp(client, waitQueue!);
    else this.keepWaiting(client);
    // In case 4 the reply itself tells the node that the client has been woken, so no notification is needed.
    client.isNotified = isFree;
    request.done(isFree ? outcome : { kind: 'done', replies: [this.blockingRules.emptyReply] });
  }

  /**
   * Returns the wait queue of the first key with an element that the client may take (`isFree`), or else of
   * the first key with any element.
   */
  private findAvailable(client: BlockedClient<R>): {
    readonly waitQueue?: WaitQueue<BlockedClient<R>> | undefined;
    readonly isFree: boolean;
  } {
    const view = this.admission.view();
    let firstNonEmpty: WaitQueue<BlockedClient<R>> | undefined;
    for (const waitQueue of client.queues) {
      const available = this.availableCount(client, waitQueue, view);
      if (available === 0) continue;
      // A reserved element goes to the client that was woken for it. Otherwise, earlier clients that are
      // still waiting have priority.
      const isFree =
        client.reservedIn === waitQueue || available > waitQueue.reserved + waitQueue.positionOf(client);
      if (isFree) return { waitQueue, isFree };
      firstNonEmpty ??= waitQueue;
    }
    return { waitQueue: firstNonEmpty, isFree: false };
  }

  private availableCount(
    { argv }: BlockedClient<R>,
    { key }: WaitQueue<BlockedClient<R>>,
    view: View,
  ): number {
    try {
      return this.blockingRules.availableCount(view, argv, key);
    } catch (error) {
      // The key is not in memory. Assume that it has an element, and let the command find out.
      if (error instanceof PageFault) return 1;
      throw error;
    }
  }

  private submitWrite(
    client: BlockedClient<R>,
    request: SlotRequest<R>,
    waitQueue: WaitQueue<BlockedClient<R>> | undefined,
  ): void {
    this.leaveQueues(client);
    this.reserve(client, waitQueue);
    client.state = 'popping';
    const { session, trackingNodeId, body, deadlineMs, writeId, precomputed } = request;
    const done = (outcome: Outcome<R>): void => {
      const isEmptyReply = outcome.kind === 'done' && this.blockingRules.isEmptyReply(outcome.replies[0]!);
      if (this.clients.get(client.id) === client) {
        if (isEmptyReply) this.requeue(client);
        else this.removeClient(client);
      }
      request.done(outcome);
    };
    this.admission.enqueue({
      session,
      trackingNodeId,
      kind: 'write',
      allowFollowerRead: false,
      body,
      deadlineMs,
      writeId,
      precomputed,
      done,
    });
  }

  /**
   * Puts the client back into its wait queues, because another command took the element first. The queues are
   * rechecked, since the same entry may have added more elements.
   */
  private requeue(client: BlockedClient<R>): void {
    this.joinQueues(client);
    client.needsRecheck = true;
    this.keepWaiting(client);
  }

  private keepWaiting(client: BlockedClient<R>): void {
    client.state = 'waiting';
    this.reserve(client, undefined);
    if (client.needsRecheck) this.recheck(client.queues);
    client.needsRecheck = false;
    if (client.target.minIdleMs !== undefined)
      for (const waitQueue of client.queues) this.idleWakeups.checkSoon(waitQueue);
  }

  private recheck(queues: readonly WaitQueue<BlockedClient<R>>[]): void {
    const nonEmpty = queues.filter(({ length }) => length > 0);
    for (const { keyName } of nonEmpty) this.queues.touch(keyName);
    if (nonEmpty.length > 0) this.slot.wake();
  }

  /**
   * Wakes the clients of one wait queue in arrival order, for as long as the key has elements that are not
   * reserved. A client whose read is in progress is not woken, but its elements are set aside so that later
   * clients cannot take them. The search ends at the first client that would pop an element and finds none; a
   * client with a `popCount` of 0 is only skipped.
   *
   * Returns false if the time slice ended before all eligible clients were woken.
   */
  private serveQueue(waitQueue: WaitQueue<BlockedClient<R>>, view: View, woken: BlockedClient<R>[]): boolean {
    // Number of elements set aside for clients whose read is in progress.
    let claimed = 0;
    for (let at = 0; at < waitQueue.length;) {
      const client = waitQueue.at(at);
      const { popCount } = client.target;
      if (this.availableCount(client, waitQueue, view) <= waitQueue.reserved + claimed) {
        if (popCount > 0) return true;
        at++;
      } else if (client.state === 'reading') {
        client.needsRecheck = true;
        claimed += popCount;
        at++;
      } else {
        // Waking removes the client from the queue, so `at` already points to the next client.
        this.wakeUp(client, waitQueue);
        woken.push(client);
        if (!this.mayWake(woken)) return false;
      }
    }
    return true;
  }

  private mayWake(woken: readonly BlockedClient<R>[]): boolean {
    return woken.length < WAKES_PER_ITERATION_MIN || !this.slot.shouldYield();
  }

  private wakeUp(client: BlockedClient<R>, waitQueue: WaitQueue<BlockedClient<R>>): void {
    this.leaveQueues(client);
    this.reserve(client, waitQueue);
    client.state = 'woken';
    client.wokenAtMs = this.slot.env.monotonicMs();
    this.woken.add(client);
    this.timer ??= this.slot.env.after(WAKE_TIMEOUT_MS, () => this.expire());
  }

  /**
   * Drops woken clients whose command was not resent in time. A client whose node could not be notified
   * returns to its previous position in the queue.
   */
  private expire(): void {
    this.timer = undefined;
    const nowMs = this.slot.env.monotonicMs();
    for (const client of this.woken) {
      const remainingMs = client.wokenAtMs + WAKE_TIMEOUT_MS - nowMs;
      if (remainingMs > 0) {
        this.timer = this.slot.env.after(remainingMs, () => this.expire());
        return;
      }
      const { id, state } = client;
      invariant(state === 'woken', 'wake timeout fired for a client that was not woken', { id, state });
      this.woken.delete(client);
      if (client.isNotified) this.removeClient(client);
      else this.requeue(client);
    }
  }

  private removeClient(client: BlockedClient<R>): void {
    this.leaveQueues(client);
    this.reserve(client, undefined);
    this.woken.delete(client);
    if (this.clients.get(client.id) === client) this.clients.delete(client.id);
    for (const waitQueue of client.queues) this.queues.dropIfIdle(waitQueue);
  }

  /** Reserves elements in `waitQueue` for the client, and releases its previous reservation. */
  private reserve(client: BlockedClient<R>, waitQueue: WaitQueue<BlockedClient<R>> | undefined): void {
    const previous = client.reservedIn;
    const { popCount } = client.target;
    client.reservedIn = waitQueue;
    if (previous === waitQueue) return;
    if (waitQueue !== undefined) waitQueue.reserved += popCount;
    if (previous === undefined) return;
    previous.reserved -= popCount;
    this.recheck([previous]);
  }

  private joinQueues(client: BlockedClient<R>): void {
    const { keys, queue } = client.target;
    client.queues = this.queues.forKeys(keys, queue);
    for (const waitQueue of client.queues) waitQueue.add(client);
  }

  private leaveQueues(client: BlockedClient<R>): void {
    for (const waitQueue of client.queues) waitQueue.remove(client);
    // Other clients may have been skipped in favor of this one.
    if (client.state === 'reading') this.recheck(client.queues);
  }
}

const NONE_AVAILABLE = { waitQueue: undefined, isFree: false } as const;
const NOT_LEADER = { kind: 'rejected', reason: 'notLeader' } as const;

function clientId(session: string, part: number): string {
  return `${session}#${part}`;
}
