/**
 * Repairs a storage engine whose table files have bad blocks, by giving up the key ranges that those blocks held
 * (`storage/engine/level-excision.ts`). Only the replicas with rows in these *lost ranges* have to be rebuilt.
 *
 * The ranges are stored in `engine/LOST` before the tables are changed, and until the affected replicas are recorded
 * as corrupt. A crash in between therefore cannot make such a replica look intact.
 */
import { join } from 'node:path';
import type { Log } from '../../runtime/env.js';
import { stateRange } from '../../slot/model/key-encoding.js';
import { catchCorruption } from '../../storage/corruption.js';
import { deleteQuarantinedEngines } from '../../storage/engine/engine-directory.js';
import { checkLogs, listFileNames } from '../../storage/engine/level-check.js';
import { exciseBadBlocks, findCorruptTables } from '../../storage/engine/level-excision.js';
import { readManifest } from '../../storage/engine/level-manifest.js';
import { rangesOverlap } from '../../storage/engine/rows.js';
import type { Files } from '../../storage/files.js';
import { nodeFiles } from '../../storage/node-files.js';
import { readJson, writeJson } from '../identity/json-files.js';
import type { EngineRepair, LostRange } from '../runtime.js';

const LOST_FILE = 'engine/LOST';

type StoredRange = Record<'from' | 'to' | 'reason', string>;

export class LevelRepair implements EngineRepair {
  private readonly path: string;
  private readonly files: Files;

  constructor(
    dataDir: string,
    private readonly log: Log,
  ) {
    this.path = join(dataDir, 'engine');
    this.files = nodeFiles(dataDir);
  }

  /**
   * Returns false, and changes nothing, if the loss cannot be attributed to replicas: if it is in LevelDB's MANIFEST
   * or log, or among the node's own rows, which say where each replica's data is.
   */
  async excise(): Promise<boolean> {
    const { path } = this;
    const manifest = await readManifest(path).catch(catchCorruption);
    if (manifest instanceof Error) return false;
    if (await checkLogs(path, await listFileNames(path), manifest).catch(catchCorruption)) return false;
    const tables = await findCorruptTables(manifest);
    const ranges = tables.flatMap(({ lost, reason }) =>
      lost.map((range) => ({ ...range, reason: `engine/${reason}` })),
    );
    if (tables.length === 0 || ranges.some((range) => rangesOverlap(range, stateRange(0)))) return false;
    const stored = [...(await this.lostRanges()), ...ranges].map(
      ({ from, to, reason }): StoredRange => ({ from: from.toString('hex'), to: to.toString('hex'), reason }),
    );
    if (stored.length > 0) await writeJson(this.files, LOST_FILE, stored);
    await exciseBadBlocks(manifest, tables);
    for (const { reason } of tables)
      this.log.error('the storage engine is corrupt; removed the bad blocks of a table file', {
        place: `engine/${reason}`,
      });
    return true;
  }

  async lostRanges(): Promise<readonly LostRange[]> {
    const stored = (await readJson<readonly StoredRange[]>(this.files, LOST_FILE)) ?? [];
    return stored.map(({ from, to, reason }) => ({
      from: Buffer.from(from, 'hex'),
      to: Buffer.from(to, 'hex'),
      reason,
    }));
  }

  async forgetLostRanges(): Promise<void> {
    await this.files.remove(LOST_FILE);
    await this.files.syncDirectory('engine');
  }

  /** Frees the space of the engines that had to be replaced, which their rebuilt replicas may need. Never rejects. */
  async deleteReplacedEngines(): Promise<void> {
    try {
      if ((await deleteQuarantinedEngines(this.path)) > 0)
        this.log.info('deleted the corrupt storage engine, because all of its slots work without it');
    } catch (error) {
      this.log.warn('failed to delete the corrupt storage engine', { why: String(error) });
    }
  }
}
