/** The order of hits, which the slots and the coordinator share. Ties are broken by key, so pages never overlap. */
import { parseNumber } from '../arguments.js';
import { type Field, findField, type IndexDefinition } from '../index/definition.js';
import type { Document } from '../index/document.js';
import { foldCase } from '../index/tokenizer.js';
import type { Hit, SortOrder } from '../messages.js';

export type HitOrder = (a: Hit, b: Hit) => number;

function compareValues<Value extends number | string>(a: Value, b: Value): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

const byKey: HitOrder = (a, b) => compareValues(a.key, b.key);
const byScore: HitOrder = (a, b) => b.score - a.score || byKey(a, b);
export const byKnnDistance: HitOrder = (a, b) => a.distances![0]![1] - b.distances![0]![1] || byKey(a, b);

/** Hits that lack the sort field come last in either direction. */
export function hitOrder(
  index: IndexDefinition,
  sortBy: SortOrder | undefined,
  distanceNames: readonly string[],
): HitOrder {
  if (sortBy === undefined) return byScore;
  const { name, isDescending } = sortBy;
  const field = distanceNames.includes(name) ? undefined : findField(index, name);
  const isFolded =
    field?.flags.includes('SORTABLE') &&
    !field.flags.includes('UNF') &&
    !field.flags.includes('CASESENSITIVE') &&
    index.keyType === 'HASH';
  const keyOf = ({ distances, sortValue }: Hit): number | string | undefined => {
    if (field === undefined) return distances?.find(([distanceName]) => distanceName === name)?.[1];
    if (sortValue === undefined) return undefined;
    if (field.type === 'NUMERIC') return Number(sortValue);
    return isFolded ? foldCase(sortValue) : sortValue;
  };
  return (a, b) => {
    const [first, second] = [keyOf(a), keyOf(b)];
    if (first === undefined || second === undefined)
      return Number(first === undefined) - Number(second === undefined) || byKey(a, b);
    return (isDescending ? -1 : 1) * compareValues(first, second) || byKey(a, b);
  };
}

/** Returns the value by which a document is sorted. A number is in the form that `Number` parses. */
export function sortValueOf(field: Field, document: Document): string | undefined {
  const text = document.get(field.identifier);
  if (field.type !== 'NUMERIC' || text === undefined) return text;
  // A JSON array is sorted by its first number.
  return parseNumber(/^\[(?:null,)*([^,\]]*)/.exec(text)?.[1] ?? text)?.toString();
}

/** Keeps the first `count` of the items that it is given, without sorting all of them. */
export class TopItems<Item> {
  private items: Item[] = [];
  private threshold: Item | undefined;

  constructor(
    private readonly count: number,
    private readonly compare: (a: Item, b: Item) => number,
  ) {}

  add(item: Item): void {
    if (this.count === 0 || (this.threshold !== undefined && this.compare(item, this.threshold) > 0)) return;
    if (this.items.push(item) >= 2 * this.count + 64) this.threshold = this.sorted().at(-1);
  }

  sorted(): readonly Item[] {
    this.items = this.items.sort(this.compare).slice(0, this.count);
    return this.items;
  }
}
