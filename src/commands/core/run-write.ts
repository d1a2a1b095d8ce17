/** Runs the handler of a write command, and tells a transaction that logs effects whether the command can be one. */
import type { Reply } from '../../resp/reply.js';
import type { Txn, WriteContext } from '../../slot/model/txn.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import type { Args, WriteCommand } from './command-spec.js';
import type { Request } from './command-table.js';

export function runWrite(
  txn: Txn,
  { keys }: Request,
  spec: WriteCommand,
  argv: Args,
  ctx: WriteContext,
  scripts: ScriptEngine,
): Reply {
  const usesOneKey =
    keys.length === 1 &&
    spec.scripts === undefined &&
    spec.keyPatterns === undefined &&
    spec.otherDatabase === undefined;
  return txn.runEffect === undefined || !usesOneKey
    ? spec.write(txn, argv, ctx, scripts)
    : txn.runEffect(keys[0]!, argv, () => spec.write(txn, argv, ctx, scripts));
}
