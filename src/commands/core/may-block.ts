/**
 * Commands that wait for something to happen, when asked to: how long they took says nothing of the node.
 */
import { isWord } from './arguments.js';
import type { Args, CommandRow } from './command-spec.js';

/** Wait only with BLOCK. */
const WITH_OPTION = ['xread', 'xreadgroup'];

export function mayWait({ name, flags }: CommandRow, args: Args): boolean {
  if (!flags.includes('blocking')) return false;
  return !WITH_OPTION.includes(name) || args.some((word) => isWord(word, 'block'));
}
