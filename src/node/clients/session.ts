/**
 * One client connection's state, and the path of each of its requests: through the active gates (request-checks.ts) to its slots.
 *
 * On the plain port any node takes any key. On the cluster port a key led elsewhere is answered MOVED, keys must share
 * one hash slot, and commands without keys cover the slots led here: what Redis Cluster clients expect.
 */
import { type Args, CommandError, type CommandRow, type LocalRow } from '../../commands/core/command-spec.js';
import { gate, isWrite, type Request } from '../../commands/core/command-table.js';
import { runLocal } from '../../commands/server/local.js';
import type { NodeView, Session, TableView } from '../../commands/server/session.js';
import type { Connection, RequestHandler } from '../../resp/connection.js';
import type { Protocol } from '../../resp/encoder.js';
import type { Answer } from '../../resp/handler.js';
import type { Reply } from '../../resp/reply.js';
import { isLoopback } from '../../rpc/security/credentials.js';
import { LOADING, NOT_AUTHENTICATED, replyTo } from '../routing/error-replies.js';
import type { ScriptUserOf } from '../routing/send-dist-txn.js';
import { SessionQueue } from '../routing/session-queue.js';
import { countAcks } from '../routing/wait-command.js';
import { clientLine } from '../stats/client-info.js';
import type { TopologyView } from '../topology/topology-view.js';
import { denialOfAll, scriptUserOf } from './auth/acl-check.js';
import { BlockedClient } from './blocked/blocked-client.js';
import { CurrentTable } from './client-context.js';
import { Listener } from './pubsub-client.js';
import { TableCopy } from './rdb-sync.js';
import { clusterTableView } from './redis-cluster/cluster-view.js';
import { ReplyMode } from './reply-mode.js';
import { activeGates, firstOf, type GateSet, gatesOf, withoutFirst } from './request-checks.js';
import type { Port, SessionHost } from './session-deps.js';
import { SlotRequests } from './slot-requests.js';
import { runQueued, Transaction } from './transaction.js';

export type { Port, SessionHost };

export class ClientSession implements Session, RequestHandler {
  name = '';
  libName = '';
  libVersion = '';
  readsHere = false;
  readonly current: CurrentTable;
  readonly replies = new ReplyMode();
  readonly transaction: Transaction;
  readonly blocked = new BlockedClient(this);
  readonly copy = new TableCopy(this);
  private ownQueue: SessionQueue | undefined;
  private slotRequests: SlotRequests | undefined;
  readonly channels: Listener;
  readonly connectedAtMs: number;
  isGone = false;
  /** The active gates; undefined: they must be recomputed. */
  private gates: GateSet | undefined;
  private topology: TopologyView | undefined;
  lastCommand = 'NULL';
  lastRequestAtMs: number;

  constructor(
    readonly host: SessionHost,
    readonly connection: Connection,
    readonly port: Port,
  ) {
    this.connectedAtMs = host.view.clients.env.latelyMs();
    this.transaction = new Transaction(
      () => this.slots.maySpread,
      () => host.topology().layout,
    );
    this.lastRequestAtMs = this.connectedAtMs;
    const permissionChanged = (): void => {
      connection.authenticated = this.authenticated;
    };
    this.current = new CurrentTable(host, permissionChanged);
    this.channels = new Listener(host, connection, () => this.queue, this.current.isByRange);
    permissionChanged();
    host.view.clients.add(this);
  }

  // --- the road of a request -------------------------------------------------------------------------------

  execute(argv: Args, asked: Answer): 'go' | 'hold' {
    const request = gate(argv);
    const isPlain = this.replies.mode === 'on' && request.row?.setsReplies !== true;
    let answer = isPlain ? asked : this.replies.through(request.row, asked);
    if (request.kind === 'refused') return this.refuse(request.row, request.reply, answer);
    const { row } = request;
    this.lastCommand = row.name;
    this.lastRequestAtMs = this.host.view.clients.env.latelyMs();
    let isCounted = false;
    for (let left = this.activeGateSet & gatesOf(row); left !== 0; left = withoutFirst(left)) {
      const { kind, pass } = firstOf(left);
      if (kind === 'does' && !isCounted) {
        answer = this.counted(request, answer);
        isCounted = true;
      }
      const verdict = pass(this, request, answer);
      if (verdict === undefined) continue;
      if (verdict === 'go' || verdict === 'hold') return verdict;
      if (kind === 'refuses' && verdict.kind === 'error') return this.refuse(row, verdict, answer);
      if (kind === 'fails') {
        this.transaction.refused(row);
        answer = this.counted(request, answer);
      }
      return this.answerNow(answer, verdict);
    }
    const table = this.current.info;
    const reply = table && this.slots.readNow(table, request);
    if (reply !== undefined) {
      if (!isCounted) this.host.view.commandStats.answered(row, reply, argv, this, this.lastRequestAtMs);
      return this.answerNow(answer, reply);
    }
    const taken = this.runOnSlots(request, isCounted ? answer : this.counted(request, answer), true);
    return row.holdsNext ? 'hold' : taken;
  }

  /** The active gates, recomputed after a new topology or a call of `gatesChanged`. */
  get activeGateSet(): GateSet {
    const topology = this.host.topology();
    if (this.gates === undefined || topology !== this.topology) {
      this.topology = topology;
      this.gates = activeGates(this);
    }
    return this.gates;
  }

  gatesChanged(): void {
    this.gates = undefined;
  }

  /** Wraps `answer`, so that the command counts as a call in the statistics. The slow log shows EXEC with the commands that it runs. */
  counted(request: Request, answer: Answer): Answer {
    const { transaction, lastRequestAtMs } = this;
    const shown = request.row.inTransaction === 'runs' ? transaction.shown(request) : request.argv;
    return this.host.view.commandStats.called(request.row, answer, shown, this, lastRequestAtMs);
  }

  /** Rejects a command; unauthenticated clients get only NOAUTH. A rejected SELECT deselects the table, and an open transaction is notified. */
  refuse(row: CommandRow | undefined, reply: Reply, answer: Answer): 'go' {
    if (row?.inTransaction === 'turns') this.current.leave();
    const mayAsk = this.authenticated || row?.flags.includes('no_auth') === true;
    const told = mayAsk ? reply : NOT_AUTHENTICATED;
    this.transaction.refused(row);
    this.host.view.commandStats.rejected(row, told);
    return this.answerNow(answer, told);
  }

  private answerNow(answer: Answer, reply: Reply): 'go' {
    answer(reply);
    return 'go';
  }

  /** Runs a command that the node answers itself. It may change the active gates, also when it completes asynchronously. */
  runHere(row: LocalRow, argv: Args, answer: Answer): 'go' | 'hold' {
    // The next request need not wait for PUBLISH or EXEC, which keep their own order, unless EXEC has local commands or may run as a unit.
    const { endsHere, mayBeUnit } = this.transaction;
    const mayGoOn = isWrite(row) || (row.inTransaction === 'runs' && !endsHere && !mayBeUnit);
    const reply = runLocal(row, this, argv);
    this.gatesChanged();
    if (!(reply instanceof Promise)) return this.answerNow(answer, reply);
    void reply.then((later) => {
      this.gatesChanged();
      answer(later);
    });
    return mayGoOn ? 'go' : 'hold';
  }

  runOnSlots(request: Request, answer: Answer, isTried = false): 'go' | 'hold' {
    const table = this.current.info;
    if (table === undefined) return this.answerNow(answer, this.current.absence);
    if (request.row.scripts !== undefined) return this.slots.runScript(table, request, answer);
    if (request.row.way !== 'databases') return this.slots.run(table, request, answer, isTried);
    this.slots.runInTables(table, this.current.neighbours, request, answer);
    return 'go';
  }

  async runTransaction(): Promise<Reply> {
    const taken = this.transaction.take();
    const isRefused = 'kind' in taken;
    const ended = this.host.view.commandStats.calledTogether(isRefused ? [] : taken.requests, this);
    if (isRefused) return taken;
    const denied = this.host.topology().users && denialOfAll(this.host, this, taken.requests);
    if (denied !== undefined) return denied;
    const runHere = (row: LocalRow, argv: Args) => runLocal(row, this, argv);
    return ended(await runQueued(this.host, taken, this.queue, runHere, this.scriptUser));
  }

  /** The queue of the session's requests to slots, created on first use. */
  get queue(): SessionQueue {
    const { host, connection } = this;
    this.ownQueue ??= new SessionQueue(host.router, `${host.incarnation}:${connection.id}`);
    return this.ownQueue;
  }

  get slots(): SlotRequests {
    this.slotRequests ??= new SlotRequests(this.host, this.queue, this);
    return this.slotRequests;
  }

  readonly inputEnded = (): void => this.blocked.inputEnded();

  closed(): void {
    this.channels.leave();
    // Requests under way end by themselves; their answers are dropped by the connection.
    this.isGone = true;
    this.host.view.clients.remove(this);
    this.blocked.gone();
  }

  readonly scriptUser: ScriptUserOf = (row) => scriptUserOf(this.host, this.current, row);

  // --- what local commands see -----------------------------------------------------------------------------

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
    return this.host.view;
  }

  get table(): TableView {
    if (this.host.isLoading) throw new CommandError(LOADING.text);
    return clusterTableView(this.host, this.current.info, (slot, row, argv) => {
      const table = this.current.info;
      if (table === undefined) return Promise.resolve(this.current.absence);
      return new Promise((resolve) => {
        this.slots.route(table, slot, row, argv, (outcome) => resolve(replyTo(outcome)));
      });
    });
  }

  get authenticated(): boolean {
    return this.current.isOpen;
  }

  quit(): void {
    this.connection.closeAfterReplies();
  }

  reset(): void {
    this.name = '';
    this.readsHere = false;
    this.channels.leave();
    this.transaction.end();
    this.connection.protocol = 2;
    this.current.reset();
  }

  get isAsync(): boolean {
    return this.current.info?.mode === 'async';
  }

  async replicasWith(needed: number, timeoutMs: number): Promise<number> {
    await new Promise<void>((resolve) => this.queue.whenAnswered(resolve));
    const { writes } = this.queue;
    if (writes.size === 0) return (this.current.info?.replicas ?? 1) - 1;
    return countAcks(this.host.router, writes, { needed, timeoutMs, isGone: () => this.isGone });
  }

  describe(asking: Args): string {
    return clientLine(this, this.host.view.clients.env.latelyMs(), asking);
  }
}
