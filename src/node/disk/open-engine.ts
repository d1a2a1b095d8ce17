/**
 * Opens a node's engine, or puts it aside and makes an empty one.
 *
 * An engine with any damage is given up as a whole: LevelDB would keep a bad block, and fail at its next compaction. The loss needs no
 * record: with an empty engine, a replica whose log is still complete is replayed, and the binlog's recovery reports any other as
 * damaged.
 * A slot whose only copy is in that engine can't be rebuilt: then nothing is moved, and the node doesn't start.
 */

import { readStoredStates, type StoredStates } from '../../slot/checkpoint/stored-states.js';
import { PartedEngine } from '../../slot/engine/range-mapped-engine.js';
import { isDamage } from '../../storage/corruption.js';
import { sealEngine } from '../../storage/engine/checksum-engine.js';
import type { Engine } from '../../storage/engine/engine.js';
import { IDENTITY_FILE, type Identity } from '../identity/data-directory.js';
import { readJson } from '../identity/json-files.js';
import { DamageNotes, loneGroups } from '../replicas/corrupt-replicas.js';
import type { NodeWorld } from '../runtime.js';
import { readTopology } from '../topology/topology-file.js';
import { TopologyView } from '../topology/topology-view.js';

export interface OpenedEngine {
  readonly engine: PartedEngine;
  readonly states: StoredStates;
  /** Damage that the node found during its last run. */
  readonly notes: DamageNotes;
}

export async function openNodeEngine(world: NodeWorld): Promise<OpenedEngine> {
  const notes = new DamageNotes(world.files);
  await notes.load();
  return { ...(await openOrRenew(world)), notes };
}

async function openOrRenew(world: NodeWorld): Promise<Omit<OpenedEngine, 'notes'>> {
  try {
    return await openAndRead(() => world.openEngine());
  } catch (why) {
    if (!isDamage(why) || world.renewEngine === undefined) throw why;
    await refuseLastCopies(world, why);
    const { renewEngine } = world;
    world.env.log.error('the engine is damaged; a fresh one takes its place', { damage: why.message });
    return openAndRead(() => renewEngine());
  }
}

async function openAndRead(open: () => Promise<Engine>): Promise<Omit<OpenedEngine, 'notes'>> {
  const raw = await open();
  try {
    const engine = await PartedEngine.open(await sealEngine(raw));
    return { engine, states: await readStoredStates(engine) };
  } catch (why) {
    await raw.close();
    throw why;
  }
}

async function refuseLastCopies({ files }: NodeWorld, why: Error): Promise<void> {
  const identity = await readJson<Identity>(files, IDENTITY_FILE);
  const topology = await readTopology(files);
  if (identity === undefined || topology === undefined) return;
  const lone = loneGroups(new TopologyView(topology), identity.nodeId);
  const [first] = lone;
  if (first === undefined) return;
  throw new Error(
    `the engine is damaged (${why.message}), and ${lone.length} slots have their only copy in it, ` +
      `${first.slot} of table ${first.table.name} first: nothing was changed. Bring the file back, or move the folder engine away ` +
      'to go on without them',
  );
}
