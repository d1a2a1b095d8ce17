/**
 * Restores to arbitrary times, in the middle of transactions, splits and merges, while the slots' clocks differ by
 * far more than a transaction takes. Each transaction keeps the sum of the accounts in each database at zero.
 */
import assert from 'node:assert/strict';
import { Client } from '../../everything/client.js';
import { oneIn, times } from '../../everything/plan.js';
import { PREVIOUS_LEVEL, raiseLevel } from '../mixed-cluster.js';
import { pick } from '../scenario.js';
import { type BackupCase, backupCase } from './backup-case.js';

const ACCOUNTS = times(12, (at) => `account${at}`);
const DATABASES = ['default', '1'];
const EVENTS = 4;
const RESTORES = 12;

/** With `upgrades`, the logs start with two-phase commits and continue with parts. */
export function checkTransfers(seed: number, upgrades = seed % 5 === 0): Promise<void> {
  const options = { seed, slots: 4, wallOffsetMsMax: seed % 3 === 0 ? 0 : 300 };
  return backupCase({ ...options, ...(upgrades && { featureLevel: PREVIOUS_LEVEL }) }, async (run) => {
    const random = run.sim.rng(82);
    // In half of the runs, some transactions are decided by a table that is not backed up.
    const tables = DATABASES.slice(0, 1 + (seed % 2));
    await run.change(run.call('1 ping'));
    let isDone = false;
    const writers = times(3, (at) => transfer(run, at, () => isDone));
    const { proc } = run.start({ intervalMs: 300, tables });
    await run.until(() => run.results.length > 0);
    for (let event = 0; event < EVENTS; event++) {
      const slot = random.below(2);
      await pick(random, [
        () => run.target.split('default', slot, undefined),
        () => run.target.merge('default', slot),
        () => run.target.kill(1 + random.below(3)),
      ])();
      await run.target.sleep(500);
    }
    if (upgrades) {
      raiseLevel(run.sim);
      await run.target.sleep(1500);
    }
    const count = run.results.length;
    await run.until(() => run.results.length > count);
    proc.kill();
    isDone = true;
    await Promise.all(writers);
    assert.deepEqual(run.status!.gaps, []);
    const [fromMs, untilMs] = [run.results[0]!.timeMs, run.results.at(-1)!.timeMs];
    const seen = new Set<string>();
    for (let restores = 0; restores < RESTORES; restores++) {
      const toMs = oneIn(random, 3)
        ? pick(random, run.results).timeMs
        : fromMs + random.below(untilMs - fromMs);
      const shared = new Set<string>();
      // Tables that are restored one by one must agree, too.
      for (const table of tables) {
        const [balances, counts] = await run.restored(
          { toMs, tables: [table] },
          `${table} mget ${ACCOUNTS.join(' ')}`,
          `${table} mget both0 both1 both2`,
        );
        assert.equal(
          (balances!.match(/-?\d+/g) ?? []).map(Number).reduce((sum, one) => sum + one, 0),
          0,
          `${table} at ${toMs}: ${balances}`,
        );
        shared.add(counts!);
        seen.add(balances!);
      }
      assert.equal(shared.size, 1, `at ${toMs}, the databases have ${[...shared].join(' and ')}`);
    }
    assert.ok(seen.size > 3, 'few transactions have committed');
  });
}

async function transfer({ sim, target }: BackupCase, number: number, isDone: () => boolean): Promise<void> {
  const random = sim.rng(90 + number);
  const client = new Client(target, random, number);
  while (!isDone()) {
    const databases = DATABASES.slice(0, 1 + random.below(2));
    const amount = `${1 + random.below(1000)}`;
    const lines = databases.flatMap((database) => [
      ['select', database],
      ['decrby', pick(random, ACCOUNTS), amount],
      ['incrby', pick(random, ACCOUNTS), amount],
      ...(databases.length > 1 ? [['incr', `both${number}`]] : []),
    ]);
    await client.select('default');
    await client.send([['multi'], ...lines, ['exec']]);
    await target.sleep(random.below(200));
  }
}
