/**
 * Reads from the tree for background work, which must tolerate rows that fail their checksum.
 *
 * Such a row affects only the replica that reads it. A restart does not repair it, so background work that
 * stopped the process at that row would do so again after every restart.
 */
import { CorruptionError } from '../corruption.js';
import type { Engine, EngineRange, EngineRow } from '../engine/engine.js';
import { readOneStep } from './value-reader.js';

/** Takes the place of a corrupt value. It is recognized by its identity. */
export const CORRUPT_VALUE = Buffer.alloc(0);

export async function getManyTolerantly(
  tree: Engine,
  keys: readonly Buffer[],
): Promise<readonly (Buffer | undefined)[]> {
  return (
    (await tree.getMany(keys).catch(ignoreCorruptRow)) ??
    Promise.all(keys.map((key) => tree.get(key).catch((error) => ignoreCorruptRow(error) ?? CORRUPT_VALUE)))
  );
}

/** The caller must be the only one that deletes rows in the range while this runs. */
export async function readStepTolerantly(
  tree: Engine,
  range: EngineRange,
  count: number,
): Promise<readonly EngineRow[]> {
  const rows = await readOneStep(tree, range, count).catch(ignoreCorruptRow);
  if (rows !== undefined) return rows;
  const keys = (await readOneStep(tree, { ...range, keysOnly: true }, count)).map(([key]) => key);
  const values = await getManyTolerantly(tree, keys);
  return keys.map((key, at) => [key, values[at] ?? CORRUPT_VALUE]);
}

/** Corruption that LevelDB reports is not ignored, because the next startup detects it and repairs the engine. */
function ignoreCorruptRow(error: unknown): undefined {
  if (!(error instanceof CorruptionError)) throw error;
}
