/**
 * Names and reads *packs*, the objects that hold a backup's data.
 *
 * - `logs/<offset>-<writer>` has the new entries of many groups. The catalog has the checksum of each extent.
 * - `packs/<snapshot>-<writer>-<number>` has a part of one snapshot's rows, and then a CRC32C of its name and rows.
 */
import { crc32c } from '@node-rs/crc32';
import { type Row, RowAssembler } from '../../slot/snapshot/row-stream.js';
import type { BackupStore } from '../store.js';
import type { Extent, PackedSnapshot, Snapshot } from './history.js';

export const LOGS_PREFIX = 'logs/';
export const PACKS_PREFIX = 'packs/';
export const CHECKSUM_BYTES = 4;
const OFFSET_DIGITS = 16;
const SNAPSHOT_DIGITS = 10;
const PACKS_AHEAD = 2;
const EXTENTS_AHEAD = 8;

export class CorruptObject extends Error {
  override readonly name = 'CorruptObject';

  constructor(object: string, contents: Buffer | undefined) {
    super(`backup object ${object} is ${contents === undefined ? 'missing' : 'corrupt'}`);
  }
}

export function ignoreCorrupt(error: unknown): undefined {
  if (!(error instanceof CorruptObject)) throw error;
}

export function logPackName(offset: number, writer: string): string {
  return `${LOGS_PREFIX}${String(offset).padStart(OFFSET_DIGITS, '0')}-${writer}`;
}

type SnapshotId = Pick<PackedSnapshot, 'number' | 'writer'>;

export function snapshotPrefix({ number, writer }: SnapshotId): string {
  return `${PACKS_PREFIX}${String(number).padStart(SNAPSHOT_DIGITS, '0')}-${writer}-`;
}

export function snapshotPackName(snapshot: SnapshotId, pack: number): string {
  return snapshotPrefix(snapshot) + pack;
}

export function snapshotPackNames(snapshot: PackedSnapshot): string[] {
  return Array.from({ length: snapshot.packs }, (_, pack) => snapshotPackName(snapshot, pack));
}

/** Returns a pack's writer, and its offset or snapshot number. Returns undefined for any other object. */
export function parsePackName(
  name: string,
): { readonly number: number; readonly writer: string } | undefined {
  const match = /^(?:logs\/(\d{16})|packs\/(\d{10}))-([0-9a-f]{16})\b/.exec(name);
  return match === null ? undefined : { number: Number(match[1] ?? match[2]), writer: match[3]! };
}

export function packChecksum(name: string, rows: Buffer): number {
  return crc32c(rows, crc32c(name));
}

/** Every method rejects with `CorruptObject` if data is missing or does not match its checksum. */
export class PackReader {
  bytes = 0;

  constructor(
    private readonly store: BackupStore,
    private readonly onRead: () => void = () => {},
  ) {}

  async extent({ pack, at, bytes, checksum }: Extent): Promise<Buffer> {
    const contents = await this.store.get(pack, { at, bytes });
    if (contents?.length !== bytes || crc32c(contents) !== checksum) throw new CorruptObject(pack, contents);
    return this.count(contents);
  }

  extents(extents: Iterable<Extent>): AsyncIterable<Buffer> {
    return readAhead(extents, EXTENTS_AHEAD, (extent) => this.extent(extent));
  }

  async snapshotPack(name: string): Promise<Buffer> {
    const contents = await this.store.get(name);
    if (contents === undefined || contents.length < CHECKSUM_BYTES) throw new CorruptObject(name, contents);
    const rows = contents.subarray(0, -CHECKSUM_BYTES);
    if (contents.readUInt32BE(rows.length) !== packChecksum(name, rows))
      throw new CorruptObject(name, contents);
    return this.count(rows);
  }

  async *rows(snapshot: Snapshot): AsyncGenerator<readonly Row[], void> {
    const assembler = new RowAssembler();
    const chunks =
      'rows' in snapshot
        ? this.extents(snapshot.rows)
        : readAhead(snapshotPackNames(snapshot), PACKS_AHEAD, (name) => this.snapshotPack(name));
    for await (const chunk of chunks) yield assembler.add(chunk);
    if (!assembler.isComplete) throw new Error('a snapshot in the backup ends in the middle of a row');
  }

  private count(contents: Buffer): Buffer {
    this.bytes += contents.length;
    this.onRead();
    return contents;
  }
}

/** Yields the results in order, with up to `limit` reads in flight. */
export async function* readAhead<Item, Result>(
  items: Iterable<Item>,
  limit: number,
  read: (item: Item) => Promise<Result>,
): AsyncGenerator<Result, void> {
  const reads: Promise<Result>[] = [];
  for (const item of items) {
    const reading = read(item);
    // The error is thrown when it is this read's turn.
    reading.catch(() => {});
    if (reads.push(reading) >= limit) yield await reads.shift()!;
  }
  for (const reading of reads) yield await reading;
}
