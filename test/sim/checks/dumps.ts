/**
 * Equal replicas, byte for byte: what each node's engine holds of a group after a checkpoint, compared; and nothing else in it.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { RangeMappedEngine } from '../../../src/slot/engine/range-mapped-engine.js';
import { metaKey, nodeAreaRange, parseNodeKey, stateRange } from '../../../src/slot/model/key-encoding.js';
import { withChecksums } from '../../../src/storage/engine/checksum-engine.js';
import type { Engine, EngineRange } from '../../../src/storage/engine/engine.js';
import { readAllRows } from '../../../src/storage/engine/rows.js';
import type { SimMachine } from '../sim-machine.js';
import type { World } from '../world.js';

const STATE_ID_BYTES = 4;
const GARBAGE_ROUNDS_MAX = 100;
const SHOWN_DIGITS = 80;
const SETTLE_US = 10_000_000;

/** Checkpoints everything, then compares. Resolves with the rows of each group, by hex key. */
export async function compareReplicas(
  world: World,
): Promise<ReadonlyMap<number, ReadonlyMap<string, string>>> {
  for (const machine of world.machines) await settle(world, checkpointAll(machine), 'a checkpoint');
  const groups = new Map<number, ReadonlyMap<string, string>>();
  for (const machine of world.machines) {
    for (const slot of machine.node!.replicas.all) {
      const rows = await settle(world, rowsOf(machine.engine, slot), 'a dump');
      const { groupId } = slot.descriptor;
      world.counted('pages compared', [...rows.keys()].filter(isPage).length);
      const before = groups.get(groupId);
      if (before === undefined) groups.set(groupId, rows);
      else mustEqual(groupId, before, rows, machine.number);
    }
    await settle(world, nothingElse(machine), 'a dump');
  }
  return groups;
}

/** By the first digits of its area (docs/internals/key-layout.md). */
function isPage(hexKey: string): boolean {
  return hexKey >= '4000' && hexKey < '8000';
}

async function checkpointAll(machine: SimMachine): Promise<void> {
  const { checkpointer } = machine.node!;
  await checkpointer.runRound();
  // What was frozen before this call may be older than what is asked for.
  for (let round = 0; round < GARBAGE_ROUNDS_MAX; round++) {
    await checkpointer.runRound();
    const garbage = await read(machine.engine, nodeAreaRange('garbage'));
    const reclaiming = [...machine.node!.replicas.all].some(({ state }) => state.pages.mayHaveGarbage);
    if (garbage.length === 0 && !reclaiming) return;
  }
  throw new Error(`machine ${machine.number}: garbage is never cleared`);
}

async function rowsOf(engine: Engine, slot: NodeSlot): Promise<Map<string, string>> {
  const { stateId } = slot.state;
  const rows = new Map<string, string>();
  for (const [key, value] of await read(engine, stateRange(stateId))) {
    // The meta also says how far this replica got and when: its own affair.
    if (!key.equals(metaKey(stateId)))
      rows.set(key.subarray(STATE_ID_BYTES).toString('hex'), value.toString('hex'));
  }
  return rows;
}

/** Each row is a living state's, and a single one's, under whichever id it lies. */
async function nothingElse(machine: SimMachine): Promise<void> {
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
      throw new Error(`machine ${machine.number}: parts of state ${parseNodeKey(key)}, which nobody has`);
  const replicas = new Set([...machine.node!.replicas.all].map((slot) => slot.replicaId));
  for (const [key] of pointers) {
    if (!replicas.has(parseNodeKey(key))) throw new Error(`machine ${machine.number}: a state of no replica`);
  }
}

async function read(engine: Engine, range: EngineRange): Promise<(readonly [Buffer, Buffer])[]> {
  return readAllRows(await RangeMappedEngine.open(withChecksums(engine)), range);
}

function mustEqual(
  groupId: number,
  a: ReadonlyMap<string, string>,
  b: ReadonlyMap<string, string>,
  machine: number,
): void {
  for (const key of new Set([...a.keys(), ...b.keys()])) {
    if (a.get(key) === b.get(key)) continue;
    const text = JSON.stringify(Buffer.from(key, 'hex').toString('latin1'));
    const [there, here] = [a.get(key)?.slice(0, SHOWN_DIGITS), b.get(key)?.slice(0, SHOWN_DIGITS)];
    throw new Error(`group ${groupId}: ${text} is ${there} elsewhere, ${here} on machine ${machine}`);
  }
}

function settle<T>(world: World, promise: Promise<T>, what: string): Promise<T> {
  return world.scheduler.settle(promise, SETTLE_US, what);
}
