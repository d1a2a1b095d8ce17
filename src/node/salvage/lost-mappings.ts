/**
 * Finds the rows of states whose mapping is lost (`slot/engine/range-mapped-engine.ts`). After a split or merge, they
 * are stored under the ids of earlier states, which have no meta row. Rows do not name their table, so they are
 * matched by interval and key count, and only if there is no other possibility.
 */
import { positionOfRow } from '../../slot/engine/range-mapped-engine.js';
import { keyHashesOf, parseRecordKey, positionKey, recordKey } from '../../slot/model/key-encoding.js';
import { generationOfPageKey, PAGE_AREA } from '../../slot/model/page-keys.js';
import {
  comparePositions,
  type Interval,
  intersectIntervals,
  isBefore,
  isByName,
  isEmptyInterval,
  maxPosition,
  minPosition,
  type Position,
} from '../../slot/model/position.js';
import type { EngineRange } from '../../storage/engine/engine.js';
import type { SalvageSource } from './source.js';

const RECORD_KEY_BYTES_MIN = 12;

export interface UnmappedState {
  readonly stateId: number;
  readonly interval: Interval;
  readonly keys: number;
}

/** The rows that one physical id has within an interval. */
interface Extent {
  readonly physicalId: number;
  readonly first: Position;
  readonly last: Position;
  readonly keys: number;
  readonly hasGaps: boolean;
}

interface Match {
  readonly state: UnmappedState;
  readonly extents: readonly Extent[];
}

export class LostMappings {
  /** `stateIds` are all states, of which some may still have their mappings. */
  constructor(
    private readonly source: SalvageSource,
    private readonly stateIds: readonly number[],
  ) {}

  /** Maps the states whose rows can be identified. Exact key counts decide first. */
  async infer(states: readonly UnmappedState[], physicalIds: readonly number[]): Promise<void> {
    let matches: Match[] = [];
    for (const state of states) {
      const found = await this.findExtents(
        state,
        physicalIds.filter((id) => id < state.stateId),
      );
      const mayBeMerged = areDisjoint(found) && keysIn(found) <= state.keys;
      for (const extents of mayBeMerged ? [found] : found.map((extent) => [extent]))
        if (
          isExact({ state, extents }) ||
          (keysIn(extents) < state.keys && extents.some(({ hasGaps }) => hasGaps))
        )
          matches.push({ state, extents });
    }
    for (;;) {
      const match = findCertain(matches.filter(isExact)) ?? findCertain(matches);
      if (match === undefined) return;
      this.map(match);
      matches = matches.filter((other) => !conflicts(match, other));
    }
  }

  /** Maps a state as the operator says. Returns false if these rows cannot be the state's. */
  async assign(state: UnmappedState, physicalIds: readonly number[]): Promise<boolean> {
    const extents = await this.findExtents(state, physicalIds);
    const fits = extents.length === physicalIds.length && areDisjoint(extents);
    if (fits) this.map({ state, extents });
    return fits;
  }

  private map({ state: { stateId, interval }, extents }: Match): void {
    const mappings = extents.map(({ physicalId, first }, at) => ({
      physicalId,
      from: at === 0 ? interval.from : first,
      to: extents[at + 1]?.first ?? interval.to,
    }));
    this.source.engine.setMappings(stateId, mappings);
  }

  /** Returns the extents of the rows that no other state has, in key order. */
  private async findExtents(
    { stateId, interval }: UnmappedState,
    physicalIds: readonly number[],
  ): Promise<Extent[]> {
    const { source } = this;
    const byName = isByName(interval.from);
    const extents: Extent[] = [];
    for (const physicalId of physicalIds) {
      const owners = this.stateIds.filter((id) => id !== physicalId && id !== stateId);
      let [first, last, keys] = [interval.to, interval.from, 0];
      for (const area of [0, PAGE_AREA])
        for await (const row of source.unownedKeys(rangeOf(physicalId, area, interval), owners)) {
          const fits =
            area === 0
              ? isRecordKey(row, byName)
              : isByName(generationOfPageKey(row).originPosition) === byName;
          if (!fits) break;
          const position = positionOfRow(row, byName)!;
          [first, last] = [minPosition(first, position), maxPosition(last, position)];
          if (area === 0) keys++;
        }
      const hasGaps = source.mayHaveGaps(rangeOf(physicalId, 0, interval));
      if (first !== interval.to) extents.push({ physicalId, first, last, keys, hasGaps });
    }
    return extents.sort((a, b) => comparePositions(a.first, b.first));
  }
}

/** False for the records of the other kind of table, and for the undo rows of a read view. */
export function isRecordKey(row: Buffer, byName: boolean): boolean {
  if (row.length < RECORD_KEY_BYTES_MIN) return false;
  const { key } = parseRecordKey(row);
  return recordKey(row.readUInt32BE(), keyHashesOf(key, byName), key).equals(row);
}

function rangeOf(physicalId: number, area: number, { from, to }: Interval): EngineRange {
  return { from: positionKey(physicalId, area, from), to: positionKey(physicalId, area, to) };
}

function keysIn(extents: readonly Extent[]): number {
  return extents.reduce((sum, { keys }) => sum + keys, 0);
}

function isExact({ state, extents }: Match): boolean {
  return keysIn(extents) === state.keys;
}

function areDisjoint(extents: readonly Extent[]): boolean {
  return extents.every(({ first }, at) => at === 0 || isBefore(extents[at - 1]!.last, first));
}

function findCertain(matches: readonly Match[]): Match | undefined {
  return matches.find((match) => matches.every((other) => other === match || !conflicts(match, other)));
}

function conflicts(a: Match, b: Match): boolean {
  const shareId = a.extents.some(({ physicalId }) =>
    b.extents.some((other) => other.physicalId === physicalId),
  );
  return (
    a.state === b.state ||
    (shareId && !isEmptyInterval(intersectIntervals(a.state.interval, b.state.interval)))
  );
}
