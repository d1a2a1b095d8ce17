/**
 * Packs: objects of a few megabytes, in which pieces of many slots lie one behind the other. A store would be slow with an object for each
 * slot's last few entries.
 *
 * A run that ends without a manifest removes its packs. For one that is killed `unfinished/<run>` stays, and a later run removes its packs:
 * a day after the mark was last renewed, which a run does as long as it lives.
 */
import { crc32c } from '@node-rs/crc32';
import type { Env } from '../runtime/env.js';
import { PACKS, type Piece } from './manifest.js';
import type { BackupStore } from './store.js';

const PACK_BYTES = 8 * 1024 * 1024;
/** Packs that are being sent. With this many `add` waits. */
const UNDER_WAY_MAX = 4;
const UNFINISHED = 'unfinished/';
const RENEW_MS = 60 * 60_000;
const ABANDONED_MS = 24 * RENEW_MS;

export class PackWriter {
  /** Bytes of all pieces. */
  bytes = 0;
  private readonly run: string;
  private number = 0;
  private parts: Buffer[] = [];
  private filled = 0;
  private readonly underWay = new Set<Promise<void>>();
  private markedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly store: BackupStore,
    private readonly env: Pick<Env, 'random' | 'wallMs'>,
  ) {
    const { random } = env;
    this.run = [random.u32(), random.u32()].map((word) => word.toString(16).padStart(8, '0')).join('');
  }

  /** Answers the piece's place. The piece is in the store once `finish` has resolved. */
  async add(bytes: Buffer): Promise<Piece> {
    const piece = { pack: this.name, at: this.filled, bytes: bytes.length, checksum: crc32c(bytes) };
    this.parts.push(bytes);
    this.filled += bytes.length;
    this.bytes += bytes.length;
    if (this.filled >= PACK_BYTES) this.send();
    while (this.underWay.size >= UNDER_WAY_MAX) await Promise.race(this.underWay);
    return piece;
  }

  /** Once this has resolved, a manifest may name the packs. */
  async finish(): Promise<void> {
    if (this.filled > 0) this.send();
    await Promise.all(this.underWay);
    if (this.number === 0) return;
    await this.checkMark();
    await this.store.remove(this.mark);
  }

  /** Removes the packs, as the run ends without a manifest. */
  async discard(): Promise<void> {
    await Promise.allSettled(this.underWay);
    if (this.number > 0) await removeRun(this.store, this.run);
  }

  private get name(): string {
    return `${PACKS}${this.run}-${this.number}`;
  }

  private get mark(): string {
    return UNFINISHED + this.run;
  }

  private async put(name: string, bytes: Buffer): Promise<void> {
    const nowMs = this.env.wallMs();
    if (nowMs - this.markedAtMs >= RENEW_MS) {
      const isFirst = this.markedAtMs === Number.NEGATIVE_INFINITY;
      this.markedAtMs = nowMs;
      if (!isFirst) await this.checkMark();
      await this.store.put(this.mark, Buffer.from(new Date(nowMs).toISOString()));
    }
    await this.store.put(name, bytes);
  }

  private async checkMark(): Promise<void> {
    if ((await this.store.get(this.mark)) === undefined)
      throw new Error('the backup stood still for a day, and another run has removed what it had written');
  }

  private send(): void {
    const sending = this.put(this.name, Buffer.concat(this.parts, this.filled));
    this.number++;
    this.parts = [];
    this.filled = 0;
    this.underWay.add(sending);
    // A failed one stays in the list: the next caller that waits gets its error.
    sending.then(
      () => this.underWay.delete(sending),
      () => {},
    );
  }
}

/** Removes the packs of runs that were killed. */
export async function removeAbandoned(store: BackupStore, nowMs: number): Promise<void> {
  for (const mark of await store.list(UNFINISHED)) {
    const markedAtMs = Date.parse(String(await store.get(mark)));
    if (nowMs - markedAtMs >= ABANDONED_MS) await removeRun(store, mark.slice(UNFINISHED.length));
  }
}

/** The mark goes first: a run that is alive after all finds it missing, and writes no manifest. */
async function removeRun(store: BackupStore, run: string): Promise<void> {
  await store.remove(UNFINISHED + run);
  for (const pack of await store.list(`${PACKS}${run}-`)) await store.remove(pack);
}

/** Reads pieces. Most lie side by side in few packs, so the last pack is kept. */
export class PackReader {
  private readonly packs = new Map<string, Promise<Buffer | undefined>>();

  constructor(private readonly store: BackupStore) {}

  /** Rejects when the bytes are not those that were written. */
  async read({ pack, at, bytes, checksum }: Piece): Promise<Buffer> {
    const whole = await this.open(pack);
    const piece = whole?.subarray(at, at + bytes);
    if (piece?.length !== bytes || crc32c(piece) !== checksum)
      throw new Error(
        `${pack} is ${whole === undefined ? 'missing in' : 'not what was written to'} the backup`,
      );
    return piece;
  }

  private open(pack: string): Promise<Buffer | undefined> {
    const known = this.packs.get(pack) ?? this.store.get(pack);
    this.packs.delete(pack);
    this.packs.set(pack, known);
    for (const oldest of this.packs.keys()) {
      if (this.packs.size <= PACKS_KEPT) break;
      this.packs.delete(oldest);
    }
    return known;
  }
}

const PACKS_KEPT = 8;
