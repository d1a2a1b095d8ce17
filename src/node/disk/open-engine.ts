/**
 * Opens a node's storage engine. If the engine is corrupt, moves it to a quarantine directory and creates an
 * empty one.
 *
 * Any corruption discards the entire engine, because LevelDB would keep a bad block and fail at its next
 * compaction. The loss does not need to be recorded: with an empty engine, a replica whose log is still
 * complete replays it, and binlog recovery reports every other replica as corrupt.
 *
 * A slot whose only replica is in the corrupt engine cannot be rebuilt. In that case nothing is moved, and
 * the node fails to start.
 */

import { VALUE_LOG_LEVEL } from '../../cluster/features.js';
import { readStoredStates, type StoredStates } from '../../slot/checkpoint/stored-states.js';
import { RangeMappedEngine } from '../../slot/engine/range-mapped-engine.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import { isCorruption } from '../../storage/corruption.js';
import { openChecksumEngine } from '../../storage/engine/checksum-engine.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { ValueLogDeps, ValueLogSettings } from '../../storage/values/options.js';
import { openValueLogEngine } from '../../storage/values/value-log-engine.js';
import { plural } from '../../util/plural.js';
import { IDENTITY_FILE, type Identity } from '../identity/data-directory.js';
import { readJson } from '../identity/json-files.js';
import { CorruptionLog, findSoleReplicas } from '../replicas/corrupt-replicas.js';
import type { NodeRuntime } from '../runtime.js';
import { readTopology } from '../topology/topology-file.js';
import { TopologyView } from '../topology/topology-view.js';

export interface OpenedEngine {
  readonly engine: RangeMappedEngine;
  /** The checkpointed state of each replica, as found in the engine. */
  readonly states: StoredStates;
  /** Corruption that the node detected before it was restarted. */
  readonly corruptionLog: CorruptionLog;
}

/** `featureLevel` returns the cluster's current feature level. */
export async function openNodeEngine(
  runtime: NodeRuntime,
  settings: ValueLogSettings,
  featureLevel: () => number,
): Promise<OpenedEngine> {
  const corruptionLog = new CorruptionLog(runtime.files);
  await corruptionLog.load();
  const { env, files } = runtime;
  const mayCreate = (): boolean => featureLevel() >= VALUE_LOG_LEVEL;
  return {
    ...(await openOrReplace(runtime, { env, files, settings, layout: ROW_LAYOUT, mayCreate })),
    corruptionLog,
  };
}

async function openOrReplace(
  runtime: NodeRuntime,
  values: ValueLogDeps,
): Promise<Omit<OpenedEngine, 'corruptionLog'>> {
  try {
    return await openAndRead(() => runtime.openEngine(), values);
  } catch (error) {
    if (!isCorruption(error) || runtime.replaceEngine === undefined) throw error;
    await requireNoSoleReplicas(runtime, error);
    const { replaceEngine } = runtime;
    runtime.env.log.error('the storage engine is corrupt; replacing it with an empty one', {
      damage: error.message,
    });
    return openAndRead(() => replaceEngine(), values);
  }
}

async function openAndRead(
  open: () => Promise<Engine>,
  values: ValueLogDeps,
): Promise<Omit<OpenedEngine, 'corruptionLog'>> {
  let opened = await open();
  try {
    opened = await openValueLogEngine(await openChecksumEngine(opened), values);
    const engine = await RangeMappedEngine.open(opened);
    return { engine, states: await readStoredStates(engine) };
  } catch (error) {
    await opened.close();
    throw error;
  }
}

/**
 * Throws if this node has the only replica of any slot, because replacing the engine would lose that slot's
 * data.
 */
async function requireNoSoleReplicas({ files }: NodeRuntime, error: Error): Promise<void> {
  const identity = await readJson<Identity>(files, IDENTITY_FILE);
  const topology = await readTopology(files);
  if (identity === undefined || topology === undefined) return;
  const soleReplicas = findSoleReplicas(new TopologyView(topology), identity.nodeId);
  const [first] = soleReplicas;
  if (first === undefined) return;
  throw new Error(
    `the storage engine is corrupt (${error.message}) and contains the only replica of ${plural(soleReplicas.length, 'slot')}, ` +
      `including slot ${first.slot} of table ${first.table.name}. Nothing was changed. Restore the corrupt file, or move the engine directory away ` +
      'to start without that data',
  );
}
