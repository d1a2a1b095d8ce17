/**
 * Clients of blocking commands (BLPOP and the like), waiting at the slot's leader for elements to arrive at their keys.
 *
 * Such a command comes here before it is logged. The leader first runs it as a read, and logs it only if there is an element for it that is
 * not promised to another client. Otherwise the reply is "nothing", and the client waits in a line until an applied entry brings an
 * element. Then the first client in the line is woken, and its node sends the command again. So no element is taken for a client that is
 * gone, and the log holds no pops that found nothing, except a rare one that another command overtook.
 *
 * Invariants:
 * - A client enters its lines before the read: an element that arrives meanwhile is seen by the read, or wakes the client.
 * - As many clients are woken as there are elements. An element promised to a woken client goes to the next one if the command doesn't
 *   come again within `WAKE_TIMEOUT_MS`.
 * - A client that is dropped is reported to its node, which asks again, here or at the next leader. A node whose connection broke can't
 *   be notified, and learns it from the break.
 */

import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import type { Argv, BlockingRules, BlockingTarget } from '../model/state-machine.js';
import { PageFault, type View } from '../model/txn.js';
import type { Outcome, SlotRequest } from '../requests/request.js';
import type { ServedSlot } from '../requests/served-slot.js';
import { type WaitQueue, WaitQueues } from './wait-queue.js';

/** Most waiting clients; further ones are refused. */
const CLIENTS_MAX = 100_000;
const WAKE_TIMEOUT_MS = 1000;
/** At least this many clients are woken in a turn of the event loop, even if it is used up: on a busy node it always is. */
const WAKES_PER_ITERATION_MIN = 32;

/** A client that is to be woken. */
export interface Waiter {
  /** The node that it is connected to; undefined: this one. */
  readonly from: number | undefined;
  readonly session: string;
  /** Which part of the client's call this is: a call may wait in several slots, and for keys that are not neighbours in its arguments. */
  readonly part: number;
}

/** The slot's admission (admission.ts) as this file sees it. */
export interface BlockedClientsDeps<R> {
  /** Answers a read as soon as that is allowed. */
  readWhenReady(request: SlotRequest<R>): void;
  /** Sends a write on its way into the log. */
  enqueue(request: SlotRequest<R>): void;
  /** The state as it is now. */
  view(): View;
}

/** Sends notifications to the nodes of blocked clients. */
export interface BlockedClientNotifier {
  /** Reports to a client's node that an element has arrived. False: the node can't be reached now. */
  wakeClient(groupId: number, waiter: Waiter): boolean;
  /** Reports to a node (undefined: this one) that its blocked clients were dropped here, and must ask again. */
  wakeAllClients(groupId: number, nodeId: number | undefined): void;
}

export interface BlockedClient<R> extends Waiter {
  readonly id: string;
  readonly order: number;
  readonly argv: Argv;
  readonly target: BlockingTarget;
  /** One line for each key. */
  queues: readonly WaitQueue<BlockedClient<R>>[];
  /**
   * `looking`: its read is under way. `waiting`: the read found nothing for it. In both it is in its lines. `woken`: its node is being
   * notified. `taking`: its command is on its way through the log.
   */
  state: 'looking' | 'waiting' | 'woken' | 'taking';
  /** The line in which elements are set aside for this client. */
  reservedIn: WaitQueue<BlockedClient<R>> | undefined;
  /** An element arrived while the client's read was under way, so its lines must be checked again. */
  needsRecheck: boolean;
  wokenAtMs: number;
  /** For a woken client: false if its node could not be reached. */
  isNotified: boolean;
}

export class BlockedClients<R> {
  private readonly clients = new Map<string, BlockedClient<R>>();
  /** The lines of waiting clients; every change of a key is reported to them. */
  readonly queues = new WaitQueues<BlockedClient<R>>();
  private readonly woken = new Set<BlockedClient<R>>();
  private timer: Timer | undefined;
  private arrivals = 0;

  constructor(
    private readonly blockingRules: BlockingRules<R>,
    private readonly slot: Pick<ServedSlot<R>, 'env' | 'descriptor' | 'shouldYield' | 'wake' | 'wakeLast'>,
    private readonly admission: BlockedClientsDeps<R>,
    private readonly notifier: BlockedClientNotifier,
  ) {}

  /** Takes a request whose client blocks if there is no element for it. */
  submit(request: SlotRequest<R>): void {
    const id = clientId(request.session, request.blockingPart!);
    const existing = this.clients.get(id);
    if (existing === undefined && this.clients.size >= CLIENTS_MAX)
      return request.done({ kind: 'refused', reason: 'busy' });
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

  /** Wakes clients for which something has arrived. Called between entries. */
  serve(): void {
    if (!this.queues.hasChanged) return;
    const view = this.admission.view();
    const woken: BlockedClient<R>[] = [];
    for (const waitQueue of this.queues.takeChanged()) {
      if (!this.mayWake(woken) || !this.serveQueue(waitQueue, view, woken))
        this.queues.touch(waitQueue.keyName);
    }
    for (const client of woken)
      client.isNotified = this.notifier.wakeClient(this.slot.descriptor.groupId, client);
    if (this.queues.hasChanged) this.slot.wakeLast();
  }

  /** Called when the client has what it wanted, or has given up. */
  leave(session: string, part: number): void {
    const client = this.clients.get(clientId(session, part));
    if (client !== undefined && client.state !== 'taking') this.removeClient(client);
  }

  /** Called when the connection to the node broke, in either direction. */
  onNodeDisconnected(from: number): void {
    const nodeClients = [...this.clients.values()].filter(
      (client) => client.from === from && client.state !== 'taking',
    );
    for (const client of nodeClients) this.removeClient(client);
    if (nodeClients.length > 0) this.notifier.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  /** Drops the clients that wait for a key which the slot no longer owns. Their nodes register them again at the key's new slot. */
  dropMovedClients(ownsKey: (key: Buffer) => boolean): void {
    const moved = [...this.clients.values()].filter(
      ({ state, target }) => state !== 'taking' && !target.keys.every(ownsKey),
    );
    for (const client of moved) this.removeClient(client);
    for (const from of new Set(moved.map((client) => client.from)))
      this.notifier.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  /** Called when this replica leads no more, or is closed. Requests that are under way here have been answered by then. */
  dropAll(): void {
    const nodes = new Set([...this.clients.values()].map(({ from }) => from));
    this.clients.clear();
    this.queues.clear();
    this.woken.clear();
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
      ...{ order: existing?.order ?? ++this.arrivals, argv: argv!, target, queues: [], state: 'looking' },
      ...{ reservedIn: undefined, needsRecheck: false, wokenAtMs: 0, isNotified: false },
    };
    if (existing !== undefined) {
      // The element that it was woken for stays promised to it.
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
    invariant(state === 'looking', 'blocked client changed state before its read completed', { id, state });
    const hasElement = outcome.kind === 'done' && !this.blockingRules.isEmptyReply(outcome.replies[0]!);
    if (outcome.kind !== 'done' || (hasElement && target.isRead)) {
      this.removeClient(client);
      return request.done(outcome);
    }
    const { waitQueue, isFree } = hasElement ? this.findAvailable(client) : NONE_AVAILABLE;
    // The command may be due for another reason than elements, such as an error to report.
    const mustRun = hasElement && waitQueue === undefined;
    if (request.kind === 'write' && (isFree || mustRun)) return this.submitWrite(client, request, waitQueue);
    if (isFree) this.wakeUp(client, waitQueue!);
    else this.keepWaiting(client);
    // A client that sent only a read learns from the reply that it is woken.
    client.isNotified = isFree;
    request.done(isFree ? outcome : { kind: 'done', replies: [this.blockingRules.emptyReply] });
  }

  /** The line of the first key with an element that the client may take (`isFree`), or else of the first with any element. */
  private findAvailable(client: BlockedClient<R>): {
    readonly waitQueue?: WaitQueue<BlockedClient<R>> | undefined;
    readonly isFree: boolean;
  } {
    const view = this.admission.view();
    let firstNonEmpty: WaitQueue<BlockedClient<R>> | undefined;
    for (const waitQueue of client.queues) {
      const available = this.availableCount(client, waitQueue, view);
      if (available === 0) continue;
      // The client that was woken for the element gets it. Otherwise clients that came earlier and are still waiting come first.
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
      // The key is not in memory: assume an element, and let the command find out.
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
    client.state = 'taking';
    const { session, trackingNodeId, body, deadlineMs } = request;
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
      done,
    });
  }

  /** Puts the client back into its lines, because another command took the element first. The same entry may have brought more elements. */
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
  }

  private recheck(queues: readonly WaitQueue<BlockedClient<R>>[]): void {
    const nonEmpty = queues.filter(({ length }) => length > 0);
    for (const { keyName } of nonEmpty) this.queues.touch(keyName);
    if (nonEmpty.length > 0) this.slot.wake();
  }

  /** Wakes clients of a line. False when the turn of the event loop ended before all were woken that could be. */
  private serveQueue(waitQueue: WaitQueue<BlockedClient<R>>, view: View, woken: BlockedClient<R>[]): boolean {
    // Elements set aside for clients whose read is under way.
    let claimed = 0;
    for (let at = 0; at < waitQueue.length; ) {
      const client = waitQueue.at(at);
      const { popCount } = client.target;
      if (this.availableCount(client, waitQueue, view) <= waitQueue.reserved + claimed) {
        if (popCount > 0) return true;
        at++;
      } else if (client.state === 'looking') {
        client.needsRecheck = true;
        claimed += popCount;
        at++;
      } else {
        // Waking removes the client from the line, so `at` then points to the next one.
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

  /** Drops woken clients whose command didn't come in time. A client whose node couldn't be notified gets its former place in line back. */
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

  /** Promises the client an element. What it was promised before is free for others. */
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
    // Other clients may have been passed over for this one.
    if (client.state === 'looking') this.recheck(client.queues);
  }
}

const NONE_AVAILABLE = { waitQueue: undefined, isFree: false } as const;
const NOT_LEADER = { kind: 'refused', reason: 'notLeader' } as const;

function clientId(session: string, part: number): string {
  return `${session}#${part}`;
}
