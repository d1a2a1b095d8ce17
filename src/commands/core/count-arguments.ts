/**
 * Parsers for count arguments that have their own error messages in Redis: `numkeys`, and options such as
 * LIMIT and COUNT.
 */
import { integerArgument } from './arguments.js';
import { type Args, CommandError } from './command-spec.js';

/** Parses `numkeys`, which must be at least 1. */
export function parseNumKeys(args: Args, at: number): number {
  return parsePositiveCount(args[at]!, 'numkeys');
}

/** Parses a count that must be at least 1. `name` is the argument's name in Redis' error message. */
export function parsePositiveCount(bytes: Buffer, name: string): number {
  const message = `ERR ${name} should be greater than 0`;
  const count = Number(integerArgument(bytes, message));
  if (count < 1) throw new CommandError(message);
  return count;
}

/** Parses the value of an option that must not be negative. */
export function parseNonNegativeOption(bytes: Buffer, name: string): number {
  const message = `ERR ${name} can't be negative`;
  const value = Number(integerArgument(bytes, message));
  if (value < 0) throw new CommandError(message);
  return value;
}
