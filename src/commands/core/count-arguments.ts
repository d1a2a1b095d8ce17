/** Counts among the arguments that Redis refuses with a sentence of their own: of keys, and of options such as LIMIT and COUNT. */
import { integerArgument } from './arguments.js';
import { type Args, CommandError } from './command-spec.js';

/** `numkeys`, at least one. */
export function parseNumKeys(args: Args, at: number): number {
  return parsePositiveCount(args[at]!, 'numkeys');
}

/** `what` is how Redis names it in its complaint. */
export function parsePositiveCount(bytes: Buffer, name: string): number {
  const message = `ERR ${name} should be greater than 0`;
  const count = Number(integerArgument(bytes, message));
  if (count < 1) throw new CommandError(message);
  return count;
}

/** Not below zero. */
export function parseNonNegativeOption(bytes: Buffer, name: string): number {
  const message = `ERR ${name} can't be negative`;
  const value = Number(integerArgument(bytes, message));
  if (value < 0) throw new CommandError(message);
  return value;
}
