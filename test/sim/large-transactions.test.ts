/** Tests transactions that have many keys, or that scan the keys that they write. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { type Pipeline, withPipeline } from '../search/client.js';
import { withScriptedFailover } from './scripted-failover.js';

const VALUE_BYTES = 600;
const KEYS = Array.from({ length: 1500 }, (_, at) => `key${at}`);

async function exec(send: Pipeline, lines: readonly string[]): Promise<unknown> {
  return (await send('MULTI', ...lines, 'EXEC')).at(-1);
}

test('a cross-slot transaction fails without effect if the values of its keys do not fit in memory', () =>
  withPipeline(3, async (send, sim) => {
    const account = sim.machines[0]!.proc!.memory.transactionValues;
    const forAll = (command: string) =>
      exec(
        send,
        KEYS.map((key) => command.replace('$', key)),
      );
    const all = (reply: number) => KEYS.map(() => reply);
    await forAll(`SET $ ${'x'.repeat(VALUE_BYTES)}`);
    account.limitBytes = 2.5 * VALUE_BYTES * KEYS.length;
    account.parent!.limitBytes = account.limitBytes;
    for (const command of ['STRLEN $', 'APPEND $ y', 'DEL $'])
      assert.match(String(await forAll(command)), /OOM not enough memory on the node for transaction-values/);
    assert.equal(account.usedBytes, 0);

    // A transaction that is alone may exceed the limit of its own account.
    account.parent!.limitBytes = Number.POSITIVE_INFINITY;
    assert.match(String(await forAll('SETRANGE $ 2000 y')), /larger than proposal-bytes-max/);
    assert.deepEqual(await forAll('STRLEN $'), all(VALUE_BYTES));
    assert.deepEqual(await forAll('APPEND $ y'), all(VALUE_BYTES + 1));
    assert.deepEqual(await forAll('PEXPIRE $ 1'), all(1));
    assert.deepEqual(await forAll('INCR $'), all(1));
    assert.equal(account.usedBytes, 0);
  }));

test('concurrent cross-slot transactions take turns if only one fits in memory', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const account = cluster.sim.machines[0]!.proc!.memory.transactionValues;
    const [keyCount, valueBytes] = [130, 4000];
    const clients = [0, 1, 2].map((at) => ({
      ...cluster.connect(),
      keys: KEYS.slice(at * keyCount, (at + 1) * keyCount),
    }));
    for (const { run, keys } of clients)
      await run(...keys.map((key) => `SETRANGE ${key} ${valueBytes - 1} x`));
    account.limitBytes = 4 * keyCount * valueBytes;
    for (const { send, keys } of clients) send('MULTI', ...keys.map((key) => `STRLEN ${key}`), 'EXEC');
    for (const { replies, keys } of clients)
      assert.deepEqual(
        (await replies()).at(-1),
        keys.map(() => valueBytes),
      );
    assert.ok(account.peakBytes > account.limitBytes / 2 && account.peakBytes <= account.limitBytes);
    assert.equal(account.usedBytes, 0);
  }));

const SCAN_ALL = `EVAL 'local cursor, keys = "0", {}
  repeat
    local page = redis.call("SCAN", cursor, "COUNT", ARGV[1])
    cursor = page[1]
    for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
  until cursor == "0"
  table.sort(keys)
  return keys' 0`;
/** Exceeding the step limit rolls back a write that a scan has already seen. */
const ROLLED_BACK = `EVAL 'redis.call("SET", ARGV[1], 1) redis.call("SCAN", 0) while true do end' 0`;

for (const slots of [1, 2])
  test(`scans see the earlier writes of their transaction in ${slots} slots`, () =>
    withPipeline(slots, async (send) => {
      const random = seededRandom(slots);
      const live = new Set<string>();
      for (let round = 0; round < 4; round++) {
        const lines: string[] = [];
        const expected: string[][] = [];
        for (let step = 0; step < 150; step++) {
          const [key, choice] = [KEYS[random.below(80)]!, random.below(10)];
          if (step === 20) lines.push(`${ROLLED_BACK} ${key}`);
          else if (step === 100 && round === 2) {
            lines.push('FLUSHDB');
            live.clear();
          } else if (choice === 0) {
            lines.push(`${SCAN_ALL} ${1 + random.below(12)}`);
            expected.push([...live].sort());
          } else {
            lines.push(choice < 4 ? `DEL ${key}` : `SET ${key} 1`);
            live[choice < 4 ? 'delete' : 'add'](key);
          }
        }
        assert.deepEqual(((await exec(send, lines)) as unknown[]).filter(Array.isArray), expected);
      }
    }));
