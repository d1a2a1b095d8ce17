/** Tests of the fault schedule and the command line options. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planFaults } from '../../jepsen-style/nemesis.js';
import { OptionError, parseOptions } from '../../jepsen-style/options.js';
import { countLeaders } from '../../jepsen-style/topology.js';

test('the seed determines the schedule: six leader kills, then a kill of all nodes, with pauses between', () => {
  const faults = planFaults('kill', 42, 60_000);
  assert.deepEqual(faults, planFaults('kill', 42, 60_000));
  assert.notDeepEqual(faults, planFaults('kill', 43, 60_000));
  assert.deepEqual(
    faults.map((fault) => fault.kind),
    [...Array.from({ length: 6 }, () => 'kill-leader'), 'kill-all'],
  );
  for (const timeMs of [10_000, 60_000, 600_000]) {
    const planned = planFaults('kill', 42, timeMs);
    planned.forEach(({ atMs, downMs }, index) => {
      const nextMs = planned[index + 1]?.atMs ?? timeMs;
      assert.ok(downMs > 0 && nextMs - atMs >= 1.5 * downMs, JSON.stringify(planned));
    });
  }
  assert.deepEqual(planFaults('none', 42, 60_000), []);
});

test('pauses are long enough for an election, and are repeated as often as they fit', () => {
  for (const nemesis of ['pause', 'block'] as const) {
    const counts = [20_000, 60_000, 600_000].map((timeMs) => {
      const faults = planFaults(nemesis, 5, timeMs);
      for (const { kind, downMs } of faults) {
        assert.equal(kind, `${nemesis}-leader`);
        assert.ok(downMs >= 5000 && downMs <= 7000, `${downMs} ms`);
      }
      return faults.length;
    });
    assert.deepEqual(counts, [1, 3, 6]);
  }
  assert.deepEqual(
    planFaults('reset', 5, 60_000).map(({ kind }) => kind),
    Array.from({ length: 6 }, () => 'reset-leader'),
  );
});

test('a mixed run rotates through kills, pauses and partitions, with time to recover', () => {
  const faults = planFaults('mixed', 5, 600_000);
  assert.equal(faults.length, 30);
  assert.deepEqual(
    faults.slice(0, 4).map(({ kind }) => kind),
    ['kill-leader', 'pause-leader', 'part-leader', 'kill-leader'],
  );
  for (const [at, { atMs, downMs }] of faults.entries())
    assert.ok((faults[at + 1]?.atMs ?? 600_000) - atMs > 2 * downMs - 1000);
});

test('the sever nemesis plans the requested number of faults', () => {
  const faults = planFaults('sever', 5, 160_000, 20);
  assert.deepEqual(
    faults.map(({ kind }) => kind),
    Array.from({ length: 20 }, () => 'sever-leader'),
  );
  for (const { downMs } of faults) assert.ok(downMs >= 300 && downMs <= 2500, `${downMs} ms`);
});

test('a power failure every six seconds hits the leader, a majority and all nodes in rotation', () => {
  const faults = planFaults('power', 5, 120_000);
  assert.equal(faults.length, 20);
  assert.deepEqual(
    faults.slice(0, 4).map(({ kind }) => kind),
    ['cut-leader', 'cut-majority', 'cut-all', 'cut-leader'],
  );
  assert.deepEqual(faults, planFaults('power', 5, 120_000));
});

test('hash slots are counted for the first node of each range', () => {
  const node = (port: number) => ({
    kind: 'array' as const,
    items: [
      { kind: 'bulk' as const, text: '127.0.0.1' },
      { kind: 'integer' as const, value: port },
    ],
  });
  const range = (first: number, last: number, ...ports: number[]) => ({
    kind: 'array' as const,
    items: [
      { kind: 'integer' as const, value: first },
      { kind: 'integer' as const, value: last },
      ...ports.map(node),
    ],
  });
  const counts = countLeaders([range(0, 99, 7001, 7002), range(100, 149, 7002, 7001), range(150, 159, 7001)]);
  assert.deepEqual(
    [...counts],
    [
      [7001, 110],
      [7002, 50],
    ],
  );
});

test('options have defaults, and invalid or conflicting options are rejected', () => {
  const options = parseOptions([], 7);
  assert.deepEqual([options.timeMs, options.nemesis, options.seed, options.clients], [60_000, 'kill', 7, 20]);
  assert.equal(parseOptions(['--against', 'localhost:6379'], 7).nemesis, 'none');
  assert.equal(parseOptions(['--stale-read-plant'], 7).plantStaleRead, true);
  assert.deepEqual(parseOptions(['--set', 'reads=index', '--set', 'lease-ms=200'], 7).nodeSettings, [
    'reads: index',
    'lease-ms: 200',
  ]);
  assert.deepEqual(parseOptions([], 7).workloads, ['register', 'set-counter', 'strict']);
  assert.deepEqual(parseOptions(['--nemesis', 'block'], 7).workloads, [
    'register',
    'set-counter',
    'strict',
    'wake-read',
  ]);
  for (const args of [
    ['--workload', 'casino'],
    ['--nemesis', 'rain'],
    ['--leaders', 'far'],
    ['--set', 'reads'],
    ['--against', 'localhost:6379', '--set', 'reads=index'],
    ['--time', '1.5'],
    ['--etcd-stop-half'],
    ['--against', 'localhost:6379', '--nemesis', 'kill'],
    ['--plant', 'fresh-read'],
    ['--plant', 'stale-read', '--workload', 'set-counter'],
    ['--unheard-of'],
  ]) {
    assert.throws(() => parseOptions(args, 7), OptionError, args.join(' '));
  }
});
