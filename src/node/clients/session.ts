/**
 * A client session: the state of one client connection, and the entry point for its requests. Each request
 * passes the active pre-dispatch checks (node/clients/request-checks.ts) and is then routed to its slots. A
 * slot is a shard of a table (a Redis database), replicated by its own Raft group.
 *
 * A node has two client ports. On the standalone port, it looks like a single Redis server and accepts any
 * key. The cluster port behaves as Redis Cluster clients expect: all keys of a command must share one hash
 * slot, a key that another node leads gets a MOVED redirect, and commands without keys cover the slots that
 * this node leads.
 */

import { RESTORING } from '../../bulk-load/state-machine.js';
import {
  type Args,
  CommandError,
  type CommandSpec,
  type LocalCommand,
} from '../../commands/core/command-spec.js';
import { isRead, isWrite, type Request, resolveCommand } from '../../commands/core/command-table.js';
import { isRepeatableQuery, type SearchCommandName } from '../../commands/search/search-commands.js';
import { runLocal } from '../../commands/server/local.js';
import type {
  KillResult,
  NodeView,
  SentinelView,
  Session,
  TableLimitView,
  TableView,
} from '../../commands/server/session.js';
import type { Connection, RequestHandler } from '../../resp/connection.js';
import type { Protocol } from '../../resp/encoder.js';
import type { ReplyCallback } from '../../resp/handler.js';
import { OK, type Reply } from '../../resp/reply.js';
import type { Repeat } from '../../resp/reply-admission.js';
import type { Timing } from '../../resp/reply-batcher.js';
import { isLoopback } from '../../rpc/security/credentials.js';
import type { TableSearch } from '../../search/service.js';
import { valueOrPromise } from '../../util/value-or-promise.js';
import { tableLimitView } from '../limits/table-limit-view.js';
import { LOADING, NOT_AUTHENTICATED } from '../routing/error-replies.js';
import { Pipeline } from '../routing/pipeline.js';
import { SessionQueue } from '../routing/session-queue.js';
import type { ScriptUserOf } from '../routing/unit.js';
import { waitForAcks } from '../routing/wait-command.js';
import { openSearchTable } from '../search/search-table.js';
import { formatClientInfo } from '../stats/client-info.js';
import type { TopologyView } from '../topology/topology-view.js';
import { checkTransactionPermissions, findScriptUser } from './auth/acl-check.js';
import { BlockedClient } from './blocked/blocked-client.js';
import { ClientContext } from './client-context.js';
import { execTransaction } from './exec.js';
import { PubSubClient } from './pubsub-client.js';
import { RdbSync } from './rdb-sync.js';
import { clusterTableView } from './redis-cluster/cluster-view.js';
import { ReplyMode } from './reply-mode.js';
import {
  type CheckSet,
  checksForCommand,
  computeActiveChecks,
  firstCheck,
  withoutFirstCheck,
} from './request-checks.js';
import type { Port, SessionDeps } from './session-deps.js';
import { SlotRequests } from './slot-requests.js';
import { Transaction } from './transaction.js';

export type { Port, SessionDeps };

export class ClientSession implements Session, RequestHandler {
  name = '';
  libName = '';
  libVersion = '';
  allowFollowerRead: boolean;
  noTouch = false;
  readonly context: ClientContext;
  readonly replies = new ReplyMode();
  readonly transaction: Transaction;
  readonly blocked = new BlockedClient(this);
  readonly sync = new RdbSync(this);
  private lazyQueue: Pipeline | undefined;
  private slotRequests: SlotRequests | undefined;
  readonly pubsub: PubSubClient;
  readonly connectedAtMs: number;
  isClosed = false;
  /** The active checks, or undefined if they must be recomputed. */
  private cachedChecks: CheckSet | undefined;
  private topology: TopologyView | undefined;
  lastCommand = 'NULL';
  lastRequestAtMs: number;

  constructor(
    readonly deps: SessionDeps,
    readonly connection: Connection,
    readonly port: Port,
    readonly isReplicaPort = false,
  ) {
    this.allowFollowerRead = isReplicaPort;
    this.connectedAtMs = deps.view.clients.env.cachedMonotonicMs();
    this.transaction = new Transaction(() => this.slots.allowsCrossSlot, connection.memory.transactions);
    this.lastRequestAtMs = this.connectedAtMs;
    const onPermissionsChanged = (): void => {
      connection.authenticated = this.authenticated;
    };
    this.context = new ClientContext(deps, onPermissionsChanged);
    this.pubsub = new PubSubClient(deps, connection, () => this.queue, this.context);
    onPermissionsChanged();
    deps.view.clients.add(this);
    connection.findRepeat = (argv, hasFailed) => this.findRepeat(argv, hasFailed);
  }

  // --- Request path ----------------------------------------------------------------------------------------

  expect(argv: Args): Timing {
    const table = this.context.currentTable;
    if (table === undefined || this.deps.isLoading || !this.authenticated || this.transaction.isOpen)
      return undefined;
    const request = resolveCommand(argv);
    if (request.kind === 'rejected') return undefined;
    return isWrite(request.spec) ? 'first' : this.slots.expect(table, request);
  }

  execute(argv: Args, respondToClient: ReplyCallback): 'resume' | 'hold' {
    const request = resolveCommand(argv);
    const isReplyModeOn = this.replies.mode === 'on' && request.spec?.setsReplyMode !== true;
    let respond = isReplyModeOn ? respondToClient : this.replies.wrap(request.spec, respondToClient);
    if (request.kind === 'rejected') return this.reject(request.spec, request.reply, respond);
    const { spec } = request;
    this.deps.view.clients.env.jobs.onClientWork();
    this.lastCommand = spec.name;
    this.lastRequestAtMs = this.deps.view.clients.env.cachedMonotonicMs();
    let isCounted = false;
    for (
      let remaining = this.activeChecks & checksForCommand(spec);
      remaining !== 0;
      remaining = withoutFirstCheck(remaining)
    ) {
      const { kind, run } = firstCheck(remaining);
      if (kind === 'executes' && !isCounted) {
        respond = this.withCallStats(request, respond);
        isCounted = true;
      }
      const result = run(this, request, respond);
      if (result === undefined) continue;
      if (result === 'resume' || result === 'hold') return result;
      if (kind === 'rejects' && result.kind === 'error') return this.reject(spec, result, respond);
      if (kind === 'fails') {
        this.transaction.noteRejection(spec);
        respond = this.withCallStats(request, respond);
      }
      return this.respondNow(respond, result);
    }
    const table = this.context.currentTable;
    const reply = table && this.slots.readNow(table, request);
    if (reply !== undefined) {
      if (!isCounted)
        this.deps.view.commandStats.recordSyncCall(spec, reply, argv, this, this.lastRequestAtMs);
      return this.respondNow(respond, reply);
    }
    this.runOnSlots(request, isCounted ? respond : this.withCallStats(request, respond), true);
    return spec.pausesPipeline ? 'hold' : 'resume';
  }

  /** A tracked read is not repeated, because an invalidation may have ended the tracking of its keys. */
  private findRepeat(argv: Args, hasFailed: boolean): Repeat | undefined {
    const request = resolveCommand(argv);
    if (request.kind === 'rejected' || this.transaction.isOpen) return undefined;
    const { spec } = request;
    if ('local' in spec && isRepeatableQuery(spec, argv, hasFailed))
      return (respond) => void this.runLocalCommand(spec, argv, respond);
    if (!isRead(spec) || spec.flags.includes('blocking') || this.pubsub.tracking.state !== undefined)
      return undefined;
    return (respond) => this.runOnSlots(request, respond);
  }

  /** The active checks. They are recomputed after a topology change or a call to `invalidateChecks`. */
  get activeChecks(): CheckSet {
    const topology = this.deps.topology();
    if (this.cachedChecks === undefined || topology !== this.topology) {
      this.topology = topology;
      this.cachedChecks = computeActiveChecks(this);
    }
    return this.cachedChecks;
  }

  invalidateChecks(): void {
    this.cachedChecks = undefined;
  }

  /**
   * Wraps `respond` so that the command is counted as a call in the statistics. For EXEC, the slow log shows
   * the commands of the transaction.
   */
  withCallStats(request: Request, respond: ReplyCallback): ReplyCallback {
    const { transaction, lastRequestAtMs } = this;
    const slowLogArgs =
      request.spec.transactionRole === 'exec' ? transaction.slowLogArgs(request) : request.argv;
    return this.deps.view.commandStats.startCall(request.spec, respond, slowLogArgs, this, lastRequestAtMs);
  }

  /**
   * Rejects a command. Unauthenticated clients only ever get NOAUTH. A rejected SELECT deselects the table,
   * and an open transaction is marked as aborted.
   */
  reject(spec: CommandSpec | undefined, reply: Reply, respond: ReplyCallback): 'resume' {
    if (spec?.transactionRole === 'select') this.context.deselect();
    const isAllowed = this.authenticated || spec?.flags.includes('no_auth') === true;
    const errorReply = isAllowed ? reply : NOT_AUTHENTICATED;
    this.transaction.noteRejection(spec);
    this.deps.view.commandStats.recordRejection(spec, errorReply);
    return this.respondNow(respond, errorReply);
  }

  private respondNow(respond: ReplyCallback, reply: Reply): 'resume' {
    respond(reply);
    return 'resume';
  }

  /**
   * Runs a local command, which this node handles without a slot. The command may change the active checks,
   * even if it completes asynchronously.
   */
  runLocalCommand(spec: LocalCommand, argv: Args, respond: ReplyCallback): 'resume' | 'hold' {
    // PUBLISH and EXEC preserve the request order themselves, so the next request need not wait for them. The
    // exception is an EXEC that pauses the pipeline.
    const mayStartNext =
      isWrite(spec) || (spec.transactionRole === 'exec' && !this.transaction.pausesPipeline);
    const reply =
      spec.ordering?.(argv, this) === undefined && !spec.changesSending
        ? runLocal(spec, this, argv)
        : this.runAfterPendingRequests(spec, argv);
    this.invalidateChecks();
    if (!(reply instanceof Promise)) return this.respondNow(respond, reply);
    void reply.then((asyncReply) => {
      this.invalidateChecks();
      respond(asyncReply);
    });
    return mayStartNext ? 'resume' : 'hold';
  }

  private runAfterPendingRequests(spec: LocalCommand, argv: Args): Reply | Promise<Reply> {
    const run = (): Reply | Promise<Reply> => runLocal(spec, this, argv);
    const pending = this.lazyQueue && valueOrPromise<void>((done) => this.queue.afterPendingRequests(done));
    // A closed connection has been cleaned up, and must not be registered for tracking afterward.
    return pending instanceof Promise
      ? pending.then(() => (this.isClosed && spec.group === 'connection' ? OK : run()))
      : run();
  }

  runOnSlots(request: Request, respond: ReplyCallback, triedReadNow = false): void {
    const table = this.context.currentTable;
    if (table === undefined) return respond(this.context.noTableError);
    if (request.spec.scripts !== undefined) return this.slots.runScript(table, request, respond);
    if (request.spec.routing !== 'databases') return this.slots.run(table, request, respond, triedReadNow);
    const tables = this.context.flushAllTables;
    if (tables.some(({ restoreId }) => restoreId !== undefined)) return respond(RESTORING);
    this.slots.runKeyless(tables, request, respond, table);
  }

  async runTransaction(): Promise<Reply> {
    const queued = this.transaction.takeForExec();
    const isRejected = 'kind' in queued;
    const recordReply = this.deps.view.commandStats.startTransaction(isRejected ? [] : queued.requests, this);
    if (isRejected) return queued;
    const denied = this.deps.topology().users && checkTransactionPermissions(this.deps, this, queued);
    if (denied !== undefined) return denied;
    const reply = await execTransaction(this, queued);
    this.pubsub.tracking.afterTransaction(queued.requests);
    return recordReply(reply);
  }

  /** The queue of the session's requests to slots, created on first use. */
  get queue(): Pipeline {
    const { deps, connection } = this;
    this.lazyQueue ??= new Pipeline(
      new SessionQueue(deps.router, `${deps.incarnation}:${connection.id}`, this),
      this,
    );
    return this.lazyQueue;
  }

  get slots(): SlotRequests {
    this.slotRequests ??= new SlotRequests(this.deps, this.queue, this);
    return this.slotRequests;
  }

  get isConfined(): boolean {
    return this.port !== 'plain';
  }

  get hasTableList(): boolean {
    return this.context.hasTableList;
  }

  readonly inputEnded = (): void => this.blocked.inputEnded();

  get isInTransaction(): boolean {
    return this.transaction.isOpen || this.transaction.watched.length > 0;
  }

  get isSubscriber(): boolean {
    return this.pubsub.isSubscribed;
  }

  closed(): void {
    this.pubsub.close();
    // Requests in flight run to completion, and the connection drops their replies.
    this.isClosed = true;
    this.deps.view.clients.remove(this);
    this.blocked.onDisconnect();
    this.transaction.memory.release();
  }

  readonly scriptUser: ScriptUserOf = (spec, table) => findScriptUser(this.deps, this.context, spec, table);

  // --- The `Session` interface, used by local commands -----------------------------------------------------

  get id(): number {
    return this.connection.id;
  }

  get protocol(): Protocol {
    return this.connection.protocol;
  }

  set protocol(protocol: Protocol) {
    this.connection.protocol = protocol;
  }

  get fromLoopback(): boolean {
    return isLoopback(this.connection.remoteAddress.replace(/:\d+$/, ''));
  }

  get node(): NodeView {
    return this.deps.view;
  }

  get table(): TableView {
    if (this.deps.isLoading) throw new CommandError(LOADING.text);
    return clusterTableView(this.deps, this.context.currentTable, (slot, spec, argv) => {
      const table = this.context.currentTable;
      if (table === undefined) return Promise.resolve(this.context.noTableError);
      return new Promise((resolve) => this.slots.runOnSlot(table, slot, spec, argv, resolve));
    });
  }

  get tableLimit(): TableLimitView {
    return tableLimitView(this.deps.sizeLimits, this.context.currentTable);
  }

  async search(name: SearchCommandName, args: Args): Promise<Reply> {
    const { currentTable, noTableError } = this.context;
    if (currentTable === undefined) return noTableError;
    return (await this.openSearch(currentTable.tableId)).execute(name, args);
  }

  async openSearch(tableId: number): Promise<TableSearch> {
    const { deps, context } = this;
    if (deps.search === undefined) throw new CommandError(LOADING.text);
    const table = await openSearchTable({
      queue: this.queue,
      tableId,
      user: context.user,
      topology: () => deps.topology(),
      execute: (argv) => this.table.execute(argv),
      mayAccessPrefixes: (command, prefixes, access) => {
        const permissions = deps.users.get(context.user)?.permissions;
        return permissions?.mayAccessPrefixes(resolveCommand(command) as Request, prefixes, access) !== false;
      },
    });
    return deps.search.open(table);
  }

  get sentinel(): SentinelView {
    return this.deps.sentinel;
  }

  get authenticated(): boolean {
    return this.context.isAuthenticated;
  }

  quit(): void {
    this.connection.closeAfterReplies();
  }

  reset(): void {
    this.name = '';
    this.allowFollowerRead = this.isReplicaPort;
    this.noTouch = false;
    this.pubsub.close();
    this.transaction.end();
    this.connection.protocol = 2;
    this.context.reset();
  }

  get isAsync(): boolean {
    return this.context.currentTable?.mode === 'async';
  }

  waitForEarlierCommands(): Promise<void> {
    return new Promise((resolve) => this.queue.afterPendingRequests(resolve));
  }

  async waitForReplicas(
    needed: number,
    timeoutMs: number,
    needsCommit = false,
  ): Promise<{ count: number; isCommitted: boolean }> {
    await this.waitForEarlierCommands();
    const options = { needed, needsCommit, timeoutMs, isClientClosed: () => this.isClosed };
    const { count, isCommitted } = await waitForAcks(this.deps.router, this.queue.writes, options);
    return { count: count ?? (this.context.currentTable?.replicas ?? 1) - 1, isCommitted };
  }

  async killScripts(isFunction: boolean): Promise<KillResult> {
    const tableIds = this.context.flushAllTables.map(({ tableId }) => tableId);
    return this.deps.longScripts?.kill(tableIds, isFunction) ?? 'none';
  }

  get isMonitor(): boolean {
    return this.deps.view.clients.monitors.has(this.connection);
  }

  describe(currentArgs: Args): string {
    return formatClientInfo(this, this.deps.view.clients.env.cachedMonotonicMs(), currentArgs);
  }
}
