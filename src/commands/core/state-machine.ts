/**
 * The two functions that a slot is given: how commands read and change its keys.
 *
 * How a run ends, and what the slot does then:
 *   a reply                   effects stand, also of a script that ended in an error
 *   CommandError              the user's mistake: an error reply, `failed`, effects dropped
 *   anything else thrown      ours: `ERR internal error`, `failed`, effects dropped, alike on every replica, so that no
 *                             entry kills its group at every restart
 *   PageFault                 let through: the slot loads what is missing and runs again
 *   InvariantError            let through: the process stops
 * `failed` says only that effects must go; it says nothing of whether the command may be sent again.
 *
 * Commands are checked again here although the gate has seen them: an entry may have been written by another version. A command that
 * this version does not know stops the process.
 */

import { error, integer, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Step } from '../../slot/model/internal-commands.js';
import {
  ForeignKeys,
  PageFault,
  type ReadContext,
  type Txn,
  type View,
  type WriteContext,
} from '../../slot/model/txn.js';
import { InvariantError } from '../../util/assert.js';
import { scriptsAs } from '../acl/script-permissions.js';
import { followEvents } from '../keys/keyspace-events.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import type { Waits } from './blocking-spec.js';
import { type Args, CommandError } from './command-spec.js';
import { catalogue, findRow, gate, isRead, isWrite, type Request, refusal } from './command-table.js';
import { FOREIGN_KEYS, INTERNAL_ERROR, quoted } from './errors.js';
import { applyStep, readStep } from './internal-commands.js';

export interface Outcome {
  readonly reply: Reply;
  /** The run threw: its effects must be dropped. */
  readonly failed: boolean;
}

export interface CommandStateMachine {
  readStep(view: View, step: Step): Reply;
  applyStep(txn: Txn, step: Step): Reply;
  read(view: View, argv: Args, ctx: ReadContext): Reply;
  /** Reads are welcome, too: a MULTI/EXEC group holds both. */
  apply(txn: Txn, argv: Args, ctx: WriteContext): Outcome;
  /** The keys that a command will touch, to be loaded together before it runs; none where it is not understood. */
  keys(argv: Args): readonly Buffer[];
  /** Keys among these that the command doesn't change. */
  keysRead(argv: Args): readonly Buffer[];
  mayOnlyRead(argv: Args): string | undefined;
  readsToo(argv: Args): boolean;
  /** As how many arguments it counts. */
  weight(argv: Args): number;
}

/** May it need more room than it frees? Redis' own list: what it denies where memory is short. */
export function takesRoom(argv: Args): boolean {
  const row = findRow(argv);
  return row?.takesRoom?.(argv) ?? row?.flags.includes('denyoom') ?? true;
}

/** How a slot's leader keeps clients that wait. */
const waiting = {
  wanted(argv: Args) {
    const { row, keys } = gate(argv) as Request;
    const { waits } = row;
    return {
      keys: waits?.keys?.(argv) ?? keys,
      queue: waits?.queue(argv) ?? '',
      takes: waits?.takes(argv) ?? 0,
      isRead: isRead(row),
    };
  },
  stock: (view: View, argv: Args, key: Buffer) =>
    (gate(argv) as Request).row.waits?.stock(view, argv, key) ?? 0,
  nothing: NULL_ARRAY,
  isNothing: ({ kind }: Reply) => kind === 'null',
};

/** `engineFor` is injected, because scripts in turn run commands. It chooses the engine by the feature level of the run. */
export function makeStateMachine(
  engineFor: (ctx: ReadContext) => ScriptEngine,
): CommandStateMachine & { readonly waiting: typeof waiting } {
  const scriptsFor = (ctx: ReadContext): ScriptEngine =>
    ctx.user === undefined ? engineFor(ctx) : scriptsAs(ctx.user, engineFor(ctx), catalogue);
  return {
    read: (view, argv, ctx) => read(view, argv, ctx, scriptsFor(ctx)),
    apply: (txn, argv, ctx) => apply(txn, argv, ctx, scriptsFor(ctx)),
    readStep,
    applyStep,
    keys,
    keysRead,
    mayOnlyRead,
    readsToo: (argv) => findRow(argv)?.group === 'scripting',
    weight,
    waiting,
  };
}

function read(view: View, argv: Args, ctx: ReadContext, scripts: ScriptEngine): Reply {
  const request = gate(argv);
  if (request.kind === 'refused') return request.reply;
  const { row, keys } = request;
  if (!isRead(row) && row.waits === undefined) return error(INTERNAL_ERROR);
  const refused = refusal(request);
  if (refused !== undefined) return refused;
  try {
    if (isRead(row) && row.readAlone !== undefined && ctx.isAlone) return row.readAlone(view, argv, ctx);
    return isRead(row) ? row.read(view, argv, ctx, scripts) : hasReason(view, argv, keys, row.waits!);
  } catch (thrown) {
    return failure(thrown);
  }
}

/** Before it is logged: would a command that waits do anything? */
function hasReason(view: View, argv: Args, keys: readonly Buffer[], waits: Waits): Reply {
  const isThere = (key: Buffer): boolean => view.get(key) !== undefined;
  const isDue = waits.isDue?.(view, argv) ?? (waits.keys?.(argv) ?? keys).some(isThere);
  return isDue ? integer(1) : NULL_ARRAY;
}

function apply(txn: Txn, argv: Args, ctx: WriteContext, scripts: ScriptEngine): Outcome {
  const request = gate(argv);
  if (request.row === undefined) throw unknownInLog(argv, ctx);
  if (request.kind === 'refused') return { reply: request.reply, failed: true };
  const { row } = request;
  if (!isWrite(row) && !isRead(row)) return { reply: error(INTERNAL_ERROR), failed: true };
  const refused = refusal(request);
  if (refused !== undefined) return { reply: refused, failed: true };
  try {
    // undefined: no client follows keys. A script's own commands publish their events themselves.
    const publishEvents = row.group === 'scripting' ? undefined : followEvents(row, txn, argv, ctx.nowMs);
    const reply = isWrite(row) ? row.write(txn, argv, ctx, scripts) : row.read(txn, argv, ctx, scripts);
    publishEvents?.(reply);
    return { reply, failed: false };
  } catch (thrown) {
    return { reply: failure(thrown), failed: true };
  }
}

/** Another replica may know the command and apply it, so skipping it would make this replica diverge. */
function unknownInLog(argv: Args, { index }: WriteContext): InvariantError {
  const advice = 'start this node with the version that the rest of the cluster runs';
  return new InvariantError(
    `log entry ${index} contains the unknown command '${quoted(argv[0]!)}': ${advice}`,
  );
}

function keys(argv: Args): readonly Buffer[] {
  const request = gate(argv);
  return request.kind === 'refused' ? [] : request.keys;
}

function keysRead(argv: Args): readonly Buffer[] {
  const request = gate(argv);
  if (request.kind === 'refused') return [];
  const { row, keys } = request;
  if (isRead(row)) return keys;
  return (row.keys?.places(argv) ?? []).flatMap(({ at, flags }) => (flags.includes('RO') ? [argv[at]!] : []));
}

function mayOnlyRead(argv: Args): string | undefined {
  const request = gate(argv);
  if (request.kind === 'refused' || !isWrite(request.row)) return undefined;
  const { row } = request;
  if (row.mayOnlyRead === undefined || refusal(request) !== undefined || !row.mayOnlyRead(argv))
    return undefined;
  return row.group === 'scripting' ? `${row.name} ${argv[1]!.toString('latin1')}` : row.name;
}

function weight(argv: Args): number {
  const request = gate(argv);
  const ownWeight = request.kind === 'request' && isWrite(request.row) ? request.row.weight : undefined;
  return ownWeight === undefined ? argv.length : ownWeight(argv);
}

function failure(thrown: unknown): Reply {
  if (thrown instanceof PageFault || thrown instanceof InvariantError) throw thrown;
  if (thrown instanceof ForeignKeys) return error(FOREIGN_KEYS, 'foreignKeys');
  return thrown instanceof CommandError ? error(thrown.message, thrown.why) : error(INTERNAL_ERROR);
}
