/** Plants the faults that the soak test looks for, and tests that its checks find them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Redis } from 'ioredis';
import { ClientErrors } from '../../bench/soak/client-errors.js';
import { Dataset, type Schema } from '../../bench/soak/dataset.js';
import { JobEvents } from '../../bench/soak/job-events.js';
import { JobLedger } from '../../bench/soak/job-ledger.js';
import { judgeLeveling, steadySecondsNeeded } from '../../bench/soak/leveling.js';
import { parseSoakOptions } from '../../bench/soak/options.js';
import { checkDocument, checkIndex, PRODUCTS } from '../../bench/soak/search.js';
import { Tally } from '../../bench/soak/tally.js';

const succeed = (): Promise<void> => Promise.resolve();
const fail = (): Promise<void> => Promise.reject(new Error('UNCERTAIN'));
const fakeClient = (methods: object): Redis => methods as Redis;

/** Returns a table with one key, whose value is its version. */
function singleKey(mayEvict: boolean) {
  const schema: Schema = {
    table: 'default',
    mayEvict,
    name: String,
    value: (_, version) => `${version}`,
    read: (client) => client.get('key'),
    write: (client, _, value) => client.set('key', value),
  };
  const dataset = new Dataset(schema, 1);
  return {
    write: (outcome = succeed) => dataset.write(fakeClient({ set: outcome, del: outcome }), 0),
    async accepted(...values: readonly (string | null)[]) {
      const accepted = [];
      for (const value of values) {
        const wrong = new Tally();
        await dataset.read(fakeClient({ get: async () => value }), 0, wrong);
        if (wrong.count === 0) accepted.push(value);
      }
      return accepted;
    },
  };
}

test('a read must return the acknowledged write, or one whose outcome is unknown', async () => {
  const key = singleKey(false);
  await key.write();
  await key.write();
  assert.deepEqual(await key.accepted(null, '1', '2', '3'), ['2']);
  await assert.rejects(key.write(fail));
  assert.deepEqual(await key.accepted(null, '1', '2', '3', '4'), ['2', '3']);
});

test('a deleted key must not return', async () => {
  const key = singleKey(false);
  for (let version = 1; version <= 16; version++) await key.write();
  assert.deepEqual(await key.accepted(null, '15'), [null]);
});

test('a cached key may be missing, but not stale', async () => {
  const key = singleKey(true);
  await key.write();
  await key.write();
  assert.deepEqual(await key.accepted(null, '1', '2'), [null, '2']);
});

test('missing, surplus, repeated and miscounted search results are found', async () => {
  const value = PRODUCTS.value(1, 1);
  const isAccepted = async (
    keys: readonly number[],
    total = keys.length,
    isDeleted = false,
  ): Promise<boolean> => {
    const results = keys.map((key) => ['id', PRODUCTS.name(key)]);
    const client = fakeClient({ call: async () => ['total_results', total, 'results', results] });
    const wrong = new Tally();
    await (isDeleted
      ? checkDocument(client, 1, null, wrong)
      : checkIndex(client, new Map([[1, value]]), wrong));
    return wrong.count === 0;
  };
  assert.equal(await isAccepted([1]), true);
  for (const keys of [[], [2], [1, 2], [1, 1]]) assert.equal(await isAccepted(keys, 1), false, `${keys}`);
  assert.equal(await isAccepted([1], 2), false);
  assert.deepEqual([await isAccepted([], 0, true), await isAccepted([1], 1, true)], [true, false]);
});

test('an acknowledged job is unfinished until the database has stored its completion', async () => {
  const jobs = new JobLedger(new Tally());
  await jobs.add(succeed);
  await assert.rejects(jobs.add(fail));
  assert.deepEqual([...jobs.unfinished()], [0]);
  jobs.start(0, () => false);
  jobs.complete(0, 'reply');
  assert.deepEqual([...jobs.unfinished()], [0]);
  const client = fakeClient({ xrange: async () => [['1-0', ['event', 'completed', 'jobId', 'job-0']]] });
  const events = new JobEvents(jobs);
  await Promise.all([events.poll(client), events.poll(client)]);
  assert.deepEqual([[...jobs.unfinished()], jobs.completed, jobs.wrong.count], [[], 1, 0]);
});

test('a job may run again only after an outage of its worker, and is never completed twice', () => {
  for (const witness of ['reply', 'event'] as const) {
    const jobs = new JobLedger(new Tally());
    jobs.start(0, () => true);
    jobs.start(0, () => false);
    assert.deepEqual([jobs.retried, jobs.wrong.count], [1, 0]);
    jobs.start(0, () => true);
    jobs.complete(0, witness);
    jobs.start(0, () => true);
    jobs.complete(0, witness);
    assert.match(`${jobs.wrong}`, /^3\s.*ran twice.*ran twice.*completed twice/s);
  }
});

test('an outage explains only the errors of its own machine, and only while it lasts', async () => {
  const errors = new ClientErrors(new Tally());
  const [stopped, survivor] = [errors.watch('a'), errors.watch('b')];
  await errors.duringOutage('a', () => {
    for (const machine of ['a', 'b']) errors.add(machine, 'client', 'during');
    return succeed();
  });
  errors.add('a', 'client', 'after');
  assert.match(`${errors.unexpected}`, /^2\s+client of b: during\s+client of a: after$/);
  assert.deepEqual([errors.expected, stopped(), survivor(), errors.watch('a')()], [1, true, false, false]);
});

test('a leak or a lack of samples fails, and a short run is skipped', () => {
  const judge = (seconds: number, valueAt: (atSeconds: number) => number): string => {
    const samples = Array.from({ length: seconds / 5 }, (_, at) => ({
      atSeconds: at * 5,
      value: valueAt(at * 5),
    }));
    return judgeLeveling(samples, { seconds, neededSeconds: 1200, sampleSeconds: 5 }).verdict;
  };
  const levels = (at: number): number => 100 + Math.min(at, 1000);
  const leaks = (at: number): number => 100 + at / 60;
  const ends = (at: number): number => (at < 1000 ? 100 : Number.NaN);
  assert.deepEqual([judge(3600, levels), judge(3600, leaks), judge(3600, ends)], ['pass', 'fail', 'fail']);
  assert.deepEqual([judge(600, levels), judge(600, () => Number.NaN)], ['skipped', 'fail']);
});

test('the default run is long enough to judge growth, and invalid options are rejected', () => {
  const options = parseSoakOptions([]);
  assert.equal(options.seconds, 7200);
  assert.ok(steadySecondsNeeded(options) < options.seconds / 2);
  assert.equal(parseSoakOptions(['--pool-bytes', '2097152']).dataBytes, 20 << 20);
  for (const option of ['--minutes=soon', '--rate=0', '--pool-bytes=10', '--directory=.'])
    assert.throws(() => parseSoakOptions([option]), /expected/);
});
