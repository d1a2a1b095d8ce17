/**
 * MULTI, EXEC and WATCH for one connection. Commands are queued until EXEC. If their keys are all in one slot
 * (a shard with its own Raft group), EXEC runs them as one atomic entry in that slot's log. If they span
 * slots, it runs them as a cross-slot transaction (docs/internals/transactions.md).
 *
 * WATCH fetches a token from each slot, which identifies the current point in the slot's history. EXEC sends
 * the watched keys and their tokens along with the transaction, and the slot rejects it if a key has changed
 * since (slot/requests/watch-check.ts).
 *
 * As in Redis, EXEC aborts if a command was rejected while being queued. EXEC also aborts after a rejected
 * WATCH, because the client may continue even though its keys are not being watched.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isLocal, type Request } from '../../commands/core/command-table.js';
import { redactSecrets } from '../../commands/server/secrets.js';
import { error, OK, type Reply, simple } from '../../resp/reply.js';
import { type MemoryAccount, Reservation, SMALL_BYTES } from '../../runtime/memory/account.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import type { Watched } from '../routing/dist-txn.js';
import { CROSS_SLOT, outcomeToReply } from '../routing/error-replies.js';
import type { Pipeline } from '../routing/pipeline.js';
import { sendToSlots } from '../routing/send-to-slots.js';
import { mayWrite } from './pause.js';

const QUEUED = simple('QUEUED');
const ABORTED = error('EXECABORT Transaction discarded because of previous errors.');
const TOO_LARGE = error('ERR transaction exceeds the maximum size of a log entry');
/** Approximately the size limit of one log entry. The exact limit is checked when the entry is proposed. */
const QUEUED_BYTES_MAX = 67_108_864;
const COMMAND_OVERHEAD_BYTES = 384;
/**
 * Limits on the commands and arguments of a transaction that are passed to the slow log, which truncates them
 * further.
 */
const SLOW_LOG_ITEMS_MAX = 32;
const SLOW_LOG_ARG_BYTES_MAX = 128;

/**
 * Returns whether the command is queued after MULTI. Other commands, such as EXEC and WATCH, run immediately.
 */
export function isQueued({ transactionRole }: CommandSpec): boolean {
  return transactionRole === undefined || transactionRole === 'select';
}

export interface QueuedTransaction {
  readonly requests: readonly Request[];
  /** The table of each request; may be undefined for a command that needs no keys. */
  readonly tables: readonly (TableInfo | undefined)[];
  readonly watched: readonly Watched[];
  /** For each FLUSHALL, the tables that it covers in addition to its own. */
  readonly otherTables: ReadonlyMap<Request, readonly TableInfo[]> | undefined;
}

export class Transaction {
  private requests: Request[] | undefined;
  private tables: (TableInfo | undefined)[] = [];
  private otherTables: Map<Request, readonly TableInfo[]> | undefined;
  /** The table chosen by the last queued SELECT. */
  selected: TableInfo | undefined;
  /** On the cluster port, the group that holds the keys so far. */
  private groupId: number | undefined;
  readonly memory: Reservation;
  private bytes = 0;
  /** Set if a command was rejected after MULTI. */
  private isAborted = false;
  /** Set if a WATCH was rejected. */
  private watchFailed = false;
  watched: Watched[] = [];

  /** `allowsCrossSlot` returns whether the transaction's keys may be in several slots. */
  constructor(
    private readonly allowsCrossSlot: () => boolean,
    account: MemoryAccount,
  ) {
    this.memory = new Reservation(account);
  }

  get isOpen(): boolean {
    return this.requests !== undefined;
  }

  /** Whether this node has work left to do for a queued command after the slots have replied. */
  get pausesPipeline(): boolean {
    return this.requests?.some(({ spec }) => isLocal(spec) || spec.pausesPipeline) === true;
  }

  begin(): Reply {
    if (this.isOpen) return error('ERR MULTI calls can not be nested');
    this.requests = [];
    return OK;
  }

  /** The queued commands; undefined outside MULTI. */
  get queued(): readonly Request[] | undefined {
    return this.requests;
  }

  get writes(): boolean {
    return this.requests?.some(mayWrite) === true;
  }

  /**
   * Returns the arguments that the slow log shows for EXEC. A transaction is timed as a whole, so they list
   * its commands. A transaction with a single command is shown as that command.
   */
  slowLogArgs({ argv }: Request): Args {
    const { requests } = this;
    if (requests === undefined || requests.length === 0) return argv;
    const commands = requests
      .slice(0, SLOW_LOG_ITEMS_MAX)
      .map((one) => redactSecrets(one.spec.name, one.argv));
    return commands.length === 1 ? commands[0]! : [argv[0]!, ...commands.map(joinArgs)];
  }

  /** Queues a SELECT. The following commands use this table, and so does the connection after EXEC. */
  select(request: Request, table: TableInfo): Reply {
    this.selected = table;
    return this.queue(request, undefined, table);
  }

  /** Queues a command that also runs in other tables. */
  queueInTables(request: Request, table: TableInfo, others: readonly TableInfo[]): Reply {
    this.otherTables ??= new Map();
    this.otherTables.set(request, others);
    return this.queue(request, undefined, table);
  }

  /**
   * Queues a command. `target` is the Raft group of its keys if the transaction is limited to one, or the error that
   * excludes it from the transaction.
   */
  queue(request: Request, target: number | Reply | undefined, table: TableInfo | undefined): Reply {
    if (typeof target === 'object') return this.abortWith(target);
    if (target !== undefined && target !== (this.groupId ?? target)) return this.abortWith(CROSS_SLOT);
    for (const arg of request.argv) this.bytes += arg.length;
    if (this.bytes > QUEUED_BYTES_MAX) return this.abortWith(TOO_LARGE);
    const { account, bytes: heldBytes } = this.memory;
    const neededBytes = this.bytes + this.tables.length * COMMAND_OVERHEAD_BYTES;
    if (neededBytes > SMALL_BYTES) {
      if (!account.hasRoom(neededBytes - heldBytes)) return this.abortWith(error(account.reject()));
      this.memory.resize(neededBytes);
    }
    this.groupId ??= target;
    invariant(this.requests !== undefined, 'a command was queued outside a transaction', {
      name: request.spec.name,
    });
    this.requests.push(request);
    this.tables.push(table);
    return QUEUED;
  }

  /**
   * Records a rejected command, so that EXEC aborts if the command came after MULTI or was a WATCH. `spec` is
   * undefined for an unknown command.
   */
  noteRejection(spec: CommandSpec | undefined): void {
    if (this.isOpen) this.isAborted = true;
    else if (spec?.transactionRole === 'watch') this.watchFailed = true;
  }

  /** Implements WATCH by fetching a token from each slot that holds some of the keys. */
  async watchKeys({ spec, argv, keys }: Request, table: TableInfo, queue: Pipeline): Promise<Reply> {
    if (this.isOpen) return error('ERR WATCH inside MULTI is not allowed');
    const results = await sendToSlots(queue, table, 'read', (latest) =>
      [...Map.groupBy(keys, (key) => groupIdOfKey(latest, key))].map(([groupId, slotKeys]) => ({
        groupId,
        argv: [argv[0]!, ...slotKeys],
      })),
    );
    let rejection: Reply | undefined;
    for (const { groupId, argv: sentArgs, outcome } of results) {
      const reply = outcomeToReply(outcome);
      if (reply.kind !== 'bulk') rejection ??= reply;
      else this.watched.push({ groupId, token: reply.bytes.toString('latin1'), keys: sentArgs.slice(1) });
    }
    if (rejection !== undefined) this.noteRejection(spec);
    return rejection ?? OK;
  }

  unwatch(): Reply {
    this.watched = [];
    this.watchFailed = false;
    return OK;
  }

  /** Ends the transaction for EXEC, and returns either the commands to run or an error reply. */
  takeForExec(): QueuedTransaction | Reply {
    const { requests, tables, groupId, isAborted, watchFailed, watched, otherTables } = this;
    // As in Redis, keys stay watched after this error and after the corresponding error of DISCARD.
    if (requests === undefined) return error('ERR EXEC without MULTI');
    this.end();
    const isCrossSlot = watched.some((item) => item.groupId !== (groupId ?? watched[0]!.groupId));
    if (isCrossSlot && !this.allowsCrossSlot()) return CROSS_SLOT;
    return isAborted || watchFailed ? ABORTED : { requests, tables, watched, otherTables };
  }

  discard(): Reply {
    if (!this.isOpen) return error('ERR DISCARD without MULTI');
    this.end();
    return OK;
  }

  end(): void {
    this.requests = undefined;
    this.tables = [];
    this.otherTables = undefined;
    this.selected = undefined;
    this.groupId = undefined;
    this.bytes = 0;
    this.memory.release();
    this.isAborted = false;
    this.unwatch();
  }

  private abortWith(errorReply: Reply): Reply {
    this.isAborted = true;
    return errorReply;
  }
}

function joinArgs(argv: Args): Buffer {
  const args = argv
    .slice(0, SLOW_LOG_ITEMS_MAX)
    .map((arg) => arg.toString('latin1', 0, SLOW_LOG_ARG_BYTES_MAX));
  return Buffer.from(args.join(' '), 'latin1');
}
