/** What commands on filters and sketches have in common: how they read numbers, and what they say of missing keys. */
import { FILTERS_LEVEL } from '../../cluster/features.js';
import type { View } from '../../slot/model/txn.js';
import type { ModuleKind } from '../../util/module-kinds.js';
import { isWord, parseInteger } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type SlotRow } from '../core/command-spec.js';
import { WRONG_TYPE, wrongArity } from '../core/errors.js';
import { scoreArgument } from '../sorted-sets/score.js';

export const NOT_FOUND = 'ERR not found';

/** What the rows of a family have in common. */
export function commonOf(
  group: SlotRow['group'],
  since: string,
  flags: readonly string[],
): Pick<SlotRow, 'group' | 'since' | 'flags' | 'categories' | 'level'> {
  return { group, since, ...traits(group, flags), level: FILTERS_LEVEL };
}

/** What stands at the key: `kind`, or nothing. */
export function checkKind(view: View, key: Buffer, kind: ModuleKind): boolean {
  const record = view.get(key);
  if (record !== undefined && record.kind !== kind) throw new CommandError(WRONG_TYPE);
  return record !== undefined;
}

export function checkThere(view: View, key: Buffer, kind: ModuleKind, message = NOT_FOUND): void {
  if (!checkKind(view, key, kind)) throw new CommandError(message);
}

/** A whole number; what lies beyond the safe ones is rounded, and beyond all bounds anyway. */
export function wholeArgument(bytes: Buffer | undefined, message: string): number {
  const value = bytes && parseInteger(bytes);
  if (value === undefined) throw new CommandError(message);
  return Number(value);
}

export function doubleArgument(bytes: Buffer, message: string): number {
  const value = scoreArgument(bytes, message);
  if (Number.isNaN(value)) throw new CommandError(message);
  return value;
}

/** The value behind an option's word, which stands at `first` or later. undefined: the option isn't given. */
export function optionAt(args: Args, word: string, first: number): number | undefined {
  const at = args.findIndex((arg, i) => i >= first && isWord(arg, word));
  return at === -1 ? undefined : at + 1;
}

export function checkArity(isRight: boolean, name: string): void {
  if (!isRight) throw new CommandError(wrongArity(name));
}
