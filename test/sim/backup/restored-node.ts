/** Restores a backup onto a new simulated machine, and starts it as a cluster of its own. */
import assert from 'node:assert/strict';
import { PackReader } from '../../../src/backup/catalog/packs.js';
import { restoreNode, writeIdentity } from '../../../src/backup/restore/data-directory.js';
import { Inventory } from '../../../src/backup/restore/inventory.js';
import { planRestore, type TablePlan } from '../../../src/backup/restore/plan.js';
import { rebuildTable } from '../../../src/backup/restore/scratch.js';
import { type RestoreTarget, selectTables } from '../../../src/backup/restore/selection.js';
import { checkSlot } from '../../../src/backup/restore/verify.js';
import type { PlacementClient, Topology } from '../../../src/cluster/topology.js';
import { pause, silentLog } from '../../../src/runtime/env.js';
import { MemoryEngine } from '../../../src/storage/engine/memory-engine.js';
import { ClientConnection, type ClientEvents } from '../client-connection.js';
import { unprobedSlots } from '../probes.js';
import { SimFiles } from '../sim-files.js';
import { SimMachine } from '../sim-machine.js';
import { SimNetwork } from '../sim-network.js';
import type { SimBackups } from './backup-process.js';

export interface RestoredNode {
  readonly plans: readonly TablePlan[];
  readonly topology: Topology;
  connect(events: ClientEvents): ClientConnection;
  stop(): void;
}

const MACHINE_NUMBER = 50;
const noManager = () => Promise.reject(new Error('the placement manager is down'));
/** A node serves its stored topology while PM is down. */
const OFFLINE_PM: PlacementClient = {
  start: () => {},
  report: () => {},
  close: async () => {},
  openDatabase: noManager,
  changeUser: noManager,
  setTableLimit: noManager,
};

/** Also rebuilds every slot on its own, as the restore of a large table does, and compares the key counts. */
export async function restoreAndStart(backups: SimBackups, target: RestoreTarget): Promise<RestoredNode> {
  const { sim, store } = backups;
  const env = backups.newProcess();
  const packs = new PackReader(store);
  const selected = await selectTables(
    await Inventory.open(store, (text) => backups.notes.push(text)),
    target,
  );
  // The workloads change size limits more often than a backup can observe.
  const plans = (await planRestore(packs, selected)).map(
    ({ info: { sizeLimitBytes: _, ...info }, ...plan }) => ({ ...plan, info }),
  );
  const disk = emptyDisk();
  const keys = new Map<number, number>();
  const topology = await restoreNode(
    {
      env,
      packs,
      plans,
      onCorruption: assert.fail,
      onSlot: (_, slot) => keys.set(slot.groupId, slot.meta.keys),
    },
    disk,
  );
  await writeIdentity(disk.files, topology);
  for (const plan of plans)
    for await (const slot of rebuildTable(packs, plan, {
      env,
      batchBytes: 0,
      create: async () => emptyDisk(),
    }).slots()) {
      await checkSlot(slot);
      assert.equal(slot.meta.keys, keys.get(slot.groupId));
    }
  const machine = createMachine(backups);
  // A restore must have synced everything.
  disk.files.crash(env.random, 'drop');
  machine.files = disk.files;
  machine.engine = disk.engine.crash(env.random);
  machine.boot();
  while (machine.node === undefined) await pause(env, 10);
  const { node, proc } = machine;
  for (const slot of node.replicas.all) unprobedSlots.add(slot);
  const options = {
    scheduler: sim.scheduler,
    random: env.random,
    proc: proc!,
    limits: sim.scenario.node.connection,
    delayUsMax: 10,
  };
  let connectionId = 0;
  return {
    plans,
    topology,
    connect: (events) =>
      new ClientConnection(
        { ...options, connectionId: ++connectionId, open: (own) => node.openSession(own, 'plain') },
        events,
      ),
    stop: () => machine.end('kill', env.random),
  };
}

function emptyDisk() {
  return { files: new SimFiles(), engine: new MemoryEngine(), remove: async () => {} };
}

function createMachine({ sim }: SimBackups): SimMachine {
  const { scheduler, scenario } = sim;
  const ignore = () => false;
  return new SimMachine(MACHINE_NUMBER, {
    scheduler,
    network: new SimNetwork(scheduler, sim.rng(MACHINE_NUMBER), scenario.network, {
      sent: ignore,
      counted: ignore,
      effect: ignore,
    }),
    seed: MACHINE_NUMBER,
    clock: { rate: 1, wallOffsetMs: 0, suspensions: [] },
    disk: scenario.disk,
    settings: scenario.node,
    log: () => ({ ...silentLog, error: (message) => scheduler.fail(`the restored node: ${message}`) }),
    observer: () => ({}),
    placement: () => OFFLINE_PM,
    fatal: (_, reason) => scheduler.fail(reason),
    counted: ignore,
    commandMs: undefined,
    watch: undefined,
    beforeEffect: ignore,
  });
}
