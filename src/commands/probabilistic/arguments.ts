/**
 * Argument parsing and key checks shared by the commands for probabilistic types (Bloom and cuckoo filters,
 * count-min sketches, top-k lists and t-digests).
 */
import { PROBABILISTIC_TYPES_LEVEL } from '../../cluster/features.js';
import type { View } from '../../slot/model/txn.js';
import type { ModuleKind } from '../../util/data-types.js';
import { isKeyword, parseInteger } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type SlotCommand } from '../core/command-spec.js';
import { WRONG_TYPE, wrongArity } from '../core/errors.js';
import { scoreArgument } from '../sorted-sets/score.js';

export const NOT_FOUND = 'ERR not found';

/** Returns the spec fields that the commands of one command group share. */
export function commonSpecFields(
  group: SlotCommand['group'],
  since: string,
  flags: readonly string[],
): Pick<SlotCommand, 'group' | 'since' | 'flags' | 'categories' | 'level'> {
  return { group, since, ...flagsAndCategories(group, flags), level: PROBABILISTIC_TYPES_LEVEL };
}

/** Returns whether `key` exists. Throws WRONGTYPE if it holds a value of a type other than `kind`. */
export function existsAsKind(view: View, key: Buffer, kind: ModuleKind): boolean {
  const record = view.get(key);
  if (record !== undefined && record.kind !== kind) throw new CommandError(WRONG_TYPE);
  return record !== undefined;
}

export function requireKey(view: View, key: Buffer, kind: ModuleKind, message = NOT_FOUND): void {
  if (!existsAsKind(view, key, kind)) throw new CommandError(message);
}

/**
 * Parses an integer argument as a `number`. Values beyond the safe range are rounded, but they exceed every
 * limit anyway.
 */
export function numberArgument(bytes: Buffer | undefined, message: string): number {
  const value = bytes && parseInteger(bytes);
  if (value === undefined) throw new CommandError(message);
  return Number(value);
}

export function doubleArgument(bytes: Buffer, message: string): number {
  const value = scoreArgument(bytes, message);
  if (Number.isNaN(value)) throw new CommandError(message);
  return value;
}

/**
 * Searches for `keyword` from argument index `first`, and returns the index of the value after it. Returns
 * undefined if the option is not given.
 */
export function findOptionValue(args: Args, keyword: string, first: number): number | undefined {
  const at = args.findIndex((arg, i) => i >= first && isKeyword(arg, keyword));
  return at === -1 ? undefined : at + 1;
}

export function checkArity(isValid: boolean, name: string): void {
  if (!isValid) throw new CommandError(wrongArity(name));
}
