/**
 * Checks that all replicas of a group are byte-for-byte identical after a checkpoint, and that the engines
 * hold no other rows.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { RangeMappedEngine } from '../../../src/slot/engine/range-mapped-engine.js';
import { metaKey, nodeAreaRange, parseNodeKey, stateRange } from '../../../src/slot/model/key-encoding.js';
import { withChecksums } from '../../../src/storage/engine/checksum-engine.js';
import type { Engine, EngineRange } from '../../../src/storage/engine/engine.js';
import { readAllRows } from '../../../src/storage/engine/rows.js';
import type { SimCluster } from '../sim-cluster.js';
import type { SimMachine } from '../sim-machine.js';

const STATE_ID_BYTES = 4;
const GARBAGE_ROUNDS_MAX = 100;
const SHOWN_DIGITS = 80;
const SETTLE_US = 10_000_000;

/** Checkpoints all replicas and compares them. Resolves with the rows of each group, by hex-encoded key. */
export async function compareReplicas(
  sim: SimCluster,
): Promise<ReadonlyMap<number, ReadonlyMap<string, string>>> {
  for (const machine of sim.machines) await settle(sim, checkpointAll(machine), 'a checkpoint');
  const groups = new Map<number, ReadonlyMap<string, string>>();
  for (const machine of sim.machines) {
    for (const slot of machine.node!.replicas.all) {
      const rows = await settle(sim, rowsOf(machine.node!.engine, slot), 'a dump');
      const { groupId } = slot.descriptor;
      sim.counted('pages compared', [...rows.keys()].filter(isPage).length);
      const before = groups.get(groupId);
      if (before === undefined) groups.set(groupId, rows);
      else assertEqualRows(groupId, before, rows, machine.number);
    }
    await settle(sim, assertNoOrphanRows(machine), 'a dump');
  }
  return groups;
}

/** Recognizes a page row by the first digits of its key (docs/internals/key-layout.md). */
function isPage(hexKey: string): boolean {
  return hexKey >= '4000' && hexKey < '8000';
}

async function checkpointAll(machine: SimMachine): Promise<void> {
  const { checkpointer } = machine.node!;
  await checkpointer.runRound();
  // A checkpoint that was already frozen before this call may not include the latest changes.
  for (let round = 0; round < GARBAGE_ROUNDS_MAX; round++) {
    await checkpointer.runRound();
    // The jobs pause between their steps, whereas a round without dirty data takes no time.
    await Promise.all([checkpointer.space.stateJob.finished, checkpointer.space.pageJob.finished]);
    const garbage = await read(machine.engine, nodeAreaRange('garbage'));
    const reclaiming = [...machine.node!.replicas.all].some(({ state }) => state.pages.mayHaveGarbage);
    if (garbage.length === 0 && !reclaiming) return;
  }
  throw new Error(`machine ${machine.number}: garbage collection did not finish`);
}

async function rowsOf(engine: Engine, slot: NodeSlot): Promise<Map<string, string>> {
  const { stateId } = slot.state;
  const rows = new Map<string, string>();
  for (const [key, value] of await readAllRows(engine, stateRange(stateId))) {
    // The metadata row records the replica's own progress, so it may differ between replicas.
    if (!key.equals(metaKey(stateId)))
      rows.set(key.subarray(STATE_ID_BYTES).toString('hex'), value.toString('hex'));
  }
  return rows;
}

/** Checks that every row belongs to exactly one live state, whichever state ID it is stored under. */
async function assertNoOrphanRows(machine: SimMachine): Promise<void> {
  const { engine } = machine;
  const pointers = await read(engine, nodeAreaRange('state'));
  const states = pointers.map(([, value]) => value.readUInt32BE());
  const everything = { from: stateRange(1).from, to: Buffer.alloc(STATE_ID_BYTES + 1, 0xff) };
  const rows = await readAllRows(withChecksums(engine), everything);
  let known = 0;
  for (const stateId of states) known += (await read(engine, stateRange(stateId))).length;
  if (rows.length !== known) {
    const ids = [...new Set(rows.map(([key]) => key.readUInt32BE()))].join();
    throw new Error(
      `machine ${machine.number}: ${rows.length} rows under ${ids}; states ${states} have ${known}`,
    );
  }
  for (const [key] of await read(engine, nodeAreaRange('parts')))
    if (!states.includes(parseNodeKey(key)))
      throw new Error(`machine ${machine.number}: range mapping of unknown state ${parseNodeKey(key)}`);
  const replicas = new Set([...machine.node!.replicas.all].map((slot) => slot.replicaId));
  for (const [key] of pointers) {
    if (!replicas.has(parseNodeKey(key))) throw new Error(`machine ${machine.number}: a state of no replica`);
  }
}

/** Reads rows as the tree stores them, with pointers in place of the values in the value log. */
async function read(engine: Engine, range: EngineRange): Promise<(readonly [Buffer, Buffer])[]> {
  return readAllRows(await RangeMappedEngine.open(withChecksums(engine)), range);
}

function assertEqualRows(
  groupId: number,
  a: ReadonlyMap<string, string>,
  b: ReadonlyMap<string, string>,
  machine: number,
): void {
  for (const key of new Set([...a.keys(), ...b.keys()])) {
    if (a.get(key) === b.get(key)) continue;
    const text = JSON.stringify(Buffer.from(key, 'hex').toString('latin1'));
    const [expected, actual] = [a.get(key)?.slice(0, SHOWN_DIGITS), b.get(key)?.slice(0, SHOWN_DIGITS)];
    throw new Error(`group ${groupId}: ${text} is ${expected} elsewhere, ${actual} on machine ${machine}`);
  }
}

function settle<T>(sim: SimCluster, promise: Promise<T>, what: string): Promise<T> {
  return sim.scheduler.settle(promise, SETTLE_US, what);
}
