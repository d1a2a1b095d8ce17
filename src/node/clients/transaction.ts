/**
 * MULTI and what follows it on one connection, until EXEC runs all of it: as one atomic entry of its slot's log, or as a unit over several
 * slots (docs/units.md).
 *
 * As in Redis, a command that is refused while being queued makes EXEC abort. Watched keys are sent with the transaction
 * (slot/requests/watch-check.ts). EXEC also aborts after a refused WATCH, since a client may go on although its keys are not guarded.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandRow, LocalRow } from '../../commands/core/command-spec.js';
import { isLocal, isWrite, type Request } from '../../commands/core/command-table.js';
import { withoutSecrets } from '../../commands/server/secrets.js';
import { array, error, NULL_ARRAY, OK, type Reply, simple } from '../../resp/reply.js';
import type { CommandGroup } from '../../slot/model/request-body.js';
import { groupOfKey, meantByGroup } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { grouped } from '../../util/group-by.js';
import type { Watched } from '../routing/dist-txn.js';
import { CROSS_SLOT, replyTo } from '../routing/error-replies.js';
import type { RouteOutcome } from '../routing/route.js';
import { type ScriptUserOf, sendUnit, type UnitCommand, type UnitHost } from '../routing/send-dist-txn.js';
import { askSlots } from '../routing/send-to-slots.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { mayWrite } from './pause.js';

const QUEUED = simple('QUEUED');
const ABORTED = error('EXECABORT Transaction discarded because of previous errors.');
const TOO_LARGE = error('ERR the transaction is larger than what one log entry holds');
/** Roughly the limit of one log entry. The exact limit is checked when the entry is proposed. */
const QUEUED_BYTES_MAX = 67_108_864;
/** Limits on the commands and words of a transaction that are handed to the slow log, which cuts them further. */
const SHOWN_MAX = 32;
const SHOWN_BYTES_MAX = 128;

/** Whether the command is queued after MULTI. The others, such as EXEC and WATCH, run at once. */
export function isQueued({ inTransaction }: CommandRow): boolean {
  return inTransaction === undefined || inTransaction === 'turns';
}

export interface Queued {
  readonly requests: readonly Request[];
  /** The table of each request; may be undefined for a command that needs no keys. */
  readonly tables: readonly (TableInfo | undefined)[];
  /** The groups that have the transaction's keys, and SEVERAL if one command may need more than one slot. */
  readonly groupIds: ReadonlySet<number | typeof SEVERAL>;
  readonly watched: readonly Watched[];
}

/** Stands in for a group id when a command's keys may lie in several slots. */
export const SEVERAL = 'several';

export class Transaction {
  private requests: Request[] | undefined;
  private tables: (TableInfo | undefined)[] = [];
  /** The table chosen by the last queued SELECT. */
  selected: TableInfo | undefined;
  groupIds = new Set<number | typeof SEVERAL>();
  private bytes = 0;
  private layoutAtMulti = 0;
  /** A command was refused after MULTI. */
  private isSpoiled = false;
  /** A WATCH was refused. */
  private isUnguarded = false;
  watched: Watched[] = [];

  /** `maySpread`: whether the transaction's keys may lie in several slots. `layout`: the topology's, which changes when keys may have moved. */
  constructor(
    private readonly maySpread: () => boolean,
    private readonly layout: () => number,
  ) {}

  get isOpen(): boolean {
    return this.requests !== undefined;
  }

  /** EXEC will need more than one slot, or may be sent to one that its keys have left since they were queued. */
  get mayBeUnit(): boolean {
    return isSpread(this) || this.layout() !== this.layoutAtMulti;
  }

  /** Whether a queued command is one that the node answers itself. */
  get endsHere(): boolean {
    return this.requests?.some(({ row }) => isLocal(row)) === true;
  }

  begin(): Reply {
    if (this.isOpen) return error('ERR MULTI calls can not be nested');
    this.requests = [];
    this.layoutAtMulti = this.layout();
    return OK;
  }

  /** Number of queued commands; undefined outside MULTI. */
  get queued(): number | undefined {
    return this.requests?.length;
  }

  get writes(): boolean {
    return this.requests?.some(mayWrite) === true;
  }

  /**
   * The arguments that the slow log shows for EXEC: its commands, since a transaction is timed as a whole. A transaction of a single
   * command is shown as that command.
   */
  shown({ argv }: Request): Args {
    const { requests } = this;
    if (requests === undefined || requests.length === 0) return argv;
    const lines = requests.slice(0, SHOWN_MAX).map((one) => withoutSecrets(one.row.name, one.argv));
    return lines.length === 1 ? lines[0]! : [argv[0]!, ...lines.map(lineOf)];
  }

  /** Queues a SELECT. The following commands use this table, and so does the connection after EXEC. */
  select(request: Request, table: TableInfo): Reply {
    this.selected = table;
    return this.queue(request, undefined, table);
  }

  /** Queues a command. `place`: the group of its keys, undefined if it has none, or the error that keeps it out of the transaction. */
  queue(
    request: Request,
    place: number | typeof SEVERAL | Reply | undefined,
    table: TableInfo | undefined,
  ): Reply {
    if (typeof place === 'object') return this.spoil(place);
    const isElsewhere = place !== undefined && this.groupIds.size > 0 && !this.groupIds.has(place);
    if (isElsewhere && !this.maySpread()) return this.spoil(CROSS_SLOT);
    for (const word of request.argv) this.bytes += word.length;
    if (this.bytes > QUEUED_BYTES_MAX) return this.spoil(TOO_LARGE);
    if (place !== undefined) this.groupIds.add(place);
    invariant(this.requests !== undefined, 'a command was queued outside a transaction', {
      name: request.row.name,
    });
    this.requests.push(request);
    this.tables.push(table);
    return QUEUED;
  }

  /** Notes a refused command, so that EXEC aborts if it came after MULTI or was a WATCH. `row` is undefined for an unknown command. */
  refused(row: CommandRow | undefined): void {
    if (this.isOpen) this.isSpoiled = true;
    else if (row?.inTransaction === 'guards') this.isUnguarded = true;
  }

  /** WATCH: gets a token from each slot that has some of the keys. */
  async watchKeys({ row, argv, keys }: Request, table: TableInfo, queue: SessionQueue): Promise<Reply> {
    if (this.isOpen) return error('ERR WATCH inside MULTI is not allowed');
    const answers = await askSlots(queue, table, 'read', (now) =>
      [...grouped(keys, (key) => groupOfKey(now, key))].map(([groupId, own]) => ({
        groupId,
        argv: [argv[0]!, ...own],
      })),
    );
    let refusal: Reply | undefined;
    for (const { groupId, argv: asked, outcome } of answers) {
      const reply = replyTo(outcome);
      if (reply.kind !== 'bulk') refusal ??= reply;
      else this.watched.push({ groupId, token: reply.bytes.toString('latin1'), keys: asked.slice(1) });
    }
    if (refusal !== undefined) this.refused(row);
    return refusal ?? OK;
  }

  unwatch(): Reply {
    this.watched = [];
    this.isUnguarded = false;
    return OK;
  }

  /** Ends the transaction for EXEC, and returns what to run or the error to answer. */
  take(): Queued | Reply {
    const { requests, tables, groupIds, isSpoiled, isUnguarded, watched } = this;
    // As in Redis, the watched keys stay watched after this error, and after that of DISCARD.
    if (requests === undefined) return error('ERR EXEC without MULTI');
    this.end();
    if (isSpread({ groupIds, watched }) && !this.maySpread()) return CROSS_SLOT;
    return isSpoiled || isUnguarded ? ABORTED : { requests, tables, groupIds, watched };
  }

  discard(): Reply {
    if (!this.isOpen) return error('ERR DISCARD without MULTI');
    this.end();
    return OK;
  }

  end(): void {
    this.requests = undefined;
    this.tables = [];
    this.selected = undefined;
    this.groupIds = new Set();
    this.bytes = 0;
    this.isSpoiled = false;
    this.unwatch();
  }

  private spoil(why: Reply): Reply {
    this.isSpoiled = true;
    return why;
  }
}

function lineOf(argv: Args): Buffer {
  const words = argv.slice(0, SHOWN_MAX).map((word) => word.toString('latin1', 0, SHOWN_BYTES_MAX));
  return Buffer.from(words.join(' '), 'latin1');
}

function isSpread({ groupIds, watched }: Pick<Queued, 'groupIds' | 'watched'>): boolean {
  return groupIds.has(SEVERAL) || new Set([...groupIds, ...watched.map(({ groupId }) => groupId)]).size > 1;
}

/** Runs all commands on keys atomically, then the local ones. The replies are in the order of the commands. */
export async function runQueued(
  host: UnitHost,
  queued: Queued,
  queue: SessionQueue,
  runLocal: (row: LocalRow, argv: Args) => Reply | Promise<Reply>,
  scriptUser: ScriptUserOf,
): Promise<Reply> {
  const { requests, tables, watched } = queued;
  const onKeys = requests.flatMap((request, i): UnitCommand[] => {
    const table = tables[i];
    return isLocal(request.row) || table === undefined ? [] : [{ request, table }];
  });
  let replies: readonly Reply[] = [];
  if (onKeys.length + watched.length > 0) {
    const outcome = isSpread(queued)
      ? await sendUnit(host, queue, onKeys, scriptUser, watched)
      : await routeQueued(host, queued, onKeys, queue, scriptUser);
    if (outcome.kind === 'refused' && outcome.why === 'touched') return NULL_ARRAY;
    if (outcome.kind !== 'done') return replyTo(outcome);
    replies = outcome.replies;
    // One error stands for the whole transaction.
    if (replies.length < onKeys.length) return replies[0]!;
  }
  const next = replies.values();
  const all: Reply[] = [];
  for (const { row, argv } of requests) {
    all.push(isLocal(row) ? await runLocal(row, argv) : next.next().value!);
  }
  return array(all);
}

/** Sends the transaction to its one slot. If a split or merge has changed that slot, it runs as a unit. */
function routeQueued(
  host: UnitHost,
  { groupIds, watched }: Queued,
  onKeys: readonly UnitCommand[],
  queue: SessionQueue,
  scriptUser: ScriptUserOf,
): Promise<RouteOutcome> {
  const [groupId] = [...groupIds, ...watched.map((one) => one.groupId)] as number[];
  const users = onKeys.map(({ request }) => scriptUser(request.row));
  // Watched keys are checked in the log's order, so a transaction with WATCH is a write even if it only reads.
  const kind = watched.length > 0 || onKeys.some(({ request }) => isWrite(request.row)) ? 'write' : 'read';
  const group: CommandGroup = {
    kind: 'atomic',
    commands: onKeys.map(({ request }) => request.argv),
    ...(users.some((user) => user !== undefined) && { users }),
    ...(watched.length > 0 && { watched }),
  };
  const [asked] = onKeys;
  // Use the table as it was when the first command was queued: with a newer layout, a FLUSHDB or DBSIZE could miss the keys that a split took.
  const meant = asked && meantByGroup(asked.table, groupId!);
  const asUnit = (): Promise<RouteOutcome> => sendUnit(host, queue.pastHold, onKeys, scriptUser, watched);
  return new Promise((done) => queue.execute(groupId!, { kind, here: false, group, meant, asUnit, done }));
}
