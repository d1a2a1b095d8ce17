/**
 * Writes and reads packs: backup objects of a few megabytes that hold data from many slots, concatenated.
 * Packing avoids the cost of a separate object for each slot's few new log entries.
 *
 * A backup that fails before writing its manifest deletes its own packs. To clean up after a backup that was
 * killed, each backup maintains an in-progress marker, `unfinished/<id>`, and refreshes it while it runs. A
 * later backup deletes the packs of any marker that has not been refreshed for a day.
 */
import { crc32c } from '@node-rs/crc32';
import type { Env } from '../runtime/env.js';
import { type Extent, PACKS_PREFIX } from './manifest.js';
import type { BackupStore } from './store.js';

const PACK_BYTES = 8 * 1024 * 1024;
/** Maximum number of concurrent pack uploads. At this limit, `add` blocks. */
const UPLOADS_IN_FLIGHT_MAX = 4;
const MARKER_PREFIX = 'unfinished/';
const MARKER_REFRESH_MS = 60 * 60_000;
const ABANDONED_AFTER_MS = 24 * MARKER_REFRESH_MS;

export class PackWriter {
  /** Total number of bytes added. */
  bytes = 0;
  private readonly backupId: string;
  private packNumber = 0;
  private chunks: Buffer[] = [];
  private bufferedBytes = 0;
  private readonly uploads = new Set<Promise<void>>();
  private markerTimeMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly store: BackupStore,
    private readonly env: Pick<Env, 'random' | 'wallMs'>,
  ) {
    const { random } = env;
    this.backupId = [random.u32(), random.u32()].map((word) => word.toString(16).padStart(8, '0')).join('');
  }

  /**
   * Appends the bytes to the current pack and returns their location. They are only guaranteed to be in the
   * store after `finish` resolves.
   */
  async add(bytes: Buffer): Promise<Extent> {
    const extent = { pack: this.name, at: this.bufferedBytes, bytes: bytes.length, checksum: crc32c(bytes) };
    this.chunks.push(bytes);
    this.bufferedBytes += bytes.length;
    this.bytes += bytes.length;
    if (this.bufferedBytes >= PACK_BYTES) this.uploadPack();
    while (this.uploads.size >= UPLOADS_IN_FLIGHT_MAX) await Promise.race(this.uploads);
    return extent;
  }

  /**
   * Uploads the remaining data and removes the marker. A manifest may reference the packs only after this
   * resolves.
   */
  async finish(): Promise<void> {
    if (this.bufferedBytes > 0) this.uploadPack();
    await Promise.all(this.uploads);
    if (this.packNumber === 0) return;
    await this.checkMarker();
    await this.store.remove(this.markerName);
  }

  /** Deletes the packs of a backup that will not write a manifest. */
  async discard(): Promise<void> {
    await Promise.allSettled(this.uploads);
    if (this.packNumber > 0) await removeBackupPacks(this.store, this.backupId);
  }

  private get name(): string {
    return `${PACKS_PREFIX}${this.backupId}-${this.packNumber}`;
  }

  private get markerName(): string {
    return MARKER_PREFIX + this.backupId;
  }

  private async put(name: string, bytes: Buffer): Promise<void> {
    const nowMs = this.env.wallMs();
    if (nowMs - this.markerTimeMs >= MARKER_REFRESH_MS) {
      const isFirst = this.markerTimeMs === Number.NEGATIVE_INFINITY;
      this.markerTimeMs = nowMs;
      if (!isFirst) await this.checkMarker();
      await this.store.put(this.markerName, Buffer.from(new Date(nowMs).toISOString()));
    }
    await this.store.put(name, bytes);
  }

  private async checkMarker(): Promise<void> {
    if ((await this.store.get(this.markerName)) === undefined)
      throw new Error(
        'backup aborted: it stalled for more than a day, and its partial data was deleted by another backup',
      );
  }

  private uploadPack(): void {
    const upload = this.put(this.name, Buffer.concat(this.chunks, this.bufferedBytes));
    this.packNumber++;
    this.chunks = [];
    this.bufferedBytes = 0;
    this.uploads.add(upload);
    // A failed upload stays in the set, so that the next caller that waits for it receives the error.
    upload.then(
      () => this.uploads.delete(upload),
      () => {},
    );
  }
}

/** Deletes the packs of backups that were killed. */
export async function removeAbandoned(store: BackupStore, nowMs: number): Promise<void> {
  for (const markerName of await store.list(MARKER_PREFIX)) {
    const markerTimeMs = Date.parse(String(await store.get(markerName)));
    if (nowMs - markerTimeMs >= ABANDONED_AFTER_MS)
      await removeBackupPacks(store, markerName.slice(MARKER_PREFIX.length));
  }
}

/**
 * Deletes the marker first. If the backup is in fact still running, it notices the missing marker and does
 * not write a manifest.
 */
async function removeBackupPacks(store: BackupStore, backupId: string): Promise<void> {
  await store.remove(MARKER_PREFIX + backupId);
  for (const pack of await store.list(`${PACKS_PREFIX}${backupId}-`)) await store.remove(pack);
}

/**
 * Reads extents from packs. Caches the most recently used packs, because most extents are adjacent within a
 * few packs.
 */
export class PackReader {
  private readonly packs = new Map<string, Promise<Buffer | undefined>>();

  constructor(private readonly store: BackupStore) {}

  /** Reads an extent. Rejects if its pack is missing or the checksum does not match. */
  async read({ pack, at, bytes, checksum }: Extent): Promise<Buffer> {
    const contents = await this.open(pack);
    const extent = contents?.subarray(at, at + bytes);
    if (extent?.length !== bytes || crc32c(extent) !== checksum)
      throw new Error(`backup object ${pack} is ${contents === undefined ? 'missing' : 'corrupt'}`);
    return extent;
  }

  private open(pack: string): Promise<Buffer | undefined> {
    const cached = this.packs.get(pack) ?? this.store.get(pack);
    this.packs.delete(pack);
    this.packs.set(pack, cached);
    for (const oldest of this.packs.keys()) {
      if (this.packs.size <= CACHED_PACKS_MAX) break;
      this.packs.delete(oldest);
    }
    return cached;
  }
}

const CACHED_PACKS_MAX = 8;
