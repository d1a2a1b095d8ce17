/**
 * Writes the data directory that a salvage produces, with a new storage engine and binlog. The identity is written
 * last, so a node cannot take an unfinished directory for its own.
 */
import { cp, open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Env } from '../../runtime/env.js';
import { SALVAGE_RECORD } from '../../slot/model/internal-records.js';
import { internalKey } from '../../slot/model/key-encoding.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import { openBinlog } from '../../storage/binlog/recovery.js';
import { openChecksumEngine } from '../../storage/engine/checksum-engine.js';
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { openLevelEngine } from '../../storage/engine/level-engine.js';
import { nodeFiles } from '../../storage/node-files.js';
import { VALUE_LOG_SETTINGS } from '../../storage/values/options.js';
import { openValueLogEngine } from '../../storage/values/value-log-engine.js';
import { closeInOrder, closeQuietly } from '../../util/closing.js';
import { BOOT_FILE, IDENTITY_FILE, LOCAL_NODES_DIRECTORY } from '../identity/data-directory.js';
import { readJson, writeJson } from '../identity/json-files.js';
import { RunHistory, readBootFileId } from '../identity/run-history.js';
import { CORRUPTION_FILE, type CorruptionRecord } from '../replicas/corrupt-replicas.js';

const BATCH_BYTES = 4 * 1024 * 1024;
const ROW_OVERHEAD_BYTES = 200;
const BINLOG_OPTIONS = {
  segmentBytes: 64 * 1024 * 1024,
  binlogBytesMax: Number.POSITIVE_INFINITY,
  freeBytesMin: 0,
  onPinned: () => {},
};
const NOT_COPIED = /^(engine|binlog|retired$|log$|log\.|pid$|lost\+found$)/;

export class SalvageOutput {
  private batch: EngineWrite[] = [];
  private batchBytes = 0;
  readonly quarantined: CorruptionRecord[] = [];

  private constructor(
    private readonly env: Env,
    private readonly directory: string,
    private readonly engine: Engine,
    readonly binlog: Binlog,
  ) {}

  static async create(env: Env, directory: string): Promise<SalvageOutput> {
    const files = nodeFiles(directory);
    await using onFailure = new AsyncDisposableStack();
    const database = await openLevelEngine(join(directory, 'engine'), { openFilesMax: 100 });
    const tree = await openChecksumEngine(onFailure.adopt(database, closeQuietly));
    const engine = await openValueLogEngine(tree, {
      env,
      files,
      settings: VALUE_LOG_SETTINGS,
      layout: ROW_LAYOUT,
    });
    onFailure.adopt(engine, closeQuietly);
    const { binlog } = await openBinlog(files, BINLOG_OPTIONS, () => 0);
    // A full disk must fail the salvage instead of blocking it.
    binlog.stopWaiting();
    onFailure.move();
    return new SalvageOutput(env, directory, engine, binlog);
  }

  async put(key: Buffer, value: Buffer): Promise<void> {
    this.batch.push({ kind: 'put', key, value });
    this.batchBytes += ROW_OVERHEAD_BYTES + key.length + value.length;
    if (this.batchBytes >= BATCH_BYTES) await this.flush();
  }

  /** Tells backups that the state no longer follows from the log that they have stored. */
  markAsSalvaged(stateId: number): Promise<void> {
    return this.put(internalKey(stateId, SALVAGE_RECORD), Buffer.from(String(Math.floor(this.env.wallMs()))));
  }

  /** Adds the settings, keys and metadata files of the original directory. */
  async finish(original: string): Promise<void> {
    const { directory } = this;
    const [from, to] = [nodeFiles(original), nodeFiles(directory)];
    await this.flush();
    if (this.quarantined.length > 0) await writeJson(to, CORRUPTION_FILE, this.quarantined);
    for (const name of await readdir(original)) {
      if (NOT_COPIED.test(name) || name === IDENTITY_FILE || name === CORRUPTION_FILE) continue;
      // The machine's other nodes are not locked, so a copy of them could be torn or outdated.
      if (name === LOCAL_NODES_DIRECTORY) continue;
      await cp(join(original, name), join(directory, name), { recursive: true, dereference: true });
      await syncTree(join(directory, name));
    }
    // The original is locked, so this copy of it is not a rollback.
    const history = await RunHistory.read(to, this.env);
    if (!history.isUncleanCopy(await readJson(from, BOOT_FILE), await readBootFileId(original)))
      await history.recordCleanShutdown();
    await to.syncDirectory('.');
    await to.writeFileAtomic(IDENTITY_FILE, (await from.readFile(IDENTITY_FILE))!);
  }

  async close(): Promise<void> {
    await closeInOrder([() => this.binlog.close(), () => this.engine.close()]);
  }

  private async flush(): Promise<void> {
    await this.engine.write(this.batch, { sync: true });
    this.batch = [];
    this.batchBytes = 0;
  }
}

async function syncTree(path: string): Promise<void> {
  await using handle = await open(path);
  if ((await handle.stat()).isDirectory())
    for (const name of await readdir(path)) await syncTree(join(path, name));
  await handle.sync();
}
