/**
 * Computes digests of the data that stopped nodes have on disk. Identical replicas have identical digests.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { keyWithoutState, metaKey, nodeAreaRange, stateRange } from '../src/slot/model/key-encoding.js';
import type { Engine } from '../src/storage/engine/engine.js';
import { readAllRows } from '../src/storage/engine/rows.js';
import { openStoppedEngine } from '../testkit/stopped-engine.js';

/**
 * Returns one digest for each replica state in the engine at `path`. Throws if any row belongs to no such
 * state.
 */
export async function readEngineDigests(path: string): Promise<readonly string[]> {
  const engine = await openStoppedEngine(path);
  try {
    const stateIds = (await readAllRows(engine, nodeAreaRange('state'))).map(([, value]) =>
      value.readUInt32BE(),
    );
    const everything = { from: stateRange(1).from, to: Buffer.alloc(5, 0xff) };
    const orphans = (await readAllRows(engine, everything)).filter(
      ([key]) => !stateIds.includes(key.readUInt32BE()),
    );
    assert.equal(orphans.length, 0, 'found rows of a state that belongs to no replica');
    const digests: string[] = [];
    for (const stateId of stateIds) digests.push(await digestOf(engine, stateId));
    return digests;
  } finally {
    await engine.close();
  }
}

async function digestOf(engine: Engine, stateId: number): Promise<string> {
  const hash = createHash('sha1');
  for (const [key, value] of await readAllRows(engine, stateRange(stateId))) {
    // The metadata row records the replica's own progress, so it may differ between replicas.
    if (!key.equals(metaKey(stateId))) hash.update(keyWithoutState(key)).update(value);
  }
  return hash.digest('hex');
}
