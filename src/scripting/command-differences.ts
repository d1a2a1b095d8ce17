/** How commands behave differently when a script calls them, as in Redis. */
import { isKeyword } from '../commands/core/arguments.js';
import type { Args, CommandSpec } from '../commands/core/command-spec.js';
import { usesRedis74Behavior } from '../commands/core/feature-levels.js';
import { CROSS_DATABASE_SCRIPT } from '../commands/keys/databases.js';
import { array, bulk, error, integer, type Reply, simple } from '../resp/reply.js';
import type { ReadContext, View } from '../slot/model/txn.js';

const STAR = 42;

/** Answers commands that concern the node, as far as all replicas give the same answer. */
export function deterministicReply(name: string, argv: Args, context: ReadContext): Reply | undefined {
  const { nowMs } = context;
  switch (name) {
    case 'time':
      return array([bulk(String(Math.floor(nowMs / 1000))), bulk(String((nowMs % 1000) * 1000))]);
    case 'ping':
      return argv[1] === undefined ? simple('PONG') : bulk(argv[1]);
    case 'echo':
      return bulk(argv[1]!);
    // A script's writes are not on any disk before it ends.
    case 'wait':
      return integer(0);
    case 'waitaof':
      return usesRedis74Behavior(context) ? array([integer(0), integer(0)]) : undefined;
    default:
      return undefined;
  }
}

/** Rejects commands that reach beyond the script's database. A blocking command returns at once, but Redis 7.2 rejects XREAD BLOCK. */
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

/** SORT of a set without an order: scripts get the members sorted, as a set has no order of its own. */
export function rewriteArgsForScript(name: string, argv: Args, view: View): Args {
  if (name !== 'sort' && name !== 'sort_ro') return argv;
  const by = argv.findIndex((arg, at) => at > 1 && isKeyword(arg, 'by'));
  const isUnsorted = by !== -1 && argv[by + 1]?.includes(STAR) === false;
  if (!isUnsorted || view.get(argv[1]!)?.kind !== 'set') return argv;
  return [...argv.toSpliced(by, 2), Buffer.from('alpha')];
}
