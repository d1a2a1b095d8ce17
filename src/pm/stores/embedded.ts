/**
 * The embedded metadata store, for a single placement manager (PM) on one machine. It is a LevelDB directory
 * in which every transaction is one synced batch. The data is small, so it is loaded into memory when the
 * store opens, and the disk is only written after that.
 *
 * Transactions run one at a time. LevelDB locks its directory, so a second PM cannot open the same store, and
 * the only candidate is elected immediately. As in etcd, the leader key still gets a new revision with each
 * election.
 */

import { dirname } from 'node:path';
import { ClassicLevel } from 'classic-level';
import type { Env } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { syncDirectory } from '../../util/sync-directory.js';
import {
  type Campaign,
  type CampaignHandlers,
  LEADER_KEY,
  type MetadataStore,
  type StoreChange,
  type StoreCompare,
  StoreError,
  type StoreRecord,
  type StoreView,
  type StoreWrite,
  type TxnResult,
  type Watch,
  type WatchHandlers,
} from '../store.js';
import { RevisionedMap, WatchList } from './in-memory.js';

/**
 * The LevelDB key of the store's revision, and the key prefix of the records. `readAll` scans up to `>`, the
 * character after `=`.
 */
const REVISION_KEY = '!revision';
const RECORD_PREFIX = '=';

/**
 * LevelDB's MANIFEST and LOG files grow by about 1 KiB per MiB written, and are replaced only when the
 * database is opened.
 */
const REOPEN_AFTER_BYTES = 1024 * 1024 * 1024;

export interface StoredRecord {
  readonly value: string;
  readonly revision: number;
}

export class EmbeddedStore implements MetadataStore {
  get unavailableReason(): string | undefined {
    return this.writeError;
  }

  private readonly watches: WatchList;
  private txnQueue: Promise<unknown> = Promise.resolve();
  private writeError: string | undefined;
  private campaigning = false;
  private writtenBytes = 0;

  private constructor(
    private readonly database: ClassicLevel<string, string>,
    private readonly map: RevisionedMap,
    private readonly env: Env,
    private readonly reopenAfterBytes: number,
  ) {
    this.watches = new WatchList(env);
  }

  static async open(
    directory: string,
    env: Env,
    reopenAfterBytes = REOPEN_AFTER_BYTES,
  ): Promise<EmbeddedStore> {
    const database = new ClassicLevel<string, string>(directory);
    try {
      await database.open();
    } catch (error) {
      throw new StoreError(describeOpenError(directory, error));
    }
    await makeDurable(database, directory);
    return new EmbeddedStore(database, await readAll(database), env, reopenAfterBytes);
  }

  async get(key: string): Promise<StoreRecord | undefined> {
    return this.map.get(key);
  }

  async list(prefix: string): Promise<StoreView> {
    return this.map.list(prefix);
  }

  txn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult> {
    const result = this.txnQueue.then(() => this.runTxn(compares, writes));
    this.txnQueue = result.catch(() => undefined);
    return result;
  }

  watch(prefix: string, handlers: WatchHandlers): Watch {
    return this.watches.add(prefix, this.map.list(prefix), handlers);
  }

  campaign(candidate: string, handlers: CampaignHandlers): Campaign {
    this.campaigning = true;
    void this.elect(candidate, handlers);
    return {
      resign: async () => {
        this.campaigning = false;
        const leaderRecord = this.map.get(LEADER_KEY);
        if (leaderRecord) await this.txn([leaderRecord], [{ kind: 'delete', key: LEADER_KEY }]);
      },
    };
  }

  async close(): Promise<void> {
    this.watches.clear();
    await this.txnQueue;
    await this.database.close();
  }

  private async elect(candidate: string, handlers: CampaignHandlers): Promise<void> {
    try {
      const result = await this.txn([], [{ kind: 'put', key: LEADER_KEY, value: candidate }]);
      if (!this.campaigning || result.kind === 'conflict') return;
      handlers.onLeader(candidate);
      handlers.onElected({ key: LEADER_KEY, revision: result.revision });
    } catch (error) {
      handlers.onLost(String(error));
    }
  }

  private async runTxn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult> {
    // A failed write may or may not have reached the disk, and only reopening the store reveals which.
    if (this.writeError !== undefined) throw new StoreError(this.writeError);
    if (!this.map.satisfies(compares)) return { kind: 'conflict' };
    const changes = this.map.plan(writes);
    const { revision } = this.map;
    if (changes.length > 0) await this.save(changes);
    invariant(this.map.revision === revision, 'two store transactions ran concurrently', {
      before: revision,
      now: this.map.revision,
    });
    this.map.apply(changes);
    this.watches.publish(changes);
    return { kind: 'committed', revision: this.map.revision };
  }

  private async save(changes: readonly StoreChange[]): Promise<void> {
    try {
      if (this.writtenBytes >= this.reopenAfterBytes) await this.reopen();
      const batch = this.database.batch();
      batch.put(REVISION_KEY, String(this.map.revision + 1));
      for (const change of changes) {
        const key = RECORD_PREFIX + (change.kind === 'delete' ? change.key : change.record.key);
        const value = change.kind === 'delete' ? undefined : encodeRecord(change.record);
        if (value === undefined) batch.del(key);
        else batch.put(key, value);
        this.writtenBytes += key.length + (value?.length ?? 0);
      }
      await batch.write({ sync: true });
    } catch (error) {
      this.writeError = `failed to write the metadata (${String(error)}); fix the disk problem and restart PM`;
      this.env.log.error(this.writeError);
      throw new StoreError(this.writeError);
    }
  }

  private async reopen(): Promise<void> {
    this.writtenBytes = 0;
    await this.database.close();
    await this.database.open();
  }
}

function encodeRecord(record: StoreRecord): string {
  return JSON.stringify({ value: record.value, revision: record.revision } satisfies StoredRecord);
}

/**
 * Syncs a new database and its directory entry. Otherwise the database may fail to open after a power
 * failure.
 */
async function makeDurable(database: ClassicLevel<string, string>, directory: string): Promise<void> {
  if ((await database.get(REVISION_KEY)) !== undefined) return;
  await database.put(REVISION_KEY, '0', { sync: true });
  for (const path of [directory, dirname(directory)]) await syncDirectory(path);
}

async function readAll(database: ClassicLevel<string, string>): Promise<RevisionedMap> {
  const revision = Number((await database.get(REVISION_KEY)) ?? 0);
  const records: StoreRecord[] = [];
  for await (const [key, text] of database.iterator({ gte: RECORD_PREFIX, lt: '>' })) {
    const stored = JSON.parse(text) as StoredRecord;
    records.push({ key: key.slice(RECORD_PREFIX.length), value: stored.value, revision: stored.revision });
  }
  return new RevisionedMap(revision, records);
}

function describeOpenError(directory: string, error: unknown): string {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  if (cause instanceof Error && 'code' in cause && cause.code === 'LEVEL_LOCKED') {
    return `${directory} is in use by another process`;
  }
  return `${directory} could not be opened: ${cause instanceof Error ? cause.message : String(cause)}`;
}
