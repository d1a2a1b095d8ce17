/**
 * Commands that wait for something to happen, when asked to: how long they took says nothing of the node.
 */
import { isKeyword } from './arguments.js';
import type { Args, CommandSpec } from './command-spec.js';

/** Wait only with BLOCK. */
const NEEDS_BLOCK_OPTION = ['xread', 'xreadgroup'];

export function mayBlock({ name, flags }: CommandSpec, args: Args): boolean {
  if (!flags.includes('blocking')) return false;
  return !NEEDS_BLOCK_OPTION.includes(name) || args.some((arg) => isKeyword(arg, 'block'));
}
