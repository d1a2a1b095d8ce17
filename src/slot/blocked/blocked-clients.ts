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
 *   come again within `WOKEN_MS`.
 * - A client that is dropped is reported to its node, which asks again, here or at the next leader. A node whose connection broke can't
 *   be notified, and learns it from the break.
 */

import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import type { Argv, WaitingRules, Wanted } from '../model/state-machine.js';
import { PageFault, type View } from '../model/txn.js';
import type { Outcome, SlotRequest } from '../requests/request.js';
import type { ServedSlot } from '../requests/served-slot.js';
import { type Line, Lines } from './wait-queue.js';

/** Most waiting clients; further ones are refused. */
const CLIENTS_MAX = 100_000;
const WOKEN_MS = 1000;
/** At least this many clients are woken in a turn of the event loop, even if it is used up: on a busy node it always is. */
const WOKEN_PER_TURN_MIN = 32;

/** A client that is to be woken. */
export interface Waiter {
  /** The node that it is connected to; undefined: this one. */
  readonly from: number | undefined;
  readonly session: string;
  /** Which part of the client's call this is: a call may wait in several slots, and for keys that are not neighbours in its arguments. */
  readonly part: number;
}

/** The slot's admission (admission.ts) as this file sees it. */
export interface BlockedHost<R> {
  /** Answers a read as soon as that is allowed. */
  readSoon(request: SlotRequest<R>): void;
  /** Sends a write on its way into the log. */
  enter(request: SlotRequest<R>): void;
  /** The state as it is now. */
  view(): View;
}

/** Sends notifications to the nodes of blocked clients. */
export interface BlockedChannels {
  /** Reports to a client's node that an element has arrived. False: the node can't be reached now. */
  wakeClient(groupId: number, waiter: Waiter): boolean;
  /** Reports to a node (undefined: this one) that its blocked clients were dropped here, and must ask again. */
  wakeAllClients(groupId: number, nodeId: number | undefined): void;
}

export interface Client<R> extends Waiter {
  readonly id: string;
  readonly order: number;
  readonly argv: Argv;
  readonly wanted: Wanted;
  /** One line for each key. */
  lines: readonly Line<Client<R>>[];
  /**
   * `looking`: its read is under way. `waiting`: the read found nothing for it. In both it is in its lines. `woken`: its node is being
   * notified. `taking`: its command is on its way through the log.
   */
  state: 'looking' | 'waiting' | 'woken' | 'taking';
  /** The line in which elements are set aside for this client. */
  promisedBy: Line<Client<R>> | undefined;
  /** An element arrived while the client's read was under way, so its lines must be checked again. */
  isMissing: boolean;
  wokenAtMs: number;
  /** For a woken client: false if its node could not be reached. */
  isNotified: boolean;
}

export class BlockedClients<R> {
  private readonly clients = new Map<string, Client<R>>();
  /** The lines of waiting clients; every change of a key is reported to them. */
  readonly lines = new Lines<Client<R>>();
  private readonly woken = new Set<Client<R>>();
  private timer: Timer | undefined;
  private arrivals = 0;

  constructor(
    private readonly rules: WaitingRules<R>,
    private readonly slot: Pick<ServedSlot<R>, 'env' | 'descriptor' | 'isTurnSpent' | 'wake' | 'wakeLast'>,
    private readonly admission: BlockedHost<R>,
    private readonly channels: BlockedChannels,
  ) {}

  /** Takes a request whose client blocks if there is no element for it. */
  take(request: SlotRequest<R>): void {
    const id = idOf(request.session, request.waits!);
    const known = this.clients.get(id);
    if (known === undefined && this.clients.size >= CLIENTS_MAX)
      return request.done({ kind: 'refused', why: 'busy' });
    const client = this.enter(id, request, known);
    const { session, reader, group, deadlineMs } = request;
    const done = (outcome: Outcome<R>): void => this.looked(client, request, outcome);
    this.admission.readSoon({ session, reader, kind: 'read', here: false, group, deadlineMs, done });
  }

  /** Wakes clients for which something has arrived. Called between entries. */
  serve(): void {
    if (!this.lines.hasChanged) return;
    const view = this.admission.view();
    const woken: Client<R>[] = [];
    for (const line of this.lines.takeChanged()) {
      if (!this.mayWake(woken) || !this.serveLine(line, view, woken)) this.lines.touch(line.keyName);
    }
    for (const client of woken)
      client.isNotified = this.channels.wakeClient(this.slot.descriptor.groupId, client);
    if (this.lines.hasChanged) this.slot.wakeLast();
  }

  /** Called when the client has what it wanted, or has given up. */
  leave(session: string, part: number): void {
    const client = this.clients.get(idOf(session, part));
    if (client !== undefined && client.state !== 'taking') this.forget(client);
  }

  /** Called when the connection to the node broke, in either direction. */
  nodeGone(from: number): void {
    const theirs = [...this.clients.values()].filter((one) => one.from === from && one.state !== 'taking');
    for (const client of theirs) this.forget(client);
    if (theirs.length > 0) this.channels.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  /** Drops the clients that wait for a key which the slot no longer owns. Their nodes register them again at the key's new slot. */
  keepOnly(isOwn: (key: Buffer) => boolean): void {
    const moved = [...this.clients.values()].filter(
      ({ state, wanted }) => state !== 'taking' && !wanted.keys.every(isOwn),
    );
    for (const client of moved) this.forget(client);
    for (const from of new Set(moved.map((client) => client.from)))
      this.channels.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  /** Called when this replica leads no more, or is closed. Requests that are under way here have been answered by then. */
  end(): void {
    const nodes = new Set([...this.clients.values()].map(({ from }) => from));
    this.clients.clear();
    this.lines.clear();
    this.woken.clear();
    this.timer?.cancel();
    this.timer = undefined;
    for (const from of nodes) this.channels.wakeAllClients(this.slot.descriptor.groupId, from);
  }

  private enter(id: string, request: SlotRequest<R>, known: Client<R> | undefined): Client<R> {
    const { group } = request;
    invariant(group.kind !== 'step', 'a step waits for nothing to come');
    const [argv] = group.commands;
    const wanted = this.rules.wanted(argv!);
    const client: Client<R> = {
      ...{ id, session: request.session, part: request.waits!, from: request.from },
      ...{ order: known?.order ?? ++this.arrivals, argv: argv!, wanted, lines: [], state: 'looking' },
      ...{ promisedBy: undefined, isMissing: false, wokenAtMs: 0, isNotified: false },
    };
    if (known !== undefined) {
      // The element that it was woken for stays promised to it.
      if (known.wanted.queue === wanted.queue && known.wanted.takes === wanted.takes) {
        client.promisedBy = known.promisedBy;
        known.promisedBy = undefined;
      }
      this.forget(known);
    }
    this.clients.set(id, client);
    this.stepIn(client);
    return client;
  }

  private looked(client: Client<R>, request: SlotRequest<R>, outcome: Outcome<R>): void {
    if (this.clients.get(client.id) !== client)
      return request.done(outcome.kind === 'done' ? NOT_LEADER : outcome);
    const { wanted, id, state } = client;
    invariant(state === 'looking', 'a client has moved on before its read ended', { id, state });
    const isThere = outcome.kind === 'done' && !this.rules.isNothing(outcome.replies[0]!);
    if (outcome.kind !== 'done' || (isThere && wanted.isRead)) {
      this.forget(client);
      return request.done(outcome);
    }
    const { line, isFree } = isThere ? this.supplyOf(client) : NO_SUPPLY;
    // The command may be due for another reason than elements, such as an error to report.
    const isDue = isThere && line === undefined;
    if (request.kind === 'write' && (isFree || isDue)) return this.run(client, request, line);
    if (isFree) this.wakeUp(client, line!);
    else this.stay(client);
    // A client that sent only a read learns from the reply that it is woken.
    client.isNotified = isFree;
    request.done(isFree ? outcome : { kind: 'done', replies: [this.rules.nothing] });
  }

  /** The line of the first key with an element that the client may take (`isFree`), or else of the first with any element. */
  private supplyOf(client: Client<R>): {
    readonly line?: Line<Client<R>> | undefined;
    readonly isFree: boolean;
  } {
    const view = this.admission.view();
    let taken: Line<Client<R>> | undefined;
    for (const line of client.lines) {
      const stock = this.stockOf(client, line, view);
      if (stock === 0) continue;
      // The client that was woken for the element gets it. Otherwise clients that came earlier and are still waiting come first.
      const isFree = client.promisedBy === line || stock > line.promised + line.placeOf(client);
      if (isFree) return { line, isFree };
      taken ??= line;
    }
    return { line: taken, isFree: false };
  }

  private stockOf({ argv }: Client<R>, { key }: Line<Client<R>>, view: View): number {
    try {
      return this.rules.stock(view, argv, key);
    } catch (thrown) {
      // The key is not in memory: assume an element, and let the command find out.
      if (thrown instanceof PageFault) return 1;
      throw thrown;
    }
  }

  private run(client: Client<R>, request: SlotRequest<R>, line: Line<Client<R>> | undefined): void {
    this.stepOut(client);
    this.promise(client, line);
    client.state = 'taking';
    const { session, reader, group, deadlineMs } = request;
    const done = (outcome: Outcome<R>): void => {
      const isNothing = outcome.kind === 'done' && this.rules.isNothing(outcome.replies[0]!);
      if (this.clients.get(client.id) === client) {
        if (isNothing) this.stayAfterAll(client);
        else this.forget(client);
      }
      request.done(outcome);
    };
    this.admission.enter({ session, reader, kind: 'write', here: false, group, deadlineMs, done });
  }

  /** Puts the client back into its lines, because another command took the element first. The same entry may have brought more elements. */
  private stayAfterAll(client: Client<R>): void {
    this.stepIn(client);
    client.isMissing = true;
    this.stay(client);
  }

  private stay(client: Client<R>): void {
    client.state = 'waiting';
    this.promise(client, undefined);
    if (client.isMissing) this.lookAgainAt(client.lines);
    client.isMissing = false;
  }

  private lookAgainAt(lines: readonly Line<Client<R>>[]): void {
    const waited = lines.filter(({ length }) => length > 0);
    for (const { keyName } of waited) this.lines.touch(keyName);
    if (waited.length > 0) this.slot.wake();
  }

  /** Wakes clients of a line. False when the turn of the event loop ended before all were woken that could be. */
  private serveLine(line: Line<Client<R>>, view: View, woken: Client<R>[]): boolean {
    // Elements set aside for clients whose read is under way.
    let claimed = 0;
    for (let at = 0; at < line.length; ) {
      const client = line.at(at);
      const { takes } = client.wanted;
      if (this.stockOf(client, line, view) <= line.promised + claimed) {
        if (takes > 0) return true;
        at++;
      } else if (client.state === 'looking') {
        client.isMissing = true;
        claimed += takes;
        at++;
      } else {
        // Waking removes the client from the line, so `at` then points to the next one.
        this.wakeUp(client, line);
        woken.push(client);
        if (!this.mayWake(woken)) return false;
      }
    }
    return true;
  }

  private mayWake(woken: readonly Client<R>[]): boolean {
    return woken.length < WOKEN_PER_TURN_MIN || !this.slot.isTurnSpent();
  }

  private wakeUp(client: Client<R>, line: Line<Client<R>>): void {
    this.stepOut(client);
    this.promise(client, line);
    client.state = 'woken';
    client.wokenAtMs = this.slot.env.monotonicMs();
    this.woken.add(client);
    this.timer ??= this.slot.env.after(WOKEN_MS, () => this.expire());
  }

  /** Drops woken clients whose command didn't come in time. A client whose node couldn't be notified gets its former place in line back. */
  private expire(): void {
    this.timer = undefined;
    const nowMs = this.slot.env.monotonicMs();
    for (const client of this.woken) {
      const leftMs = client.wokenAtMs + WOKEN_MS - nowMs;
      if (leftMs > 0) {
        this.timer = this.slot.env.after(leftMs, () => this.expire());
        return;
      }
      const { id, state } = client;
      invariant(state === 'woken', 'a client times out that is not woken', { id, state });
      this.woken.delete(client);
      if (client.isNotified) this.forget(client);
      else this.stayAfterAll(client);
    }
  }

  private forget(client: Client<R>): void {
    this.stepOut(client);
    this.promise(client, undefined);
    this.woken.delete(client);
    if (this.clients.get(client.id) === client) this.clients.delete(client.id);
    for (const line of client.lines) this.lines.dropIfIdle(line);
  }

  /** Promises the client an element. What it was promised before is free for others. */
  private promise(client: Client<R>, line: Line<Client<R>> | undefined): void {
    const before = client.promisedBy;
    const { takes } = client.wanted;
    client.promisedBy = line;
    if (before === line) return;
    if (line !== undefined) line.promised += takes;
    if (before === undefined) return;
    before.promised -= takes;
    this.lookAgainAt([before]);
  }

  private stepIn(client: Client<R>): void {
    const { keys, queue } = client.wanted;
    client.lines = this.lines.of(keys, queue);
    for (const line of client.lines) line.add(client);
  }

  private stepOut(client: Client<R>): void {
    for (const line of client.lines) line.remove(client);
    // Other clients may have been passed over for this one.
    if (client.state === 'looking') this.lookAgainAt(client.lines);
  }
}

const NO_SUPPLY = { line: undefined, isFree: false } as const;
const NOT_LEADER = { kind: 'refused', why: 'notLeader' } as const;

function idOf(session: string, part: number): string {
  return `${session}#${part}`;
}
