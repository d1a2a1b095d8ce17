/**
 * The feature level that a command needs (cluster/features.ts). Every replica of its slot must understand it, or replicas would diverge
 * during a rolling upgrade. Each command definition states its own `level`, and `optionsLevel` for options that were added later.
 */
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { error, type Reply } from '../../resp/reply.js';
import type { ReadContext } from '../../slot/model/txn.js';
import type { Args, CommandSpec, SlotCommand } from './command-spec.js';

/** From this level on, commands and scripts behave as in Redis 7.4. Entries of lower levels keep the behavior of Redis 7.2. */
export const REDIS_74_LEVEL = 7;

/**
 * Whether a run uses the behavior of `REDIS_74_LEVEL`. A read in a logged script or transaction follows the level of its entry, because
 * a script may store what it reads. Any other read changes no replica, and so always uses the current behavior.
 */
export function usesRedis74Behavior(ctx: ReadContext & { readonly featureLevel?: number }): boolean {
  return (ctx.featureLevel ?? FEATURE_LEVEL) >= REDIS_74_LEVEL;
}

/** The feature level that a call with these valid arguments needs. */
export function requiredLevel(spec: SlotCommand, args: Args): number {
  return Math.max(spec.level, spec.optionsLevel?.(args) ?? spec.level);
}

/** Returns the error for a call that some nodes of a cluster at this level would not understand. */
export function checkFeatureLevel(spec: CommandSpec, args: Args, level: number): Reply | undefined {
  // A local command runs only on the client's node.
  if ('local' in spec || requiredLevel(spec, args) <= level) return undefined;
  const name = spec.name.toUpperCase();
  return error(`ERR ${name} in this form needs all nodes to be upgraded: some run an older version`);
}
