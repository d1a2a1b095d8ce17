/**
 * The replicated state machine that each slot (a shard with its own Raft group) runs. It executes commands
 * against the slot's keys: `read` for reads, and `apply` for logged commands.
 *
 * A command can end in five ways:
 * - It returns a reply. Its writes are kept, even if it is a script that ended in an error.
 * - It throws a `CommandError` (a client error). The result is an error reply with `failed` set, and its
 *   writes are dropped.
 * - It throws a `PageFault`, because it needs data that is not in memory. The exception propagates, and the
 *   slot loads the missing data and runs the command again.
 * - It throws an `InvariantError`. The exception propagates and stops the process.
 * - It throws anything else (a bug). The result is `ERR internal error` with `failed` set, and its writes are
 *   dropped. This happens identically on every replica, so a log entry cannot crash its Raft group on every
 *   restart.
 *
 * `failed` only means that the writes must be dropped. It does not say whether the command can be retried.
 *
 * Commands were validated before dispatch, but are validated again here because another version may have
 * written the log entry. A logged command that this version does not know stops the process.
 */

import { error, integer, NULL_ARRAY, OK, type Reply } from '../../resp/reply.js';
import { seededRandom } from '../../runtime/random.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import {
  CrossSlotAccess,
  PageFault,
  type ReadContext,
  type Txn,
  type UndeclaredKeys,
  type View,
  type WriteContext,
} from '../../slot/model/txn.js';
import { InvariantError } from '../../util/assert.js';
import { restrictScripts } from '../acl/script-permissions.js';
import { recordKeyspaceEvents } from '../keys/keyspace-events.js';
import { loadedFunction } from '../scripts/function.js';
import { loadedText, parseScriptInput } from '../scripts/script.js';
import {
  type Script,
  ScriptAbandoned,
  type ScriptEngine,
  type Suspension,
} from '../scripts/script-engine.js';
import type { BlockingSpec } from './blocking-spec.js';
import { type Args, CommandError } from './command-spec.js';
import {
  commandRegistry,
  isRead,
  isWrite,
  lookupCommand,
  type Request,
  resolveCommand,
  validateRequest,
} from './command-table.js';
import { FOREIGN_KEYS, INTERNAL_ERROR, quoteArg } from './errors.js';
import { applyInternalCommand, readInternalCommand } from './internal-commands.js';
import { recordUses } from './key-uses.js';
import { runWrite } from './run-write.js';
import type { RunEffect } from './txn-commands.js';

const NO_RANDOM = seededRandom(0);

export interface Outcome {
  readonly reply: Reply;
  /** True if the command was rejected or threw, in which case its writes must be dropped. */
  readonly failed: boolean;
}

export interface CommandStateMachine {
  /**
   * Runs a read-only *internal command*: a request that nodes send, for example for a transaction, and that
   * clients cannot.
   */
  readInternal(view: View, step: InternalCommand): Reply;
  /** Applies a logged internal command. */
  applyInternal(txn: Txn, step: InternalCommand): Reply;
  read(view: View, argv: Args, ctx: ReadContext): Reply;
  /**
   * Applies a logged command. Also accepts reads, because a MULTI/EXEC transaction can contain both reads and
   * writes.
   */
  apply(txn: Txn, argv: Args, ctx: WriteContext): Outcome;
  /** Like `apply`, but a script waits for missing data, and yields instead of having an instruction budget. */
  applySuspendable(
    txn: Txn,
    argv: Args,
    ctx: WriteContext,
    suspension: Suspension,
  ): Outcome | Promise<Outcome>;
  /**
   * Returns the keys that a command will access, so that they can be loaded together before it runs. Returns
   * none for an unknown command or wrong arity.
   */
  keys(argv: Args): readonly Buffer[];
  undeclaredKeys(argv: Args): UndeclaredKeys | undefined;
  isBlind(argv: Args): boolean;
  mayNeedSpace(argv: Args): boolean;
  readonly okReply: Reply;
  readonly corruptReply: Reply;
  /** Returns the keys that the command reads but does not change. */
  keysRead(argv: Args): readonly Buffer[];
  sharedKeys(argv: Args): readonly Buffer[];
  /**
   * For a write that may change nothing, such as a script, returns a name that identifies it. The leader
   * first tries such a command as a read, and backs off per name if the attempts turn out to write. Returns
   * undefined for other commands.
   */
  fastPathKey(argv: Args): string | undefined;
  /** Returns whether a write command may also return data that it has read, as a script does. */
  returnsData(argv: Args): boolean;
  /** Returns the cost of the command, measured in arguments. */
  weight(argv: Args): number;
}

/**
 * Returns whether a command may use more space than it frees. By default this is Redis' `denyoom` flag, which
 * marks the commands that Redis rejects when it is out of memory.
 */
export function mayNeedSpace(argv: Args): boolean {
  const spec = lookupCommand(argv);
  return spec?.mayNeedSpace?.(argv) ?? spec?.flags.includes('denyoom') ?? true;
}

/**
 * The callbacks that a slot's leader uses to manage blocked clients. `targetOf` describes what a command
 * waits for: its keys, the `queue` in which it competes with other clients, and `popCount`, the maximum
 * number of elements that it removes. `emptyReply` is the reply of a command that found nothing.
 */
const waiting = {
  targetOf(argv: Args) {
    const { spec, keys } = resolveCommand(argv) as Request;
    const { blocking } = spec;
    return {
      keys: blocking?.keys?.(argv) ?? keys,
      queue: blocking?.queueName(argv) ?? '',
      popCount: blocking?.consumeCount(argv) ?? 0,
      minIdleMs: blocking?.claims?.minIdleMs(argv),
      isRead: isRead(spec),
    };
  },
  availableCount: (view: View, argv: Args, key: Buffer) =>
    (resolveCommand(argv) as Request).spec.blocking?.availableCount(view, argv, key) ?? 0,
  longestIdleMs: (view: View, argv: Args, key: Buffer, nowMs: number) =>
    (resolveCommand(argv) as Request).spec.blocking!.claims!.longestIdleMs(view, argv, key, nowMs),
  emptyReply: NULL_ARRAY,
  isEmptyReply: ({ kind }: Reply) => kind === 'null',
};

/**
 * Creates the state machine. `engineFor` selects the script engine for a command's feature level (the version
 * of behavior that all nodes supported when the command was proposed). It is injected because scripts in turn
 * run commands.
 */
export function createStateMachine(
  engineFor: (ctx: ReadContext) => ScriptEngine,
): CommandStateMachine & { readonly blocking: typeof waiting } {
  const scriptsFor = (ctx: ReadContext): ScriptEngine =>
    ctx.user === undefined ? engineFor(ctx) : restrictScripts(ctx.user, engineFor(ctx), commandRegistry);
  const runEffect: RunEffect = (txn, argv, nowMs) => {
    // A command that draws random numbers is never logged as an effect.
    const ctx = { nowMs, index: 1, featureLevel: txn.featureLevel, random: NO_RANDOM };
    const request = resolveCommand(argv);
    if (request.kind === 'rejected' || !isWrite(request.spec)) throw unknownCommandError(argv, ctx);
    const savepoint = txn.savepoint();
    try {
      request.spec.write(txn, argv, ctx, engineFor(ctx));
      savepoint.release();
    } catch (caught) {
      if (caught instanceof PageFault || caught instanceof InvariantError) throw caught;
      savepoint.rollBack();
    }
  };
  return {
    read: (view, argv, ctx) => read(view, argv, ctx, scriptsFor(ctx)),
    apply: (txn, argv, ctx) => apply(txn, argv, ctx, scriptsFor(ctx)),
    applySuspendable: (txn, argv, ctx, suspension) =>
      applySuspendable(txn, argv, ctx, scriptsFor(ctx), suspension),
    readInternal: readInternalCommand,
    applyInternal: (txn, command) => applyInternalCommand(txn, command, runEffect),
    keys,
    undeclaredKeys,
    isBlind,
    mayNeedSpace,
    okReply: OK,
    // The write is in the log, so it takes effect in a restored backup.
    corruptReply: error(
      'UNCERTAIN the stored value is corrupt and has no other replica; restore a backup or run talus salvage',
    ),
    keysRead,
    sharedKeys,
    fastPathKey: mayOnlyRead,
    returnsData: (argv) => lookupCommand(argv)?.group === 'scripting',
    weight,
    blocking: waiting,
  };
}

function read(view: View, argv: Args, ctx: ReadContext, scripts: ScriptEngine): Reply {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected') return request.reply;
  const { spec, keys } = request;
  if (!isRead(spec) && spec.blocking === undefined) return error(INTERNAL_ERROR);
  const rejected = validateRequest(request);
  if (rejected !== undefined) return rejected;
  try {
    if (!isRead(spec)) return probeBlockingCommand(view, argv, keys, spec.blocking!);
    const reply =
      spec.readStandalone !== undefined && ctx.isStandalone
        ? spec.readStandalone(view, argv, ctx)
        : spec.read(view, argv, ctx, scripts);
    recordUses(view, request, ctx);
    return reply;
  } catch (caught) {
    return toErrorReply(caught);
  }
}

/**
 * Checks whether a blocking command would do anything, before it is logged. Returns 1 if so, and a null array
 * otherwise.
 */
function probeBlockingCommand(
  view: View,
  argv: Args,
  keys: readonly Buffer[],
  blocking: BlockingSpec,
): Reply {
  const exists = (key: Buffer): boolean => view.get(key) !== undefined;
  const isReady = blocking.isReady?.(view, argv) ?? (blocking.keys?.(argv) ?? keys).some(exists);
  return isReady ? integer(1) : NULL_ARRAY;
}

function apply(txn: Txn, argv: Args, ctx: WriteContext, scripts: ScriptEngine): Outcome {
  const request = resolveCommand(argv);
  if (request.spec === undefined) throw unknownCommandError(argv, ctx);
  if (request.kind === 'rejected') return { reply: request.reply, failed: true };
  const { spec } = request;
  if (!isWrite(spec) && !isRead(spec)) return { reply: error(INTERNAL_ERROR), failed: true };
  const rejected = validateRequest(request);
  if (rejected !== undefined) return { reply: rejected, failed: true };
  try {
    // Undefined if no client needs keyspace events. Commands called from a script publish their own events.
    const publishEvents =
      spec.group === 'scripting' ? undefined : recordKeyspaceEvents(spec, txn, argv, ctx.nowMs);
    const reply = isWrite(spec)
      ? runWrite(txn, request, spec, argv, ctx, scripts)
      : spec.read(txn, argv, ctx, scripts);
    publishEvents?.(reply);
    recordUses(txn, request, ctx);
    return { reply, failed: false };
  } catch (caught) {
    return { reply: toErrorReply(caught), failed: true };
  }
}

function applySuspendable(
  txn: Txn,
  argv: Args,
  ctx: WriteContext,
  scripts: ScriptEngine,
  suspension: Suspension,
): Outcome | Promise<Outcome> {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected' || request.spec.scripts?.kind !== 'call')
    return apply(txn, argv, ctx, scripts);
  const rejected = validateRequest(request);
  if (rejected !== undefined) return { reply: rejected, failed: true };
  try {
    const script = findScript(request.spec.scripts.identifiedBy, argv[1]!, txn, scripts);
    const environment = { kind: isWrite(request.spec) ? 'write' : 'read', view: txn, context: ctx } as const;
    const reply = scripts.runSuspendable(script, parseScriptInput(argv), environment, suspension);
    return reply instanceof Promise ? reply.then(toSuccess, toFailure) : toSuccess(reply);
  } catch (caught) {
    return toFailure(caught);
  }
}

function findScript(
  identifiedBy: 'text' | 'digest' | 'function',
  id: Buffer,
  view: View,
  scripts: ScriptEngine,
): Script {
  if (identifiedBy === 'function') return loadedFunction(view, id, scripts);
  return { code: identifiedBy === 'digest' ? loadedText(view, id) : id };
}

function toSuccess(reply: Reply): Outcome {
  return { reply, failed: false };
}

function toFailure(caught: unknown): Outcome {
  if (!(caught instanceof ScriptAbandoned)) return { reply: toErrorReply(caught), failed: true };
  if (caught.reason instanceof CommandError) return toFailure(caught.reason);
  throw caught.reason;
}

/**
 * Returns the fatal error for an unknown command in the log. Another replica may know the command and apply
 * it, so skipping it would make this replica diverge.
 */
function unknownCommandError(argv: Args, { index }: WriteContext): InvariantError {
  const advice = 'start this node with the version that the rest of the cluster runs';
  return new InvariantError(
    `log entry ${index} contains the unknown command '${quoteArg(argv[0]!)}': ${advice}`,
  );
}

function keys(argv: Args): readonly Buffer[] {
  const request = resolveCommand(argv);
  return request.kind === 'rejected' ? [] : request.keys;
}

function undeclaredKeys(argv: Args): UndeclaredKeys | undefined {
  const spec = lookupCommand(argv);
  if (spec?.scripts?.kind === 'call') return 'claimed';
  return spec?.keyPatterns !== undefined && argv.some((arg) => arg.includes('*')) ? 'unclaimed' : undefined;
}

function isBlind(argv: Args): boolean {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected' || !('isBlind' in request.spec)) return false;
  return (
    request.spec.isBlind !== undefined && validateRequest(request) === undefined && request.spec.isBlind(argv)
  );
}

function keysRead(argv: Args): readonly Buffer[] {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected') return [];
  const { spec, keys } = request;
  if (isRead(spec)) return keys;
  return (spec.keys?.positions(argv) ?? []).flatMap(({ at, flags }) =>
    flags.includes('RO') ? [argv[at]!] : [],
  );
}

/** A write whose keys Redis all flags as read-only, such as XREADGROUP, still stores its changes in them. */
function sharedKeys(argv: Args): readonly Buffer[] {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected') return [];
  const { spec, keys } = request;
  const read = keysRead(argv);
  return isWrite(spec) && spec.mayOnlyRead === undefined && read.length === keys.length ? [] : read;
}

/**
 * Implements `fastPathKey`. A script is identified by the command and its first argument, and any other
 * command by its name.
 */
function mayOnlyRead(argv: Args): string | undefined {
  const request = resolveCommand(argv);
  if (request.kind === 'rejected' || !isWrite(request.spec)) return undefined;
  const { spec } = request;
  if (spec.mayOnlyRead === undefined || validateRequest(request) !== undefined || !spec.mayOnlyRead(argv))
    return undefined;
  return spec.group === 'scripting' ? `${spec.name} ${argv[1]!.toString('latin1')}` : spec.name;
}

function weight(argv: Args): number {
  const request = resolveCommand(argv);
  const ownWeight = request.kind === 'request' && isWrite(request.spec) ? request.spec.weight : undefined;
  return ownWeight === undefined ? argv.length : ownWeight(argv);
}

function toErrorReply(caught: unknown): Reply {
  if (caught instanceof PageFault || caught instanceof InvariantError) throw caught;
  if (caught instanceof CrossSlotAccess) return error(FOREIGN_KEYS, 'foreignKeys');
  return caught instanceof CommandError ? error(caught.message, caught.reason) : error(INTERNAL_ERROR);
}
