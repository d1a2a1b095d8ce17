/** GROUPBY. Its memory grows with the number of groups, not with that of the rows. */

import { CommandError } from '../../commands/core/command-spec.js';
import { AFTER_ALL } from '../index/field-values.js';
import { compareNaturally } from '../storage/sorting.js';
import type { Budget } from './budget.js';
import type { Accumulator, RowOrigin } from './reducers.js';
import type { GroupStep } from './request.js';
import { compareValues, identityOf, isList, type Row, sizeOf, type Value } from './values.js';

const GROUP_BYTES = 200;
const ACCUMULATOR_BYTES = 100;
/** A row is added without a pause. */
const GROUPS_PER_ROW_MAX = 100_000;
const VALUES_PER_PART = 4096;

interface Group {
  readonly values: readonly Value[];
  readonly accumulators: readonly Accumulator[];
  /** The lowest key of the group's documents, by which groups are ordered. */
  firstKey: string;
  sequence: number;
}

/** What a slot sends for a group. Long states take several parts, in which the others are null. */
type GroupPart = readonly [
  values: readonly Value[],
  firstKey: string,
  states: readonly (readonly Value[] | null)[],
];

export class Grouper {
  private readonly groups = new Map<Value, Group>();

  constructor(
    private readonly step: GroupStep,
    private readonly budget: Budget,
  ) {}

  /** Keeps no reference to the row. A row with a list belongs to one group for each item of the list. */
  add(row: Row, origin: RowOrigin): void {
    const { properties } = this.step;
    const existing = properties.length === 1 ? this.groups.get(row.get(properties[0]!) ?? null) : undefined;
    if (existing !== undefined) return this.addTo(existing, row, origin);
    const values = properties.map((name) => row.get(name) ?? null);
    for (const combination of values.some(isList) ? combinationsOf(values) : [values])
      this.addTo(this.groupOf(combination), row, origin);
  }

  async parts(): Promise<readonly Value[]> {
    const { reducers } = this.step;
    const parts: GroupPart[] = [];
    await this.budget.forEach(this.groups.values(), ({ values, firstKey, accumulators }) => {
      const states = accumulators.map((accumulator) => accumulator.state());
      for (let from = 0; from === 0 || states.some(({ length }) => length > from); from += VALUES_PER_PART)
        parts.push([
          values,
          firstKey,
          states.map((state, at) =>
            reducers[at]![1].isDivisible
              ? state.slice(from, from + VALUES_PER_PART)
              : from === 0
                ? state
                : null,
          ),
        ]);
    });
    return parts;
  }

  merge(part: Value): void {
    const [values, firstKey, states] = part as GroupPart;
    const group = this.groupOf(values);
    if (firstKey < group.firstKey) group.firstKey = firstKey;
    for (const [at, state] of states.entries()) if (state !== null) group.accumulators[at]!.merge(state);
  }

  async rows(): Promise<readonly Row[]> {
    const {
      budget,
      step: { properties, reducers },
    } = this;
    const rows: Row[] = [];
    for (const { values, accumulators } of await budget.sort([...this.groups.values()], compareGroups)) {
      const row: Row = new Map(properties.map((name, at) => [name, values[at]!]));
      for (const [at, [alias]] of reducers.entries())
        row.set(alias, budget.keep(await accumulators[at]!.result()));
      rows.push(row);
      budget.work();
      if (budget.shouldPause) await budget.pause();
    }
    return rows;
  }

  private addTo(group: Group, row: Row, origin: RowOrigin): void {
    if (group.sequence !== origin.sequence) {
      const key = origin.key();
      if (key < group.firstKey) group.firstKey = key;
      group.sequence = origin.sequence;
    }
    for (const accumulator of group.accumulators) accumulator.add(row, origin);
    this.budget.work(group.accumulators.length);
  }

  private groupOf(values: readonly Value[]): Group {
    const {
      budget,
      step: { reducers },
    } = this;
    const identity = values.length === 1 && !isList(values[0]!) ? values[0]! : AFTER_ALL + identityOf(values);
    let group = this.groups.get(identity);
    budget.work(sizeOf(identity));
    if (group === undefined) {
      budget.allocate(GROUP_BYTES + sizeOf(values) + reducers.length * ACCUMULATOR_BYTES);
      group = {
        values,
        accumulators: reducers.map(([, reducer]) => reducer.create(budget)),
        firstKey: AFTER_ALL,
        sequence: -1,
      };
      this.groups.set(identity, group);
    }
    return group;
  }
}

/** One document can be the first of several groups, which then arrive in an order that depends on the slots. */
function compareGroups(a: Group, b: Group): number {
  const hasSameDocument = a.firstKey === b.firstKey && a.firstKey !== '';
  return hasSameDocument ? compareValues(a.values, b.values) : compareNaturally(a.firstKey, b.firstKey);
}

function* combinationsOf(values: readonly Value[]): Iterable<readonly Value[]> {
  const choices = values.map((value) => (isList(value) ? (value.length === 0 ? [null] : value) : [value]));
  const count = choices.reduce((product, { length }) => product * length, 1);
  if (count > GROUPS_PER_ROW_MAX)
    throw new CommandError(`A row belongs to more than ${GROUPS_PER_ROW_MAX} groups`);
  for (let number = 0; number < count; number++) {
    let period = count;
    yield choices.map((items) => {
      period /= items.length;
      return items[Math.floor(number / period) % items.length]!;
    });
  }
}
