/**
 * Detects calls that may block. Their duration includes the time spent waiting, so it says nothing about the
 * node's performance.
 */
import { isKeyword } from './arguments.js';
import type { Args, CommandSpec } from './command-spec.js';

/** Commands that block only if the BLOCK option is given. */
const NEEDS_BLOCK_OPTION = ['xread', 'xreadgroup'];

export function mayBlock({ name, flags }: CommandSpec, args: Args): boolean {
  if (!flags.includes('blocking')) return false;
  return !NEEDS_BLOCK_OPTION.includes(name) || args.some((arg) => isKeyword(arg, 'block'));
}
