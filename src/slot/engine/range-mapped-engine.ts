/**
 * Lets a split or a merge give rows to another slot without copying them.
 *
 * A *state* is one replica's data, and the key of each of its rows begins with a state id (docs/key-layout.md). After a split or a merge the rows
 * keep the id that they were written under, though they belong to a state with another id.
 *
 * This is an Engine on top of another Engine. Callers read and write a state under its own id, in the order of its keys. For a state in
 * *parts*, an extra row lists which interval of keys lies under which id; this layer puts that id into the keys, and skips rows of other
 * states. Records and pages are sorted by position in the table, so a part of them is one range. Expiry and reclaim rows are sorted
 * otherwise: all of them are read under each id, and filtered.
 *
 * Invariants: no row belongs to the parts of two states. A page lies in the part of its *home*, the position of the key that it was made for
 * (model/page-keys.ts). A renamed key keeps its pages, so they are copied before a split that would separate them from it (node/splits/splits.ts).
 */

import { PARTED_ROWS } from '../../storage/engine/checksum-engine.js';
import type {
  Engine,
  EngineBatch,
  EngineIterator,
  EngineRange,
  EngineWrite,
  ReclaimScope,
  WriteOptions,
} from '../../storage/engine/engine.js';
import { ReadViews, type UndoSpace, type ViewableEngine } from '../../storage/engine/read-view.js';
import { allRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { ByteReader, ByteWriter, packed } from '../../util/bytes.js';
import {
  nodeAreaRange,
  nodeKey,
  parseExpiryKey,
  parseNodeKey,
  parseRecordKey,
  positionKey,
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
import { RowsInOrder, type Source } from './merging-iterator.js';

/** An interval of keys, and the state id under which their rows lie. */
export interface StatePart extends Interval {
  readonly under: number;
}

// The u16 after the state id says which kind of row a key names. These kinds follow records and pages; `OWN` rows always lie under the state's own id.
const EXPIRIES = 0x8000;
const RECLAIMS = 0x9000;
const OWN = 0xa000;
const END = 0x10000;

export class PartedEngine implements ViewableEngine {
  /** States whose parts are deleted. Until the next handover they can still be read: a slot uses its old state until it has the new one. */
  private readonly left = new Set<number>();
  /** Views track the keys under which rows are stored, so a view stays valid when a split or a merge hands its rows to another state. */
  private readonly views: ReadViews;

  /** `parted` are the parts that `open` has found. */
  constructor(
    private readonly engine: Engine,
    private readonly parted = new Map<number, readonly StatePart[]>(),
  ) {
    this.views = new ReadViews(engine);
  }

  static async open(engine: Engine): Promise<PartedEngine> {
    const rows = await allRows(engine, nodeAreaRange('parts'));
    return new PartedEngine(
      engine,
      new Map(rows.map(([key, value]) => [parseNodeKey(key), decodeParts(value)])),
    );
  }

  /** A state's parts, in order. `whole` is the interval of the whole table. */
  partsOf(stateId: number, whole: Interval): readonly StatePart[] {
    return this.parted.get(stateId) ?? [{ ...whole, under: stateId }];
  }

  /** Sets where the state's rows lie from now on. The writes belong into the batch that first names the state. */
  lay(stateId: number, parts: readonly StatePart[]): readonly EngineWrite[] {
    for (const left of this.left) this.parted.delete(left);
    this.left.clear();
    this.parted.set(stateId, parts);
    return [{ kind: 'put', key: nodeKey('parts', stateId), value: encodeParts(parts) }, PARTED_ROWS];
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.engine.get(this.found(key));
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.engine.getMany(this.parted.size === 0 ? keys : keys.map(this.found));
  }

  async write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    if (this.parted.size === 0) return this.views.write(batch, options);
    const placed = new PlacedBatch(batch, this.placed);
    await this.views.write(placed, options);
    for (const stateId of placed.left) this.left.add(stateId);
  }

  iterate(range: EngineRange): EngineIterator {
    return this.iterateParts(this.engine, range);
  }

  openView(range: EngineRange, undo: UndoSpace): EngineIterator {
    const view = this.views.open(undo);
    const rows = this.iterateParts(view, range);
    return { next: (count) => rows.next(count), close: async () => view.close() };
  }

  private iterateParts(source: Pick<Engine, 'iterate'>, range: EngineRange): EngineIterator {
    const stateId = range.from.readUInt32BE();
    const parts = this.parted.get(stateId);
    if (parts === undefined) return source.iterate(range);
    const sources = sourcesOf(stateId, parts, range);
    return new RowsInOrder(source, range.isBackwards ? sources.reverse() : sources, (key) =>
      withState(key, stateId),
    );
  }

  async sizeOf(range: EngineRange): Promise<number> {
    const { engine } = this;
    const stateId = range.from.readUInt32BE();
    const parts = this.parted.get(stateId);
    const ranges =
      parts === undefined
        ? [range]
        : sourcesOf(stateId, parts, range).flatMap((source) => ('keeps' in source ? [] : source.ranges));
    const sizes = await Promise.all(ranges.map((one) => engine.sizeOf?.(one) ?? 0));
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  async reclaimSpace(scope: ReclaimScope): Promise<boolean> {
    return (await this.engine.reclaimSpace?.(scope)) ?? false;
  }

  stopWaiting(): void {
    this.engine.stopWaiting?.();
  }

  close(): Promise<void> {
    return this.engine.close();
  }

  private readonly placed = (key: Buffer): Buffer => {
    const placed = this.placeOf(key);
    invariant(placed !== undefined, 'a row of another state', { key });
    return placed;
  };

  /** Where to look for a row. A read that began before a split may ask for rows that have gone: under the state's own id it finds nothing. */
  private readonly found = (key: Buffer): Buffer => this.placeOf(key) ?? key;

  private placeOf(key: Buffer): Buffer | undefined {
    const parts = this.parted.get(key.readUInt32BE());
    const position = parts && positionOfRow(key, isByName(parts[0]!.from));
    if (position === undefined) return key;
    const part = parts!.find((one) => isWithin(position, one));
    return part && withState(key, part.under);
  }
}

/** Rewrites a batch's keys lazily, as the engine asks for its rows (storage/engine/engine.ts). */
class PlacedBatch implements EngineBatch {
  /** States whose parts this batch deletes. */
  readonly left = new Set<number>();

  constructor(
    private readonly batch: EngineBatch,
    private readonly placed: (key: Buffer) => Buffer,
  ) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const write of this.batch) {
      if (write.kind === 'delete' && isPartsKey(write.key)) this.left.add(parseNodeKey(write.key));
      yield { ...write, key: this.placed(write.key) };
    }
  }
}

function isPartsKey(key: Buffer): boolean {
  return key.readUInt32BE() === 0 && key.equals(nodeKey('parts', parseNodeKey(key)));
}

/** The position that decides where a state's row lies; undefined when it always lies under the state's own id. */
export function positionOfRow(row: Buffer, byName: boolean): Position | undefined {
  const area = row.readUInt16BE(4);
  if (area < PAGE_AREA) return byName ? packed(parseRecordKey(row).key) : area;
  if (area < EXPIRIES) return byName ? generationOfPageKey(row).home : area - PAGE_AREA;
  if (area === EXPIRIES) return positionOfKey(parseExpiryKey(row).key, byName);
  return area === RECLAIMS ? parseReclaimKey(row).home : undefined;
}

/** The engine's ranges that hold a range of the state's rows, in order. */
function sourcesOf(stateId: number, parts: readonly StatePart[], range: EngineRange): Source[] {
  const ids = [...new Set(parts.map(({ under }) => under))];
  const byName = isByName(parts[0]!.from);
  const isOwn =
    (under: number) =>
    (key: Buffer): boolean => {
      const position = positionOfRow(key, byName)!;
      return parts.some((part) => part.under === under && isWithin(position, part));
    };
  const byPosition = (area: number): Source[] =>
    parts.map(({ from, to, under }) => {
      const [first, end] = [positionKey(under, area, from), positionKey(under, area, to)];
      return { ranges: [cut(range, under, first, end)] };
    });
  const between = (under: number, area: number, next: number): EngineRange =>
    cut(range, under, areaKey(under, area), areaKey(under, next));
  const inOtherOrder = (area: number, next: number): Source => ({
    ranges: ids.map((under) => between(under, area, next)),
    keeps: ids.map(isOwn),
  });
  const all: readonly Source[] = [
    ...byPosition(0),
    ...byPosition(PAGE_AREA),
    inOtherOrder(EXPIRIES, RECLAIMS),
    inOtherOrder(RECLAIMS, OWN),
    { ranges: [between(stateId, OWN, END)] },
  ];
  return all.filter(({ ranges }) => ranges.some(({ from, to }) => Buffer.compare(from, to) < 0));
}

/** The part of the range between these keys, under this id. */
function cut(range: EngineRange, under: number, first: Buffer, end: Buffer): EngineRange {
  const isToTheEnd = range.to.readUInt32BE() !== range.from.readUInt32BE();
  const from = later(withState(range.from, under), first);
  const to = isToTheEnd ? end : earlier(withState(range.to, under), end);
  return { ...range, from, to };
}

function later(one: Buffer, other: Buffer): Buffer {
  return Buffer.compare(one, other) > 0 ? one : other;
}

function earlier(one: Buffer, other: Buffer): Buffer {
  return Buffer.compare(one, other) < 0 ? one : other;
}

/** The first key of an area; for `END` the first key of the next id. */
function areaKey(under: number, area: number): Buffer {
  const out = Buffer.alloc(6);
  out.writeUInt32BE(area === END ? under + 1 : under);
  out.writeUInt16BE(area % END, 4);
  return out;
}

function withState(key: Buffer, stateId: number): Buffer {
  const out = Buffer.from(key);
  out.writeUInt32BE(stateId);
  return out;
}

/** For each part: its interval (position.ts) | u32 under. */
function encodeParts(parts: readonly StatePart[]): Buffer {
  const out = new ByteWriter();
  for (const part of parts) {
    encodeInterval(out, part);
    out.u32(part.under);
  }
  return out.finish();
}

function decodeParts(bytes: Buffer): readonly StatePart[] {
  const input = new ByteReader(bytes);
  const parts: StatePart[] = [];
  while (input.remaining > 0) parts.push({ ...decodeInterval(input), under: input.u32() });
  return parts;
}
