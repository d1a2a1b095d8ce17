/**
 * Lets one process at a time write to a backup location, without locks or conditional writes.
 *
 * A writer takes an id that is higher than all others, stores it as `writers/<id>`, and only then reads the catalog.
 * A record counts as committed if no higher id exists after it was stored, because any later writer will then read
 * it. All object names contain their writer's id, so a displaced writer overwrites nothing with other contents. The newest process always
 * wins, and therefore never waits for one that was killed.
 */
import { type Env, pause } from '../../runtime/env.js';
import type { BackupStore } from '../store.js';
import { listRecords } from './records.js';

const WRITERS_PREFIX = 'writers/';
const WORD_DIGITS = 8;
const REFRESH_MS = 20_000;
/** A displaced writer takes over again if its successor's marker has not changed for this long. */
const SILENCE_MS_MAX = 3 * REFRESH_MS;
const POLL_MS = 1000;

/**
 * A marker contains one of these words and the time at which it was written. A writer is `busy` with work that will
 * end, whereas it may be `following` the logs for ever.
 */
type Activity = 'busy' | 'following' | 'done';

export class Displaced extends Error {
  override readonly name = 'Displaced';

  constructor() {
    super('another backup process has taken over this location');
  }
}

export class Fence {
  private refreshedMs = 0;
  private activity: Activity = 'busy';

  private constructor(
    private readonly store: BackupStore,
    private readonly env: Env,
    readonly writer: string,
  ) {}

  static async acquire(store: BackupStore, env: Env): Promise<Fence> {
    const writers = await listWriters(store);
    // A copy of the location may have newer records than markers.
    const newest = [writers.at(-1) ?? '0', (await listRecords(store)).at(-1)?.writer ?? '0'].sort()[1]!;
    const words = [Number.parseInt(newest.slice(0, WORD_DIGITS), 16) + 1, env.random.u32()];
    const writer = words.map((word) => word.toString(16).padStart(WORD_DIGITS, '0')).join('');
    const fence = new Fence(store, env, writer);
    await fence.mark('busy');
    for (const older of writers) await store.remove(WRITERS_PREFIX + older);
    return fence;
  }

  /** Rejects with `Displaced` if a newer writer exists. */
  async check(): Promise<void> {
    if ((await listWriters(this.store)).at(-1) !== this.writer) throw new Displaced();
  }

  async refreshIfDue(activity = this.activity): Promise<void> {
    if (activity === this.activity && this.env.monotonicMs() < this.refreshedMs + REFRESH_MS) return;
    await this.check();
    await this.mark(activity);
  }

  release(): Promise<void> {
    return this.mark('done');
  }

  private mark(activity: Activity): Promise<void> {
    this.activity = activity;
    this.refreshedMs = this.env.monotonicMs();
    return this.store.put(WRITERS_PREFIX + this.writer, Buffer.from(`${activity} ${this.env.wallMs()}\n`));
  }
}

/**
 * Waits until the newest writer has finished or died. A single backup does not wait for a continuous one, and two
 * continuous ones take turns, because they may have different tables.
 */
export async function awaitTurn(store: BackupStore, env: Env, isContinuous: boolean): Promise<void> {
  let seen = { marker: '', atMs: env.monotonicMs() };
  while (env.monotonicMs() < seen.atMs + SILENCE_MS_MAX) {
    await pause(env, POLL_MS);
    const writer = (await listWriters(store)).at(-1);
    if (writer === undefined) return;
    const marker = String(await store.get(WRITERS_PREFIX + writer));
    if (marker.startsWith('done') || (!isContinuous && marker.startsWith('following'))) return;
    if (marker !== seen.marker && !marker.startsWith('following')) seen = { marker, atMs: env.monotonicMs() };
  }
}

async function listWriters(store: BackupStore): Promise<string[]> {
  const names = await store.list(WRITERS_PREFIX);
  return names.map((name) => name.slice(WRITERS_PREFIX.length)).filter((id) => /^[0-9a-f]{16}$/.test(id));
}
