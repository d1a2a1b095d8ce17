/**
 * Tests that commands and scripts that only read need no log entry. It counts entries, so the result does not
 * depend on the speed of the host.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { show } from '../commands/harness.js';
import { entriesLogged, withSimCluster } from '../sim/cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';

const GET = "return redis.call('GET', KEYS[1])";
/** Releases a lock. The script writes only if the caller owns the lock. */
const RELEASE =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

const READS: readonly (readonly [argv: readonly string[], reply: string])[] = [
  [['EVAL', GET, '1', 'text'], '"v"'],
  [['EVAL', RELEASE, '1', 'text', 'another'], ':0'],
  [['SORT', 'numbers'], '["1", "2", "3"]'],
  [['BITFIELD', 'text', 'GET', 'u8', '0'], '[:118]'],
  [['GETEX', 'text'], '"v"'],
  [['MGET', 'text', 'nothing', 'numbers'], '["v", nil, nil]'],
  [['KEYS', 't*'], '["text"]'],
  [['DBSIZE'], ':2'],
];

const { node } = FAULT_FREE_SCENARIO;
/** Each heartbeat renews the lease before it expires. */
const LEASE = { reads: 'lease', leaseMs: 120, leaseMarginMs: 20 } as const;
const BY_LEASE = { ...node, slot: { ...node.slot, raft: { ...node.slot.raft, ...LEASE } } };

for (const slots of [1, 16])
  test(`commands and scripts that change nothing need no log entry: ${slots} slots`, () =>
    withSimCluster({ slots, node: BY_LEASE }, async (world, send) => {
      await send([
        ['SET', 'text', 'v'],
        ['RPUSH', 'numbers', '3', '1', '2'],
      ]);
      const before = entriesLogged(world);
      for (const [argv, reply] of READS) {
        const [actual] = await send([argv]);
        assert.equal(show(actual!), reply, argv.join(' '));
      }
      assert.equal(entriesLogged(world), before);
      const [released] = await send([['EVAL', RELEASE, '1', 'text', 'v']]);
      assert.equal(show(released!), ':1');
      assert.ok(entriesLogged(world) > before);
      // A read-only script sees an earlier write of the same pipeline.
      const pipelined = await send([
        ['SET', 'text', 'w'],
        ['EVAL', GET, '1', 'text'],
      ]);
      assert.deepEqual(pipelined.map(show), ['+OK', '"w"']);
    }));
