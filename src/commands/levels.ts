/**
 * The feature level that a command needs (cluster/features.ts). Every replica of its slot must understand it, or replicas would diverge
 * during a rolling upgrade. Each command definition states its own `level`, and `optionsLevel` for options that were added later.
 */
import { error, type Reply } from '../resp/reply.js';
import type { Args, CommandRow, SlotRow } from './command.js';

/** The feature level that a call with these valid arguments needs. */
export function requiredLevel(row: SlotRow, args: Args): number {
  return Math.max(row.level, row.optionsLevel?.(args) ?? row.level);
}

/** Returns the error for a call that some nodes of a cluster at this level would not understand. */
export function refusedAtLevel(row: CommandRow, args: Args, level: number): Reply | undefined {
  // A local command runs only on the client's node.
  if ('local' in row || requiredLevel(row, args) <= level) return undefined;
  const name = row.name.toUpperCase();
  return error(`ERR ${name} in this form needs all nodes to be upgraded: some run an older version`);
}
