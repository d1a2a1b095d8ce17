/**
 * The gates: the checks and special cases that session.ts takes a request through, in this order, before it goes to its slots.
 *
 * A gate lets a request go on, answers it, or takes it over until it is answered. It applies only to some commands, and is active for a
 * connection only while there is a reason: an ordinary GET passes none, and an unused feature costs nothing. A request that has passed
 * all gates goes to its slots (slot-requests.ts). docs/architecture.md shows this list as a table.
 *
 * Invariant: a connection's active gates are recomputed after every event that may add one: a new topology, a command that this node
 * answers itself, a pause. A gate that stays active after its reason has ended lets requests go on.
 */

import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandRow, LocalRow } from '../../commands/core/command-spec.js';
import { gate, isLocal, isRead, type Request, refusal } from '../../commands/core/command-table.js';
import { refusedAtLevel } from '../../commands/core/feature-levels.js';
import type { Connection } from '../../resp/connection.js';
import type { Answer } from '../../resp/handler.js';
import type { Reply } from '../../resp/reply.js';
import { invariant } from '../../util/assert.js';
import { LOADING, NOT_AUTHENTICATED } from '../routing/error-replies.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { denialOf } from './auth/acl-check.js';
import type { BlockedClient } from './blocked/blocked-client.js';
import type { CurrentTable } from './client-context.js';
import { databaseAt, named } from './cross-database.js';
import { runLargeRead } from './large-reads.js';
import type { Listener } from './pubsub-client.js';
import type { Port, SessionHost } from './session-deps.js';
import type { SlotRequests } from './slot-requests.js';
import { isQueued, SEVERAL, type Transaction } from './transaction.js';

/** A connection, as its gates see it. */
export interface Client {
  readonly host: SessionHost;
  readonly connection: Connection;
  readonly port: Port;
  readonly current: CurrentTable;
  readonly transaction: Transaction;
  readonly channels: Listener;
  readonly blocked: BlockedClient;
  readonly queue: SessionQueue;
  readonly slots: SlotRequests;
  readonly authenticated: boolean;
  readonly isGone: boolean;
  readonly readsHere: boolean;
  describe(asking: Args): string;
  /** Runs a command, starting at the first gate. */
  execute(argv: Args, answer: Answer): 'go' | 'hold';
  runHere(row: LocalRow, argv: Args, answer: Answer): 'go' | 'hold';
  refuse(row: CommandRow, reply: Reply, answer: Answer): 'go';
  runOnSlots(request: Request, answer: Answer): 'go' | 'hold';
  /** Wraps `answer`, so that the command counts as a call in the statistics. */
  counted(request: Request, answer: Answer): Answer;
}

/**
 * undefined: the request goes on. A reply: its answer. `go` or `hold`: the gate has taken the request over; with `go` the client's next request
 * may start, with `hold` it waits for this one's answer.
 */
export type Verdict = Reply | 'go' | 'hold' | undefined;

interface Gate {
  readonly name: string;
  /** When the gate is active, and what it answers or does: text for the table in docs/architecture.md. */
  readonly while: string;
  readonly exit: string;
  /** For the statistics. `refuses`: its error counts as a rejection. `fails`: as a failed call. `does`: the gate runs the command. */
  readonly kind: 'refuses' | 'fails' | 'does';
  isActive(client: Client): boolean;
  concerns(row: CommandRow): boolean;
  pass(client: Client, request: Request, answer: Answer): Verdict;
}

const always = (): boolean => true;

export const GATES: readonly Gate[] = [
  {
    name: 'password',
    while: 'the connection has not shown the password of its table',
    exit: '`NOAUTH`',
    kind: 'refuses',
    isActive: ({ authenticated }) => !authenticated,
    concerns: ({ flags }) => !flags.includes('no_auth'),
    pass: ({ authenticated }) => (authenticated ? undefined : NOT_AUTHENTICATED),
  },
  {
    name: 'tracking',
    while: 'the client keeps copies of what it reads (`CLIENT TRACKING`)',
    exit: 'none: the keys are noted',
    kind: 'refuses',
    isActive: ({ channels }) => channels.tracking.state !== undefined,
    concerns: ({ keepsCaching }) => !keepsCaching,
    pass: ({ channels }, request) => void channels.tracking.noteKeys(request),
  },
  {
    name: 'listening',
    while: 'the client listens to channels',
    exit: "`ERR Can't execute`, in RESP2",
    kind: 'refuses',
    isActive: ({ channels }) => channels.isListening,
    concerns: ({ whileListening }) => !whileListening,
    pass: ({ channels }, request) => channels.refusal(request),
  },
  {
    name: 'rights',
    while: 'users have limited rights (`ACL SETUSER`)',
    exit: '`NOPERM`',
    kind: 'refuses',
    isActive: ({ host }) => host.topology().users !== undefined,
    concerns: always,
    pass: (client, request) => denialOf(client.host, client, request),
  },
  {
    name: 'loading',
    while: 'the node opens its data',
    exit: '`LOADING`',
    kind: 'refuses',
    isActive: ({ host }) => host.isLoading === true,
    // WATCH has the flag in Redis, but here it needs slots, like every command that is not local.
    concerns: (row) => !(isLocal(row) && row.flags.includes('loading')),
    pass: ({ host }) => (host.isLoading ? LOADING : undefined),
  },
  {
    name: 'pause',
    while: 'clients are paused (`CLIENT PAUSE`)',
    exit: 'it waits for the end of the pause',
    kind: 'refuses',
    isActive: ({ host }) => host.view.clients.pause.isOn,
    concerns: always,
    pass: waitForPause,
  },
  {
    name: 'options',
    while: 'always, for commands that have some',
    exit: "the command's own error",
    kind: 'fails',
    isActive: always,
    concerns: ({ validate }) => validate !== undefined,
    pass: (_client, request) => refusal(request),
  },
  {
    name: 'level',
    while: 'some nodes run an older release',
    exit: '`ERR ... needs all nodes to be upgraded`',
    kind: 'fails',
    isActive: ({ host }) => host.topology().featureLevel < FEATURE_LEVEL,
    concerns: (row) => !isLocal(row),
    pass: ({ host }, { row, argv }) => refusedAtLevel(row, argv, host.topology().featureLevel),
  },
  {
    name: 'database',
    while: 'always, for commands that name another database',
    exit: 'it runs over both; `ERR` or `NOPERM` of the other one',
    kind: 'refuses',
    isActive: always,
    concerns: ({ otherDatabase, inTransaction }) => otherDatabase !== undefined || inTransaction === 'turns',
    pass: findDatabase,
  },
  {
    name: 'transaction',
    while: 'a transaction is open (`MULTI`)',
    exit: '`QUEUED`; `CROSSSLOT` on the cluster port',
    kind: 'refuses',
    isActive: ({ transaction }) => transaction.isOpen,
    concerns: isQueued,
    pass: (client, request) => (client.transaction.isOpen ? addToTransaction(client, request) : undefined),
  },
  {
    name: 'watch',
    while: 'always, for `WATCH`',
    exit: 'each slot is asked for its keys',
    kind: 'does',
    isActive: always,
    concerns: ({ inTransaction }) => inTransaction === 'guards',
    pass: watch,
  },
  {
    name: 'here',
    while: 'always, for what a node answers itself',
    exit: 'its answer',
    kind: 'does',
    isActive: always,
    concerns: isLocal,
    pass: (client, { row, argv }, answer) => client.runHere(row as LocalRow, argv, answer),
  },
  {
    name: 'element',
    while: 'always, for commands that wait for an element (`BLPOP`)',
    exit: 'it waits (see below)',
    kind: 'does',
    isActive: always,
    concerns: ({ waits }) => waits !== undefined,
    pass: ({ blocked }, request, answer) => (blocked.begin(request, answer) ? 'hold' : undefined),
  },
  {
    name: 'room',
    while: 'always, for reads whose replies may be large',
    exit: 'it waits while clients leave much unread, or shares the reply of an identical read',
    kind: 'does',
    isActive: always,
    concerns: (row) => isRead(row) && !row.flags.includes('fast'),
    pass: runLargeRead,
  },
];

/** A bit mask: bit i stands for `GATES[i]`. */
export type GateSet = number;
invariant(GATES.length <= 31, 'more gates than a GateSet has bits', { gates: GATES.length });

/** The gates that are active for the connection now. */
export function activeGates(client: Client): GateSet {
  return setOf((one) => one.isActive(client));
}

const concerning = new Map<CommandRow, GateSet>();

/** The gates that apply to the command. */
export function gatesOf(row: CommandRow): GateSet {
  let gates = concerning.get(row);
  if (gates === undefined) {
    gates = setOf((one) => one.concerns(row));
    concerning.set(row, gates);
  }
  return gates;
}

function setOf(isIn: (gate: Gate) => boolean): GateSet {
  return GATES.reduce((set, one, at) => (isIn(one) ? set | (1 << at) : set), 0);
}

export function firstOf(gates: GateSet): Gate {
  return GATES[31 - Math.clz32(gates & -gates)]!;
}

export function withoutFirst(gates: GateSet): GateSet {
  return gates & (gates - 1);
}

/**
 * Holds a request during CLIENT PAUSE. In a write pause, a script called by digest or name is tried in its read-only form: a script that writes
 * then fails without effect, and is held.
 */
function waitForPause(client: Client, request: Request, answer: Answer): Verdict {
  const { host, transaction } = client;
  const { pause } = host.view.clients;
  if (!pause.isOn) return undefined;
  const later = (): unknown => client.isGone || client.execute(request.argv, answer);
  const whole = wholeScript(client, request);
  const use = transaction.isOpen ? undefined : whole.row.scripts;
  const reading = use?.kind === 'call' && use.by !== 'text' ? use.readingName : undefined;
  if (reading === undefined) return pause.holdBack(whole, transaction, later) ? 'hold' : undefined;
  const asked = gate([Buffer.from(reading), ...request.argv.slice(1)]) as Request;
  if (pause.holdBack(asked, transaction, later)) return 'hold';
  client.runOnSlots(asked, (reply) => {
    if (reply.kind === 'error') pause.hold(later);
    else answer(reply);
  });
  return 'hold';
}

/** Resolves the database that a command names. It may first have to be created, or its password checked. */
function findDatabase(client: Client, request: Request, answer: Answer): Verdict {
  const at = databaseAt(request, client.transaction.isOpen);
  if (at === undefined) return undefined;
  const found = client.current.find(request.argv[at]!.toString());
  if (!(found instanceof Promise)) return nameDatabase(client, request, found, answer);
  void found.then((table) => {
    const verdict = nameDatabase(client, request, table, answer);
    if (typeof verdict === 'object') client.refuse(request.row, verdict, answer);
  });
  return 'hold';
}

function nameDatabase(client: Client, request: Request, found: TableInfo | Reply, answer: Answer): Verdict {
  const { transaction, current, port } = client;
  const own = tableNow(client);
  if (request.row.inTransaction === 'turns' && !('kind' in found)) return transaction.select(request, found);
  const meant = named(request, own ?? current.absence, found, port);
  if (own === undefined || 'kind' in meant) return meant as Reply;
  if ('within' in meant) return client.execute(meant.within, answer);
  if (transaction.isOpen) return transaction.queue(meant.across, SEVERAL, own);
  client.slots.runOverSlots(own, meant.across, client.counted(request, answer));
  return 'go';
}

/** The table that the next command applies to, allowing for a SELECT queued in the transaction. */
function tableNow({ transaction, current }: Client): TableInfo | undefined {
  return transaction.selected ?? current.info;
}

/** Queues a command in the transaction. The statistics count it only when it runs. */
function addToTransaction(client: Client, request: Request): Reply {
  const { transaction, current } = client;
  const whole = wholeScript(client, request);
  const table = tableNow(client);
  if (isLocal(whole.row)) return transaction.queue(whole, undefined, table);
  const place = table === undefined ? current.absence : client.slots.placeOf(table, whole);
  return transaction.queue(whole, place, table);
}

function wholeScript(client: Client, request: Request): Request {
  const table = tableNow(client);
  const isScript = request.row.scripts !== undefined;
  return isScript && table !== undefined ? client.host.scripts.complete(request, table) : request;
}

/** Holds the next request until WATCH is answered: it may be a read that the transaction depends on. */
function watch({ current, transaction, queue }: Client, request: Request, answer: Answer): Verdict {
  const table = current.info;
  if (table === undefined) return current.absence;
  void transaction.watchKeys(request, table, queue).then(answer);
  return 'hold';
}
