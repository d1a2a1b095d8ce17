/**
 * Opens a node's storage engine. If LevelDB's files are corrupt, it removes the bad blocks
 * (`node/disk/engine-repair.ts`). If that is not enough, it moves the engine to a quarantine directory and creates
 * an empty one. That loss does not need to be recorded: with an empty engine, a replica whose log is still
 * complete replays it, and binlog recovery reports every other replica as corrupt.
 *
 * A slot whose only replica is in the corrupt engine cannot be rebuilt. In that case nothing is changed, and
 * the node fails to start.
 */

import {
  readStoredStates,
  type StoredState,
  type StoredStates,
} from '../../slot/checkpoint/stored-states.js';
import { RangeMappedEngine } from '../../slot/engine/range-mapped-engine.js';
import { stateRange } from '../../slot/model/key-encoding.js';
import { catchCorruption, isCorruption } from '../../storage/corruption.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { CorruptionListener, ValueLogOwner, ValueLogSettings } from '../../storage/values/options.js';
import { plural } from '../../util/plural.js';
import { IDENTITY_FILE, type Identity } from '../identity/data-directory.js';
import { readJson } from '../identity/json-files.js';
import { CorruptionLog, findSoleReplicas, SALVAGE_ADVICE } from '../replicas/corrupt-replicas.js';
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

export async function openNodeEngine(
  runtime: NodeRuntime,
  settings: ValueLogSettings,
  listener?: CorruptionListener,
): Promise<OpenedEngine> {
  const corruptionLog = new CorruptionLog(runtime.files);
  await corruptionLog.load();
  return { ...(await openOrReplace(runtime, { settings, listener })), corruptionLog };
}

/** Records the replicas whose rows the engine has lost as corrupt. Must be called before any replica is opened. */
export async function recordEngineLosses(
  { engineRepair }: NodeRuntime,
  { engine, states, corruptionLog }: OpenedEngine,
  stored: ReadonlyMap<number, StoredState>,
): Promise<void> {
  for (const [replicaId, reason] of states.unreadable ?? []) await corruptionLog.add(replicaId, reason);
  const ranges = (await engineRepair?.lostRanges()) ?? [];
  if (ranges.length === 0) return;
  for (const [replicaId, { stateId }] of stored) {
    const lost = ranges.find((range) => engine.isStoredIn(stateRange(stateId), range));
    if (lost !== undefined) await corruptionLog.add(replicaId, lost.reason);
  }
  await engineRepair!.forgetLostRanges();
}

async function openOrReplace(
  runtime: NodeRuntime,
  owner: ValueLogOwner,
): Promise<Omit<OpenedEngine, 'corruptionLog'>> {
  try {
    return await openAndRead(runtime.openEngine(owner));
  } catch (error) {
    if (!isCorruption(error) || runtime.replaceEngine === undefined) throw error;
    await requireNoSoleReplicas(runtime, error);
    if (await runtime.engineRepair?.excise()) {
      const repaired = await openAndRead(runtime.openEngine(owner)).catch(catchCorruption);
      if (!(repaired instanceof Error)) return repaired;
    }
    const { replaceEngine } = runtime;
    runtime.env.log.error('the storage engine is corrupt; replacing it with an empty one', {
      damage: error.message,
    });
    return openAndRead(replaceEngine(owner));
  }
}

async function openAndRead(opening: Promise<Engine>): Promise<Omit<OpenedEngine, 'corruptionLog'>> {
  const opened = await opening;
  try {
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
      `including slot ${first.slot} of table ${first.table.name}. Nothing was changed. ${SALVAGE_ADVICE}`,
  );
}
