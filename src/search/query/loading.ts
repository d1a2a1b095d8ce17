/** Reads the parts of a hit that come from its document. */

import { CommandError } from '../../commands/core/command-spec.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { sumOf } from '../../util/lists.js';
import type { Field } from '../index/definition.js';
import type { Document } from '../index/document.js';
import { sortValueOf, TERM_BYTES_MAX, truncateTerm } from '../index/field-values.js';
import type { Hit, SlotQuery } from '../messages.js';

const RESULT_BYTES_MAX = 64 * 1024 * 1024;
/** The approximate size of the objects that represent a hit. */
export const HIT_BYTES = 200;

export type Loaded = Pick<Hit, 'content' | 'loaded' | 'sortValue'>;

export function loadHit(
  { loadsAll, load, dialect }: SlotQuery,
  sortField: Field | undefined,
  document: Document,
): Loaded {
  const asArray = dialect >= 3;
  return {
    sortValue: sortField && sortValueOf(sortField, document.get(sortField.identifier)),
    content: loadsAll ? document.content(asArray) : undefined,
    loaded: load.length > 0 ? load.map((identifier) => document.get(identifier, asArray) ?? null) : undefined,
  };
}

export function loadedBytes({ content = [], loaded = [], sortValue = '' }: Loaded): number {
  return (
    sortValue.length +
    sumOf(content, ([name, value]) => name.length + value.length) +
    sumOf(loaded, (value) => value?.length ?? 0)
  );
}

export function checkResultSize(bytes: number): void {
  if (bytes > RESULT_BYTES_MAX)
    throw new CommandError('The results of one slot are larger than 64 MiB; request fewer results or fields');
}

/** Returns as much of the sort value as is compared. A slice would keep the whole value in memory. */
export function loadSortPrefix(field: Field, document: Document): string | undefined {
  const value = sortValueOf(field, document.get(field.identifier));
  return value !== undefined && value.length > TERM_BYTES_MAX
    ? toLatin1(fromLatin1(truncateTerm(value)))
    : value;
}
