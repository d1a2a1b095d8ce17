/**
 * Pre-dispatch checks: the checks and special cases that a client request passes through, in this order,
 * before it is routed to its slots (shards). They correspond to the checks in Redis' `processCommand`, and
 * are run by node/clients/session.ts. A local command is one that this node handles without any slot, such as
 * PING or CLIENT.
 *
 * A check lets the request continue, replies to it, or takes it over and replies later. Each check applies
 * only to some commands, and is active for a connection only while it is needed. An ordinary GET therefore
 * runs no check, and unused features cost nothing. A request that passes all checks goes to
 * node/clients/slot-requests.ts. docs/internals/architecture.md lists the checks in a table.
 *
 * Invariant: a connection's active checks are recomputed after every event that may activate one (a new
 * topology, a local command, or a pause). It is harmless for a check to stay active longer than needed,
 * because it then lets requests continue.
 */

import { RESTORING } from '../../bulk-load/state-machine.js';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec, LocalCommand } from '../../commands/core/command-spec.js';
import {
  isLocal,
  isRead,
  type Request,
  resolveCommand,
  validateRequest,
} from '../../commands/core/command-table.js';
import { checkFeatureLevel } from '../../commands/core/feature-levels.js';
import type { Connection } from '../../resp/connection.js';
import type { ReplyCallback } from '../../resp/handler.js';
import type { Reply } from '../../resp/reply.js';
import { invariant } from '../../util/assert.js';
import { LOADING, NOT_AUTHENTICATED, STARTING } from '../routing/error-replies.js';
import type { Pipeline } from '../routing/pipeline.js';
import { checkPermission } from './auth/acl-check.js';
import type { BlockedClient } from './blocked/blocked-client.js';
import type { ClientContext } from './client-context.js';
import { databaseArgIndex, resolveCrossDatabase } from './cross-database.js';
import { runLargeRead } from './large-reads.js';
import type { PubSubClient } from './pubsub-client.js';
import type { Port, SessionDeps } from './session-deps.js';
import type { SlotRequests } from './slot-requests.js';
import { isQueued, type Transaction } from './transaction.js';

/** The part of a client session that the checks use. */
export interface CheckedClient {
  readonly deps: SessionDeps;
  readonly connection: Connection;
  readonly port: Port;
  readonly context: ClientContext;
  readonly transaction: Transaction;
  readonly pubsub: PubSubClient;
  readonly blocked: BlockedClient;
  readonly queue: Pipeline;
  readonly slots: SlotRequests;
  readonly authenticated: boolean;
  readonly isClosed: boolean;
  readonly allowFollowerRead: boolean;
  describe(currentArgs: Args): string;
  /** Runs a command, starting with the first check. */
  execute(argv: Args, respond: ReplyCallback): 'resume' | 'hold';
  runLocalCommand(spec: LocalCommand, argv: Args, respond: ReplyCallback): 'resume' | 'hold';
  reject(spec: CommandSpec, reply: Reply, respond: ReplyCallback): 'resume';
  runOnSlots(request: Request, respond: ReplyCallback): void;
  /** Wraps `respond` so that the command is counted as a call in the statistics. */
  withCallStats(request: Request, respond: ReplyCallback): ReplyCallback;
}

/**
 * The result of a check:
 * - undefined: the request continues to the next check.
 * - A reply: the request ends with this reply.
 * - `resume`: the check has taken over the request, and the client's next request may start.
 * - `hold`: the check has taken over the request, and the client's next request waits for its reply.
 */
export type CheckResult = Reply | 'resume' | 'hold' | undefined;

interface RequestCheck {
  readonly name: string;
  /**
   * `while` and `effect` describe when the check is active and what it does, for the table in
   * docs/internals/architecture.md.
   */
  readonly while: string;
  readonly effect: string;
  /**
   * How the statistics count the result. With `rejects`, an error counts as a rejected call, and with
   * `fails`, as a failed call. With `executes`, the check runs the command itself.
   */
  readonly kind: 'rejects' | 'fails' | 'executes';
  isActive(client: CheckedClient): boolean;
  appliesTo(spec: CommandSpec): boolean;
  run(client: CheckedClient, request: Request, respond: ReplyCallback): CheckResult;
}

const always = (): boolean => true;

export const REQUEST_CHECKS: readonly RequestCheck[] = [
  {
    name: 'password',
    while: 'the connection has not authenticated for its table',
    effect: '`NOAUTH`',
    kind: 'rejects',
    isActive: ({ authenticated }) => !authenticated,
    appliesTo: ({ flags }) => !flags.includes('no_auth'),
    run: ({ authenticated }) => (authenticated ? undefined : NOT_AUTHENTICATED),
  },
  {
    name: 'tracking',
    while: 'client-side caching is on (`CLIENT TRACKING`)',
    effect: 'records the keys and continues',
    kind: 'rejects',
    isActive: ({ pubsub }) => pubsub.tracking.state !== undefined,
    appliesTo: ({ keepsCachingFlag }) => !keepsCachingFlag,
    run: ({ pubsub, transaction }, request) => void pubsub.tracking.trackKeys(request, transaction.queued),
  },
  {
    name: 'subscribed',
    while: 'the client has Pub/Sub subscriptions',
    effect: "`ERR Can't execute`, in RESP2",
    kind: 'rejects',
    isActive: ({ pubsub }) => pubsub.isSubscribed,
    appliesTo: ({ allowedWhileSubscribed }) => !allowedWhileSubscribed,
    run: ({ pubsub }, request) => pubsub.rejectIfSubscribed(request),
  },
  {
    name: 'acl',
    while: 'ACL users exist (`ACL SETUSER`)',
    effect: '`NOPERM`',
    kind: 'rejects',
    isActive: ({ deps }) => deps.topology().users !== undefined,
    appliesTo: always,
    run: (client, request) => checkPermission(client.deps, client, request),
  },
  {
    name: 'loading',
    while: 'the node is loading its data',
    effect: '`LOADING`',
    kind: 'rejects',
    isActive: ({ deps }) => deps.isLoading === true,
    // Redis sets the `loading` flag on WATCH, but in Talus WATCH needs slots, like every command that is not
    // local.
    appliesTo: (spec) => !(isLocal(spec) && spec.flags.includes('loading')),
    run: ({ deps }) => (deps.isLoading ? LOADING : undefined),
  },
  {
    name: 'pause',
    while: 'clients are paused (`CLIENT PAUSE`)',
    effect: 'waits for the pause to end',
    kind: 'rejects',
    isActive: ({ deps }) => deps.view.clients.pause.isOn,
    appliesTo: always,
    run: waitForPause,
  },
  {
    name: 'options',
    while: 'always, for commands that validate their options',
    effect: "the command's own error; in a transaction, `EXEC` returns it",
    kind: 'fails',
    isActive: always,
    appliesTo: ({ validate }) => validate !== undefined,
    run: checkOptions,
  },
  {
    name: 'featureLevel',
    while: 'some nodes run an older release',
    effect: '`ERR ... needs all nodes to be upgraded`',
    kind: 'fails',
    isActive: ({ deps }) => deps.topology().featureLevel < FEATURE_LEVEL,
    appliesTo: (spec) => !isLocal(spec),
    run: ({ deps }, { spec, argv }) => {
      const { featureLevel, isUnknown } = deps.topology();
      const rejection = checkFeatureLevel(spec, argv, featureLevel);
      return rejection !== undefined && isUnknown ? STARTING : rejection;
    },
  },
  {
    name: 'database',
    while: 'always, for commands that name another database',
    effect: 'runs across both databases; `ERR` or `NOPERM` if the other one is not accessible',
    kind: 'rejects',
    isActive: always,
    appliesTo: ({ otherDatabase, transactionRole }) =>
      otherDatabase !== undefined || transactionRole === 'select',
    run: resolveDatabase,
  },
  {
    name: 'transaction',
    while: 'a transaction is open (`MULTI`)',
    effect: '`QUEUED`; `CROSSSLOT` on the cluster port',
    kind: 'rejects',
    isActive: ({ transaction }) => transaction.isOpen,
    appliesTo: isQueued,
    run: (client, request) => (client.transaction.isOpen ? addToTransaction(client, request) : undefined),
  },
  {
    name: 'watch',
    while: 'always, for `WATCH`',
    effect: 'registers the keys with their slots',
    kind: 'executes',
    isActive: always,
    appliesTo: ({ transactionRole }) => transactionRole === 'watch',
    run: watch,
  },
  {
    name: 'local',
    while: 'always, for local commands',
    effect: 'runs the command on this node',
    kind: 'executes',
    isActive: always,
    appliesTo: isLocal,
    run: (client, { spec, argv }, respond) => client.runLocalCommand(spec as LocalCommand, argv, respond),
  },
  {
    name: 'blocking',
    while: 'always, for blocking commands (`BLPOP`)',
    effect: 'blocks the client (see below)',
    kind: 'executes',
    isActive: always,
    appliesTo: ({ blocking }) => blocking !== undefined,
    run: ({ blocked }, request, respond) => (blocked.start(request, respond) ? 'hold' : undefined),
  },
  {
    name: 'largeRead',
    while: 'always, for reads whose replies may be large',
    effect: 'shares the reply of an identical read',
    kind: 'executes',
    isActive: always,
    appliesTo: (spec) => isRead(spec) && !spec.flags.includes('fast'),
    run: runLargeRead,
  },
];

/** A bit mask in which bit i represents `REQUEST_CHECKS[i]`. */
export type CheckSet = number;
invariant(REQUEST_CHECKS.length <= 31, 'too many request checks for the bit mask', {
  checks: REQUEST_CHECKS.length,
});

/** Returns the checks that are currently active for the connection. */
export function computeActiveChecks(client: CheckedClient): CheckSet {
  return selectChecks((check) => check.isActive(client));
}

const checksByCommand = new Map<CommandSpec, CheckSet>();

/** Returns the checks that apply to the command. */
export function checksForCommand(spec: CommandSpec): CheckSet {
  let checks = checksByCommand.get(spec);
  if (checks === undefined) {
    checks = selectChecks((check) => check.appliesTo(spec));
    checksByCommand.set(spec, checks);
  }
  return checks;
}

function selectChecks(isSelected: (check: RequestCheck) => boolean): CheckSet {
  return REQUEST_CHECKS.reduce((set, check, at) => (isSelected(check) ? set | (1 << at) : set), 0);
}

export function firstCheck(checks: CheckSet): RequestCheck {
  return REQUEST_CHECKS[31 - Math.clz32(checks & -checks)]!;
}

export function withoutFirstCheck(checks: CheckSet): CheckSet {
  return checks & (checks - 1);
}

/** As in Redis, invalid options do not abort a transaction. The command is queued without a table, so it is not routed. */
function checkOptions({ transaction }: CheckedClient, request: Request, respond: ReplyCallback): CheckResult {
  const rejection = validateRequest(request);
  if (rejection === undefined || !transaction.isOpen || request.spec.transactionRole !== undefined)
    return rejection;
  respond(transaction.queue(request, undefined, undefined));
  return 'resume';
}

/**
 * Delays a request during CLIENT PAUSE. During a write pause, a script that is called by digest or name is
 * first tried in its read-only form. If the script writes, that attempt fails without effect and the request
 * is delayed.
 */
function waitForPause(client: CheckedClient, request: Request, respond: ReplyCallback): CheckResult {
  const { deps, transaction } = client;
  const { pause } = deps.view.clients;
  if (!pause.isOn) return undefined;
  const retry = (): unknown => client.isClosed || client.execute(request.argv, respond);
  const resolved = resolveScript(client, request);
  const scriptSpec = transaction.isOpen ? undefined : resolved.spec.scripts;
  const readOnlyName =
    scriptSpec?.kind === 'call' && scriptSpec.identifiedBy !== 'text'
      ? scriptSpec.readOnlyCommand
      : undefined;
  if (readOnlyName === undefined)
    return pause.delayIfPaused(resolved, transaction, retry) ? 'hold' : undefined;
  const readOnlyRequest = resolveCommand([Buffer.from(readOnlyName), ...request.argv.slice(1)]) as Request;
  if (pause.delayIfPaused(readOnlyRequest, transaction, retry)) return 'hold';
  client.runOnSlots(readOnlyRequest, (reply) => {
    if (reply.kind === 'error') pause.runAfterPause(retry);
    else respond(reply);
  });
  return 'hold';
}

/**
 * Resolves the database that a command names. This may require creating the database or checking its
 * password.
 */
function resolveDatabase(client: CheckedClient, request: Request, respond: ReplyCallback): CheckResult {
  const at = databaseArgIndex(request, client.transaction.isOpen);
  if (at === undefined) return undefined;
  const found = client.context.resolveTable(request.argv[at]!.toString());
  if (!(found instanceof Promise)) return runWithDatabase(client, request, found, respond);
  void found.then((table) => {
    const result = runWithDatabase(client, request, table, respond);
    if (typeof result !== 'object') return;
    if (result.kind === 'error') client.reject(request.spec, result, respond);
    else respond(result);
  });
  return 'hold';
}

/**
 * Continues a command that names another database, once `found` holds that database's table or the error from
 * looking it up. A SELECT after MULTI is queued. A command that turns out to name its own database is
 * rewritten and starts over. Any other command spans two tables, so it is queued in the open transaction or
 * runs as a cross-slot transaction.
 */
function runWithDatabase(
  client: CheckedClient,
  request: Request,
  found: TableInfo | Reply,
  respond: ReplyCallback,
): CheckResult {
  const { transaction, context, port } = client;
  if (!('kind' in found) && found.restoreId !== undefined) return RESTORING;
  const ownTable = effectiveTable(client);
  if (request.spec.transactionRole === 'select' && !('kind' in found))
    return transaction.select(request, found);
  const resolved = resolveCrossDatabase(request, ownTable ?? context.noTableError, found, port);
  if (ownTable === undefined || 'kind' in resolved) return resolved as Reply;
  if ('sameDatabase' in resolved) return client.execute(resolved.sameDatabase, respond);
  // The default user's rules apply to its databases, even if the command comes from the owner of another table.
  const denied = 'kind' in found ? undefined : checkPermission(client.deps, client, request, found);
  if (denied !== undefined) return denied;
  if (transaction.isOpen) return transaction.queue(resolved.crossDatabase, undefined, ownTable);
  client.slots.run(ownTable, resolved.crossDatabase, client.withCallStats(request, respond));
  return 'resume';
}

/**
 * Returns the table that the next command applies to, taking into account a SELECT queued in the transaction.
 */
function effectiveTable({ transaction, context }: CheckedClient): TableInfo | undefined {
  return transaction.selected ?? context.currentTable;
}

/** Queues a command in the transaction. The statistics count it only when it runs. */
function addToTransaction(client: CheckedClient, request: Request): Reply {
  const { transaction, context } = client;
  const resolved = resolveScript(client, request);
  const table = effectiveTable(client);
  if (isLocal(resolved.spec)) return transaction.queue(resolved, undefined, table);
  if (table !== undefined && resolved.spec.routing === 'databases' && client.slots.allowsCrossSlot) {
    const others = context.flushAllTablesFrom(table).filter(({ tableId }) => tableId !== table.tableId);
    if (others.length > 0) return transaction.queueInTables(resolved, table, others);
  }
  const target = table === undefined ? context.noTableError : client.slots.transactionTarget(table, resolved);
  return transaction.queue(resolved, target, table);
}

function resolveScript(client: CheckedClient, request: Request): Request {
  const table = effectiveTable(client);
  const isScript = request.spec.scripts !== undefined;
  return isScript && table !== undefined ? client.deps.scripts.rewriteCall(request, table) : request;
}

/**
 * Runs WATCH and holds the next request until it completes, because that request may be a read that the
 * transaction depends on.
 */
function watch(
  { context, transaction, queue }: CheckedClient,
  request: Request,
  respond: ReplyCallback,
): CheckResult {
  const table = context.currentTable;
  if (table === undefined) {
    transaction.noteRejection(request.spec);
    return context.noTableError;
  }
  void transaction.watchKeys(request, table, queue).then(respond);
  return 'hold';
}
