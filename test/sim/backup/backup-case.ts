/** A scripted backup scenario in the simulator. */
import assert from 'node:assert/strict';
import { Inventory } from '../../../src/backup/restore/inventory.js';
import type { RestoreTarget } from '../../../src/backup/restore/selection.js';
import { FEATURE_LEVEL } from '../../../src/cluster/features.js';
import { show } from '../../commands/harness.js';
import { Client } from '../../everything/client.js';
import type { Target } from '../../everything/target.js';
import { SimTarget } from '../everything-scenario.js';
import { BASE_NODE, focusedSettings } from '../focused/settings.js';
import type { Scenario } from '../scenario.js';
import type { SimCluster } from '../sim-cluster.js';
import { runSimulation } from '../simulate.js';
import { SimBackups } from './backup-process.js';
import { restoreAndStart } from './restored-node.js';

const PIPELINE = 10;
const KIB = 1024;
const RUN_US_MAX = 100_000_000;
const CLOCK_MARGIN_MS = 30;

export class BackupCase extends SimBackups {
  readonly target: Target;
  private readonly client: Client;

  constructor(sim: SimCluster) {
    super(sim);
    this.target = new SimTarget(sim, undefined);
    this.client = new Client(this.target, sim.rng(80), 0);
  }

  /** A line starts with the name of a table. */
  async call(line: string, client = this.client): Promise<string> {
    const [table, ...words] = line.split(' ');
    return show(await client.query(table!, words));
  }

  /** Writes one kilobyte to each of `count` keys. */
  async fill(count: number, prefix = 'key', table = 'default'): Promise<void> {
    await this.client.select(table);
    const lines = Array.from({ length: count }, (_, at) => ['set', prefix + at, 'x'.repeat(KIB)]);
    while (lines.length > 0)
      for (const reply of await this.client.send(lines.splice(0, PIPELINE)))
        assert.equal(reply && show(reply), '+OK');
  }

  async createTable(name: string, slots = 2): Promise<void> {
    await this.change(this.target.createTable({ name, slots, isAsync: false, isByRange: false }));
  }

  async change(started: Promise<unknown>): Promise<void> {
    assert.notEqual(await started, false);
    await this.target.settle();
  }

  /** Returns a time between the earlier writes and the later ones. */
  async moment(): Promise<number> {
    await this.target.sleep(2 * CLOCK_MARGIN_MS);
    return this.target.wallMs() + this.wallOffsetMs - CLOCK_MARGIN_MS;
  }

  /** The scenario's `wallOffsetMsMax` must allow the offset. */
  async setClocks(offsetMs: number): Promise<void> {
    for (const clock of [this, ...this.sim.machines.map((machine) => machine.clock)])
      clock.wallOffsetMs = offsetMs;
    await this.target.sleep(3000);
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.target.sleep(5);
  }

  inventory(): Promise<Inventory> {
    return Inventory.open(this.store, assert.fail);
  }

  names(prefix: string): string[] {
    return [...this.store.objects.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  /** Restores a backup, and returns the replies of the restored node. */
  async restored(selection: Partial<RestoreTarget>, ...lines: string[]): Promise<string[]> {
    const node = await restoreAndStart(this, { tables: [], ...selection });
    const target: Target = Object.create(this.target);
    target.connect = async (_, events) => node.connect(events);
    const client = new Client(target, this.sim.rng(81), 0);
    const replies: string[] = [];
    for (const line of lines) replies.push(await this.call(line, client));
    node.stop();
    return replies;
  }
}

export interface CaseOptions extends Partial<Omit<Scenario, 'node'>> {
  readonly seed?: number;
  /** How much log a node keeps. */
  readonly logBytes?: number;
  readonly featureLevel?: number;
}

export async function backupCase(
  { seed = 1, logBytes = 2 ** 30, featureLevel = FEATURE_LEVEL, ...cluster }: CaseOptions,
  body: (run: BackupCase) => Promise<void>,
): Promise<void> {
  const scenario = focusedSettings({
    cluster: { slots: 2, ...cluster },
    node: {
      tickMs: 50,
      binlog: { ...BASE_NODE.binlog, segmentBytes: 16 * KIB, binlogBytesMax: logBytes },
      checkpoint: { ...BASE_NODE.checkpoint, checkpointIntervalMs: 500, dirtyBytesTarget: 16 * KIB },
      snapshot: { ...BASE_NODE.snapshot, chunkBytes: KIB, bytesPerSecond: 2 ** 30 },
    },
    slot: { logTailBytes: logBytes / 2 },
    raft: { quiesceAfterMs: 500 },
  });
  await runSimulation({ seed, scenario }, async (sim) => {
    sim.placement.nodeFeatureLevel = featureLevel;
    await sim.start();
    await sim.scheduler.settle(body(new BackupCase(sim)), RUN_US_MAX, 'the scenario');
    return 0;
  });
}
