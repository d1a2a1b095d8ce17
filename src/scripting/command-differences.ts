/** Special cases for commands that behave differently when they are called from a script, as in Redis. */
import { isKeyword } from '../commands/core/arguments.js';
import { type Args, CommandError, type CommandSpec } from '../commands/core/command-spec.js';
import { usesRedis74Behavior } from '../commands/core/feature-levels.js';
import { CROSS_DATABASE_SCRIPT } from '../commands/keys/databases.js';
import { parseReadOptions } from '../commands/streams/read-options.js';
import { array, bulk, error, integer, type Reply, simple } from '../resp/reply.js';
import type { ReadContext, View } from '../slot/model/txn.js';

const STAR = 42;

/**
 * Returns the reply of a node-local command, such as TIME, if every replica can compute the same one.
 * Otherwise returns undefined.
 */
export function deterministicReply(name: string, argv: Args, context: ReadContext): Reply | undefined {
  const { nowMs } = context;
  switch (name) {
    case 'time':
      return array([bulk(String(Math.floor(nowMs / 1000))), bulk(String((nowMs % 1000) * 1000))]);
    case 'ping':
      return argv[1] === undefined ? simple('PONG') : bulk(argv[1]);
    case 'echo':
      return bulk(argv[1]!);
    // WAIT reports no replicas, because a script's writes are not persisted before it finishes.
    case 'wait':
      return integer(0);
    case 'waitaof':
      return usesRedis74Behavior(context) ? array([integer(0), integer(0)]) : undefined;
    default:
      return undefined;
  }
}

/**
 * Returns an error for commands that access another database. Blocking commands are allowed and return
 * immediately, except that Redis 7.2 rejects XREAD and XREADGROUP with BLOCK.
 */
export function rejectionInScript(
  { name, otherDatabase }: CommandSpec,
  argv: Args,
  context: ReadContext,
): Reply | undefined {
  if (otherDatabase?.at(argv) !== undefined) return error(CROSS_DATABASE_SCRIPT);
  if ((name !== 'xread' && name !== 'xreadgroup') || usesRedis74Behavior(context)) return undefined;
  const streams = argv.findIndex((arg) => isKeyword(arg, 'streams'));
  if (!argv.slice(1, streams).some((arg) => isKeyword(arg, 'block'))) return undefined;
  return error(`ERR ${name} command is not allowed with BLOCK option from scripts`);
}

/**
 * Returns the error with which releases that lack the CLAIM option reject XREAD or XREADGROUP. A script can
 * store the text of an error, so their log entries must keep producing it.
 */
export function rejectionBeforeClaim(
  { name }: CommandSpec,
  argv: Args,
  context: ReadContext,
): Reply | undefined {
  if ((name !== 'xread' && name !== 'xreadgroup') || usesRedis74Behavior(context)) return undefined;
  try {
    parseReadOptions(argv, name, false);
    return undefined;
  } catch (caught) {
    if (caught instanceof CommandError) return error(caught.message);
    throw caught;
  }
}

/**
 * Rewrites SORT on a set to sort alphabetically if BY disables sorting. A set has no inherent order, so
 * scripts always receive its members sorted.
 */
export function rewriteArgsForScript(name: string, argv: Args, view: View): Args {
  if (name !== 'sort' && name !== 'sort_ro') return argv;
  const by = argv.findIndex((arg, at) => at > 1 && isKeyword(arg, 'by'));
  const isUnsorted = by !== -1 && argv[by + 1]?.includes(STAR) === false;
  if (!isUnsorted || view.get(argv[1]!)?.kind !== 'set') return argv;
  return [...argv.toSpliced(by, 2), Buffer.from('alpha')];
}
