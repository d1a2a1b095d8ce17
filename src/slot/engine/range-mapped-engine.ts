/**
 * A storage engine wrapper that lets a split or merge transfer rows to another slot without copying them.
 *
 * A slot is a shard, and a *row* is a key-value pair of the engine. A *record* row holds one Redis key, and
 * *page* rows hold the parts of a large value. *Expiry* rows index keys by expiry time, and *reclaim* rows
 * mark pages for garbage collection. A key's *position* is its hash slot, or the key itself in a table that
 * is partitioned by key order (`byName`).
 *
 * A *state* is one replica's data, and the key of each of its rows starts with a state id
 * (docs/internals/key-layout.md). After a split or merge, rows keep the id under which they were written
 * (their *physical id*), even though they now belong to a state with a different id.
 *
 * Callers read and write a state under its own id, in key order. For a state that has taken over rows, a
 * mapping row lists which key interval is stored under which physical id. This layer rewrites keys
 * accordingly and skips the rows of other states. Records and pages are sorted by their position in the
 * table, so each interval is one contiguous range. Expiry rows, reclaim rows and the entries of
 * secondary indexes are sorted differently, so they are read in full under each physical id and filtered.
 *
 * Invariants:
 * - No row belongs to the mappings of two states.
 * - A page belongs to the interval that contains its origin: the position of the key for which it was created
 *   (`slot/model/page-keys.ts`). A renamed key keeps its pages, so they are copied before a split that would
 *   separate them from the key (`node/splits/splits.ts`).
 */

import { RANGE_MAPPED_VERSION_ROW } from '../../storage/engine/checksum-engine.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineStats,
  type EngineWrite,
  type InlineRead,
  type ReadOptions,
  type ReclaimScope,
  type WriteOptions,
} from '../../storage/engine/engine.js';
import { keyAt, PackedBatch, rowBytesAt, Slabs } from '../../storage/engine/packed-batch.js';
import {
  ReadViews,
  type UndoSpace,
  type ViewableEngine,
  type ViewIterator,
} from '../../storage/engine/read-view.js';
import { getNow, rangesOverlap, readAllRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import {
  nameOfRecordKey,
  nodeAreaRange,
  nodeKey,
  parseExpiryKey,
  parseNodeKey,
  positionKey,
  setStateId,
  stateIdOf,
} from '../model/key-encoding.js';
import { generationOfPageKey, PAGE_AREA, parseReclaimKey } from '../model/page-keys.js';
import {
  decodeInterval,
  encodeInterval,
  type Interval,
  isByName,
  isWithin,
  type Position,
  positionOfKey,
} from '../model/position.js';
import { POSTING_AREA, userKeyOfPosting } from '../model/secondary-index.js';
import { MergingIterator, type Source } from './merging-iterator.js';

/** An interval of keys, and the state id under which their rows are physically stored. */
export interface RangeMapping extends Interval {
  readonly physicalId: number;
}

// The u16 after the state id identifies the kind of row. These areas follow the records and pages. Rows from
// `UNMAPPED_AREA` on are always stored under the state's own id.
const EXPIRY_AREA = 0x8000;
const RECLAIM_AREA = 0x9000;
const UNMAPPED_AREA = 0xa000;
const AREA_END = 0x10000;

export class RangeMappedEngine implements ViewableEngine {
  /**
   * States whose mapping row has been deleted. They remain readable until the next split or merge, because a
   * slot uses its old state until it has the new one.
   */
  private readonly deletedStates = new Set<number>();
  /**
   * The point-in-time scans that `openView` creates. They track physical keys, so a view stays valid when a
   * split or merge transfers its rows to another state.
   */
  private readonly views: ReadViews;

  /** `mappingsByState` contains the mappings that `open` read from the engine. */
  constructor(
    private readonly engine: Engine,
    private readonly mappingsByState = new Map<number, readonly RangeMapping[]>(),
  ) {
    this.views = new ReadViews(engine);
  }

  static async open(engine: Engine): Promise<RangeMappedEngine> {
    const rows = await readAllRows(engine, nodeAreaRange('parts'));
    return new RangeMappedEngine(
      engine,
      new Map(rows.map(([key, value]) => [parseNodeKey(key), decodeMappings(value)])),
    );
  }

  /**
   * Returns a state's mappings in key order. A state without a mapping row stores all of `tableInterval`
   * under its own id.
   */
  mappingsOf(stateId: number, tableInterval: Interval): readonly RangeMapping[] {
    return this.mappingsByState.get(stateId) ?? [{ ...tableInterval, physicalId: stateId }];
  }

  /**
   * Sets where the state's rows are stored from now on. The returned writes must be part of the batch that
   * first refers to the state.
   */
  setMappings(stateId: number, mappings: readonly RangeMapping[]): readonly EngineWrite[] {
    for (const deletedId of this.deletedStates) this.mappingsByState.delete(deletedId);
    this.deletedStates.clear();
    this.mappingsByState.set(stateId, mappings);
    return [
      { kind: 'put', key: nodeKey('parts', stateId), value: encodeMappings(mappings) },
      RANGE_MAPPED_VERSION_ROW,
    ];
  }

  /** Returns true if some of a state's rows in `range` would be stored in the `physical` range. */
  isStoredIn(range: EngineRange, physical: EngineRange): boolean {
    const stateId = range.from.readUInt32BE();
    const mappings = this.mappingsByState.get(stateId);
    const parts =
      mappings === undefined ? [range] : sourcesOf(stateId, mappings, range).flatMap(({ ranges }) => ranges);
    return parts.some((part) => rangesOverlap(part, physical));
  }

  /** Returns true if the row with this physical key belongs to the state. */
  ownsRow(stateId: number, physicalKey: Buffer): boolean {
    const physicalId = physicalKey.readUInt32BE();
    const mappings = this.mappingsByState.get(stateId);
    if (!mappings?.some((mapping) => mapping.physicalId === physicalId)) return stateId === physicalId;
    return this.physicalIdOf(withStateId(physicalKey, stateId)) === physicalId;
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.engine.get(this.keyForRead(key));
  }

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    return getNow(this.engine, this.keyForRead(key), options);
  }

  prefetch(key: Buffer, options?: ReadOptions): void {
    this.engine.prefetch?.(this.keyForRead(key), options);
  }

  getMany(keys: readonly Buffer[], options?: ReadOptions): Promise<readonly (Buffer | undefined)[]> {
    return this.engine.getMany(this.mappingsByState.size === 0 ? keys : keys.map(this.keyForRead), options);
  }

  async write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    if (this.mappingsByState.size === 0) return this.views.write(batch, options);
    const mappedBatch = new MappedBatch(batch, this.idForWrite);
    await this.views.write(mappedBatch, options);
    for (const stateId of mappedBatch.deletedStates) this.deletedStates.add(stateId);
  }

  iterate(range: EngineRange): EngineIterator {
    return this.iterateMapped(this.engine, range);
  }

  openView(range: EngineRange, undo: UndoSpace): ViewIterator {
    const view = this.views.open(undo);
    const rows = this.iterateMapped(view, range);
    return { next: (count) => rows.next(count), close: async () => view.close(), debt: () => view.debt };
  }

  private iterateMapped(source: Pick<Engine, 'iterate'>, range: EngineRange): EngineIterator {
    const stateId = range.from.readUInt32BE();
    const mappings = this.mappingsByState.get(stateId);
    if (mappings === undefined) return source.iterate(range);
    const sources = sourcesOf(stateId, mappings, range);
    return new MergingIterator(source, range.isBackwards ? sources.reverse() : sources, (key) =>
      withStateId(key, stateId),
    );
  }

  async approximateSize(range: EngineRange): Promise<number> {
    const { engine } = this;
    const stateId = range.from.readUInt32BE();
    const mappings = this.mappingsByState.get(stateId);
    const ranges =
      mappings === undefined
        ? [range]
        : sourcesOf(stateId, mappings, range).flatMap((source) => ('filters' in source ? [] : source.ranges));
    const sizes = await Promise.all(
      ranges.map((physicalRange) => engine.approximateSize?.(physicalRange) ?? 0),
    );
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  async reclaimSpace(scope: ReclaimScope): Promise<boolean> {
    return (await this.engine.reclaimSpace?.(scope)) ?? false;
  }

  stats(): EngineStats {
    return this.engine.stats?.() ?? EMPTY_ENGINE_STATS;
  }

  stopWaiting(): void {
    this.engine.stopWaiting?.();
  }

  close(): Promise<void> {
    return this.engine.close();
  }

  private readonly idForWrite = (key: Buffer): number => {
    const physicalId = this.physicalIdOf(key);
    if (physicalId === undefined) invariant(false, 'write to a row that belongs to another state', { key });
    return physicalId;
  };

  /**
   * Returns the physical key to read. A read that started before a split may request rows that have since
   * moved; it then looks under the state's own id and finds nothing.
   */
  readonly keyForRead = (key: Buffer): Buffer =>
    this.mappingsByState.size === 0 ? key : withStateId(key, this.physicalIdOf(key) ?? stateIdOf(key));

  private physicalIdOf(key: Buffer): number | undefined {
    const stateId = stateIdOf(key);
    const mappings = this.mappingsByState.get(stateId);
    const position = mappings && positionOfRow(key, isByName(mappings[0]!.from));
    return position === undefined
      ? stateId
      : mappings!.find((mapping) => isWithin(position, mapping))?.physicalId;
  }
}

/** Rewrites the keys of a batch lazily, as the engine consumes its rows (`storage/engine/engine.ts`). */
class MappedBatch implements EngineBatch {
  /** The states whose mapping row this batch deletes. */
  readonly deletedStates = new Set<number>();

  constructor(
    private readonly batch: EngineBatch,
    private readonly idForWrite: (key: Buffer) => number,
  ) {}

  [Symbol.iterator](): Iterator<EngineWrite> {
    return this.mapWrites(this.batch);
  }

  *parts(): Iterable<EngineBatch> {
    for (const part of this.batch.parts?.() ?? [this.batch]) {
      if (part instanceof PackedBatch) yield* this.mapPacked(part);
      else yield this.mapWrites(part);
    }
  }

  /** Only records are packed. The write buffer still reads them, so their keys are changed in a copy. */
  private *mapPacked({ slabs }: PackedBatch): Iterable<PackedBatch> {
    const copy = new Slabs();
    for (const rows of slabs) {
      copy.addRows(rows);
      const slab = copy.all[0]!;
      for (let at = 0; at < rows.length; at += rowBytesAt(slab, at)) {
        const key = keyAt(slab, at);
        setStateId(key, this.idForWrite(key));
      }
      yield new PackedBatch(copy.contents());
      copy.release();
    }
  }

  private *mapWrites(batch: EngineBatch): Generator<EngineWrite> {
    for (const write of batch) {
      if (write.kind === 'delete' && isMappingKey(write.key)) this.deletedStates.add(parseNodeKey(write.key));
      const key = withStateId(write.key, this.idForWrite(write.key));
      yield write.kind === 'put' ? { kind: 'put', key, value: write.value } : { kind: 'delete', key };
    }
  }
}

function isMappingKey(key: Buffer): boolean {
  return key.readUInt32BE() === 0 && key.equals(nodeKey('parts', parseNodeKey(key)));
}

/**
 * Returns the position that determines which mapping a row belongs to, or undefined if the row is always
 * stored under the state's own id.
 */
export function positionOfRow(row: Buffer, byName: boolean): Position | undefined {
  const area = row.readUInt16BE(4);
  if (area < PAGE_AREA) return byName ? nameOfRecordKey(row) : area;
  if (area < EXPIRY_AREA) return byName ? generationOfPageKey(row).originPosition : area - PAGE_AREA;
  if (area === EXPIRY_AREA) return positionOfKey(parseExpiryKey(row).key, byName);
  if (area === POSTING_AREA) return positionOfKey(userKeyOfPosting(row), byName);
  return area === RECLAIM_AREA ? parseReclaimKey(row).originPosition : undefined;
}

/**
 * Returns the physical ranges that hold a range of the state's rows, in key order.
 *
 * The result has one source per mapping for the records, and again for the pages. The expiry rows and the
 * reclaim rows each form one source that merges and filters all physical ids. The last source holds the
 * remaining rows, which are under the state's own id.
 */
function sourcesOf(stateId: number, mappings: readonly RangeMapping[], range: EngineRange): Source[] {
  const ids = [...new Set(mappings.map(({ physicalId }) => physicalId))];
  const byName = isByName(mappings[0]!.from);
  const ownsRow =
    (physicalId: number) =>
    (key: Buffer): boolean => {
      const position = positionOfRow(key, byName)!;
      return mappings.some((mapping) => mapping.physicalId === physicalId && isWithin(position, mapping));
    };
  const byPosition = (area: number): Source[] =>
    mappings.map(({ from, to, physicalId }) => {
      const [first, end] = [positionKey(physicalId, area, from), positionKey(physicalId, area, to)];
      return { ranges: [clampRange(range, physicalId, first, end)] };
    });
  const between = (physicalId: number, area: number, next: number): EngineRange =>
    clampRange(range, physicalId, areaKey(physicalId, area), areaKey(physicalId, next));
  const filteredSource = (area: number, next: number): Source => ({
    ranges: ids.map((physicalId) => between(physicalId, area, next)),
    filters: ids.map(ownsRow),
  });
  const all: readonly Source[] = [
    ...byPosition(0),
    ...byPosition(PAGE_AREA),
    filteredSource(EXPIRY_AREA, RECLAIM_AREA),
    filteredSource(RECLAIM_AREA, UNMAPPED_AREA),
    { ranges: [between(stateId, UNMAPPED_AREA, AREA_END)] },
  ];
  return all.filter(({ ranges }) => ranges.some(({ from, to }) => Buffer.compare(from, to) < 0));
}

/** Translates `range` to the given physical id and clamps it to [first, end). */
function clampRange(range: EngineRange, physicalId: number, first: Buffer, end: Buffer): EngineRange {
  const extendsToEnd = range.to.readUInt32BE() !== range.from.readUInt32BE();
  const from = maxKey(withStateId(range.from, physicalId), first);
  const to = extendsToEnd ? end : minKey(withStateId(range.to, physicalId), end);
  return { ...range, from, to };
}

function maxKey(a: Buffer, b: Buffer): Buffer {
  return Buffer.compare(a, b) > 0 ? a : b;
}

function minKey(a: Buffer, b: Buffer): Buffer {
  return Buffer.compare(a, b) < 0 ? a : b;
}

/** Returns the first key of an area. For `AREA_END` it returns the first key of the next state id. */
function areaKey(physicalId: number, area: number): Buffer {
  const out = Buffer.alloc(6);
  out.writeUInt32BE(area === AREA_END ? physicalId + 1 : physicalId);
  out.writeUInt16BE(area % AREA_END, 4);
  return out;
}

function withStateId(key: Buffer, stateId: number): Buffer {
  if (stateIdOf(key) === stateId) return key;
  const out = Buffer.allocUnsafe(key.length);
  out.set(key);
  setStateId(out, stateId);
  return out;
}

/** Encodes each mapping as: interval (`slot/model/position.ts`) | u32 physical id. */
function encodeMappings(mappings: readonly RangeMapping[]): Buffer {
  const out = new ByteWriter();
  for (const mapping of mappings) {
    encodeInterval(out, mapping);
    out.u32(mapping.physicalId);
  }
  return out.finish();
}

function decodeMappings(bytes: Buffer): readonly RangeMapping[] {
  const input = new ByteReader(bytes);
  const mappings: RangeMapping[] = [];
  while (input.remaining > 0) mappings.push({ ...decodeInterval(input), physicalId: input.u32() });
  return mappings;
}
