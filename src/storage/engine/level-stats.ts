/** Derives the size of LevelDB's tree, and how far its compactions are behind, from the `leveldb.stats` property. */
import { EMPTY_ENGINE_STATS, type EngineStats } from './engine.js';

const MIB = 1024 * 1024;
/** LevelDB compacts level 0 from this many files, and blocks writes at `LEVEL0_STOP_FILES`. */
const LEVEL0_COMPACTION_FILES = 4;
const LEVEL0_THROTTLE_FILES = 6;
const LEVEL0_STOP_FILES = 12;

/** Each line of the property's table starts with a level, its number of files, and its size in MiB. */
export function parseLevelStats(property: string): EngineStats {
  let [tableBytes, tableFiles, level0Files, compactionDebtBytes] = [0, 0, 0, 0];
  for (const match of property.matchAll(/^ *(\d+) +(\d+) +(\d+) /gm)) {
    const [level, files, bytes] = [Number(match[1]), Number(match[2]), Number(match[3]) * MIB];
    tableBytes += bytes;
    tableFiles += files;
    if (level === 0) level0Files = files;
    // Level n may hold 10^n MiB.
    if (level > 0) compactionDebtBytes += Math.max(0, bytes - 10 ** level * MIB);
    else if (files >= LEVEL0_COMPACTION_FILES) compactionDebtBytes += bytes;
  }
  const excess = (level0Files - LEVEL0_THROTTLE_FILES) / (LEVEL0_STOP_FILES - LEVEL0_THROTTLE_FILES);
  const compactionPressure = Math.max(0, Math.min(1, excess));
  return {
    ...EMPTY_ENGINE_STATS,
    tableBytes,
    tableFiles,
    level0Files,
    compactionDebtBytes,
    compactionPressure,
  };
}
