/**
 * Adds backups to the randomized test of all features. Backup processes come and go during the run, and the model is
 * saved between rounds. Afterward, five of those times are restored and compared with it.
 */
import assert from 'node:assert/strict';
import { PackReader } from '../../../src/backup/catalog/packs.js';
import { Inventory, type ListedTable } from '../../../src/backup/restore/inventory.js';
import { ObjectCheck } from '../../../src/backup/restore/verify.js';
import type { Random } from '../../../src/runtime/random.js';
import { Audit } from '../../everything/audit.js';
import { Client } from '../../everything/client.js';
import type { Model } from '../../everything/model.js';
import { Oracle } from '../../everything/oracle.js';
import { oneIn, type Plan } from '../../everything/plan.js';
import type { RunObserver } from '../../everything/run.js';
import type { TableSpec, Target } from '../../everything/target.js';
import { pick } from '../scenario.js';
import type { SimCluster } from '../sim-cluster.js';
import type { SimProcess } from '../sim-env.js';
import { RESUMABLE_MS, SimBackups } from './backup-process.js';
import { restoreAndStart } from './restored-node.js';

interface Moment {
  readonly timeMs: number;
  readonly tables: readonly TableSpec[];
  readonly states: readonly Model[];
}

const RESTORES = 5;
/** Leaves enough rounds to restore to. */
const FIRST_BACKUP_ROUND_MAX = 10;
/** How far a slot's clock may be from the true time. */
const MARGIN_MS = 30;

/** In these runs, the nodes keep so little log that gaps arise. */
export function exceedsRetention({ seed }: Plan): boolean {
  return seed % 4 === 0;
}

export class BackupCheck implements RunObserver {
  private readonly backups: SimBackups;
  private readonly random: Random;
  private readonly keepMs: number;
  private readonly moments: Moment[] = [];
  private rounds = 0;
  private readonly running = new Set<SimProcess>();

  constructor(
    private readonly sim: SimCluster,
    private readonly target: Target,
    private readonly plan: Plan,
  ) {
    this.backups = new SimBackups(sim);
    this.random = sim.rng(71);
    this.keepMs = pick(this.random, [5000, 1e9]);
    const uploadMs = pick(this.random, [0, 0, 100]);
    this.backups.onRequest = (method, name) =>
      method === 'put' && name.startsWith('packs/') && target.sleep(uploadMs);
  }

  async betweenRounds(tables: readonly TableSpec[], states: readonly Model[]): Promise<void> {
    const { target, random, backups } = this;
    if (++this.rounds === FIRST_BACKUP_ROUND_MAX && backups.results.length === 0) {
      this.killAll();
      await target.settle();
      await backups.once();
    }
    const timeMs = target.wallMs() + MARGIN_MS;
    await target.sleep(2 * MARGIN_MS);
    // An async table may still lose the writes that are not committed.
    const isCommitted = this.sim
      .groupIds()
      .every((id) => this.sim.replicasOf(id).every((slot) => !slot.hasUncommitted));
    const durable = tables.filter(({ isAsync }) => isCommitted || !isAsync);
    if (timeMs > (backups.results[0]?.timeMs ?? timeMs))
      this.moments.push({ timeMs, tables: durable, states: states.map((state) => state.fork()) });
    if (oneIn(random, 5)) void target.sleep(random.below(100)).then(() => this.killAll());
    if (oneIn(random, this.running.size > 0 ? 15 : backups.results.length > 0 ? 3 : 1)) this.startProcess();
  }

  /** Must be called when the cluster has settled. */
  async finish(): Promise<void> {
    const { backups, random } = this;
    this.killAll();
    const expiredMs = (await backups.once({ keepMs: this.keepMs })).timeMs - this.keepMs;
    await this.target.sleep(RESUMABLE_MS);
    const inventory = await Inventory.open(backups.store, assert.fail);
    const check = new ObjectCheck(backups.store, new PackReader(backups.store));
    await check.run(inventory);
    assert.deepEqual([...check.problems], []);
    for (const table of inventory.tables) this.checkGaps(table);
    const listed = this.moments
      .map((moment) => ({
        ...moment,
        tables: moment.tables.filter(({ name }) => isListed(inventory, name, moment.timeMs, expiredMs)),
      }))
      .filter(({ tables }) => tables.length > 0);
    for (let left = RESTORES; left > 0 && listed.length > 0; left--)
      await this.compare(listed.splice(random.below(listed.length), 1)[0]!);
  }

  private startProcess(): void {
    const { random, sim } = this;
    const options = {
      intervalMs: pick(random, [0, 100, 500, 3000]),
      isFull: oneIn(random, 5),
      keepMs: this.keepMs,
    };
    const { proc, done } = this.backups.start(options);
    this.target.log(`a backup starts: ${JSON.stringify(options)}`);
    this.running.add(proc);
    void done
      .catch((error: Error) => /^cannot reach any node/.test(error.message) || sim.scheduler.fail(error))
      .then(() => this.running.delete(proc));
  }

  private killAll(): void {
    for (const proc of this.running) {
      proc.kill();
      this.target.count('backups killed');
      this.target.log('a backup is killed');
    }
    this.running.clear();
  }

  private checkGaps({ settings: { name }, gaps }: ListedTable): void {
    const hasPurged = this.sim.machines.some(({ node }) => node!.binlog.oldestSegment > 1);
    for (const { fromMs, reason } of gaps) {
      assert.ok(
        exceedsRetention(this.plan) && hasPurged,
        `table ${name} has a gap from ${fromMs}: ${reason}`,
      );
      assert.ok(
        this.backups.status!.gaps.some((gap) => gap.table === name && gap.fromMs === fromMs),
        'a gap was not reported',
      );
      this.target.count('backup gaps');
    }
  }

  private async compare({ timeMs, tables, states }: Moment): Promise<void> {
    this.target.log(`restoring to ${timeMs}`);
    const restored = await restoreAndStart(this.backups, {
      toMs: timeMs,
      tables: tables.map(({ name }) => name),
    });
    const target: Target = Object.create(this.target);
    target.connect = async (_node, events) => restored.connect(events);
    const oracle = new Oracle(target);
    oracle.states = states;
    const audit = new Audit(target, new Client(target, this.random, 0), oracle);
    for (const table of tables) {
      await audit.checkContents(table.name);
      if (oracle.model.indexes(table.name).size > 0) this.target.count('indexed tables restored');
      await audit.checkScans(table);
      if (this.plan.features.has('scripts')) await audit.checkStoredCode(table.name);
    }
    restored.stop();
    this.target.count('restores');
    for (const { table } of restored.plans)
      if (table.isDropped) this.target.count('restores from the logs of dropped tables');
  }
}

/** A time since the first backup is restorable, expired or in a gap. */
function isListed({ tables }: Inventory, name: string, timeMs: number, expiredMs: number): boolean {
  const table = tables.find(({ settings }) => settings.name === name);
  const covers = ({ fromMs, toMs }: { fromMs: number; toMs: number }): boolean =>
    fromMs <= timeMs && timeMs <= toMs;
  if (table?.periods.some(covers)) return true;
  assert.ok(
    timeMs < expiredMs || table?.gaps.some(covers),
    `${timeMs} is not listed for ${name}: ${JSON.stringify([table?.periods, table?.gaps])}`,
  );
  return false;
}
