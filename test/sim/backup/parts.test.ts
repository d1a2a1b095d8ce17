/** Tests restores of transactions whose parts are unresolved, and of logs that consist of little else than parts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { InternalCommand } from '../../../src/slot/model/internal-commands.js';
import { COMMITTED_PREFIX, listParts, UNRESOLVED_PREFIX } from '../../../src/slot/txn/part.js';
import { Client } from '../../everything/client.js';
import { times } from '../../everything/plan.js';
import { type BackupCase, backupCase } from './backup-case.js';

const replicasOf = ({ sim }: BackupCase) => sim.groupIds().flatMap((groupId) => sim.replicasOf(groupId));
const hasRecord = (run: BackupCase, prefix: string): boolean =>
  replicasOf(run).some(({ state }) => listParts(state.internal, prefix).length > 0);

/** Makes the slots ignore some internal commands. */
function ignore(run: BackupCase, isIgnored: (command: InternalCommand, groupId: number) => boolean): void {
  for (const slot of replicasOf(run)) {
    const execute = slot.execute.bind(slot);
    slot.execute = (request, ...rest) => {
      const { body } = request;
      if (body.kind !== 'step' || !isIgnored(body.command, slot.descriptor.groupId))
        execute(request, ...rest);
    };
  }
}

for (const source of ['log', 'snapshot'])
  for (const [lost, expected] of [
    ['every resolution', '["new", "new"]'],
    ['one resolution', '["new", "new"]'],
    ['one part', '["old", "old"]'],
  ])
    test(`a transaction that lacks ${lost} is restored from a ${source} as ${expected}`, () =>
      backupCase({}, async (run) => {
        // The two keys are in different slots.
        await run.call('default mset a old b old');
        await run.target.sleep(1000);
        if (source === 'log') await run.once();
        const last = run.sim.groupIds().at(-1);
        ignore(run, ({ kind }, groupId) => {
          if (kind === 'part') return lost === 'one part' && groupId === last;
          return kind === 'resolve' && (lost !== 'one resolution' || groupId === last);
        });
        const reply = run.call('default mset a new b new');
        if (lost !== 'one part') assert.equal(await reply, '+OK');
        await run.target.sleep(1000);
        await run.once();
        assert.ok(hasRecord(run, UNRESOLVED_PREFIX));
        assert.equal(hasRecord(run, COMMITTED_PREFIX), lost === 'one resolution');
        assert.deepEqual(await run.restored({}, 'default mget a b'), [expected]);
      }));

const SKEW_MS_MAX = 200;
const KEYS = times(8, (at) => `key${at}`);
const COPY = "redis.call('set',KEYS[2],redis.call('get',KEYS[1])or(0))";

test('under a constant load of transactions, each restore is whole, recent and respects reads', () =>
  backupCase({ slots: 4, wallOffsetMsMax: SKEW_MS_MAX }, async (run) => {
    const { sim, target } = run;
    const acknowledgedMs: number[] = [];
    let isDone = false;
    const repeat = async (number: number, step: (client: Client) => Promise<unknown>): Promise<void> => {
      const client = new Client(target, sim.rng(90 + number), number);
      while (!isDone) await step(client).then(() => target.sleep(5));
    };
    const writers = [
      repeat(1, async (client) => {
        const words = KEYS.flatMap((key) => [key, String(acknowledgedMs.length + 1)]);
        assert.equal(await run.call(`default mset ${words.join(' ')}`, client), '+OK');
        acknowledgedMs.push(target.wallMs());
      }),
      // The script only reads `a`, so its shared lock is all that orders it before the increment.
      repeat(2, async (client) => {
        await run.call(`default eval ${COPY} 2 a b`, client);
        await run.call('default incr a', client);
      }),
    ];
    const { proc } = run.start({ intervalMs: 300 });
    await run.until(() => run.results.length >= 3);
    await target.split('default', 0, undefined);
    await run.until(() => run.results.length >= 5);
    proc.kill();
    await run.once({ isFull: true });
    isDone = true;
    await Promise.all(writers);

    const points = run.results.map(({ timeMs }) => timeMs);
    const random = sim.rng(83);
    const between = times(6, () => points[0]! + random.below(points.at(-1)! - points[0]!));
    for (const toMs of [...points, ...between]) {
      const replies = await run.restored({ toMs }, `default mget ${KEYS.join(' ')}`, 'default mget a b');
      const [values, [a, b]] = replies.map((reply) =>
        reply.match(/\d+|nil/g)!.map((word) => Number(word) || 0),
      ) as [number[], [number, number]];
      assert.equal(new Set(values).size, 1, `at ${toMs}: ${values}`);
      assert.ok(values[0]! >= acknowledgedMs.filter((ms) => ms < toMs - SKEW_MS_MAX).length, `at ${toMs}`);
      assert.ok(
        values[0]! <= acknowledgedMs.filter((ms) => ms < toMs + 4 * SKEW_MS_MAX).length + 1,
        `at ${toMs}`,
      );
      assert.ok(a === b || a === b + 1, `at ${toMs}, ${b} is a copy of ${a}`);
    }
  }));
