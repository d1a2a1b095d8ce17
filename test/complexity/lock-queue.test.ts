/**
 * Checks that the cost of queueing a request behind a transaction's locks does not depend on the length of
 * the queue.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { releaseLocksCommand, type TwoPhaseCommand } from '../../src/slot/model/internal-commands.js';
import { GroupHarness, SETTINGS } from '../slot/group-harness.js';
import { findQuadraticGrowth, NO_ENVIRONMENT, type Scenario } from './complexity.js';

const SIZE = Number(process.env.TALUS_GROWTH_PARTS ?? 50);
const HOLDER = '7.1.x.0';

function lock(txnId: string, exclusive: readonly string[], shared: readonly string[] = []): TwoPhaseCommand {
  const keys = (names: readonly string[]): Buffer[] => names.map((name) => Buffer.from(name));
  return { kind: 'lock', txnId, waits: true, exclusive: keys(exclusive), shared: keys(shared) };
}

/**
 * Queues n requests while one transaction holds `k` and one key per request. After it releases its locks,
 * `left(n)` requests must still be waiting.
 */
function waitForLockScenario(
  name: string,
  request: (at: number) => string | TwoPhaseCommand,
  left: (n: number) => number,
): Scenario<undefined> {
  return {
    name,
    async run(_, n, startCounting) {
      const raft = { ...SETTINGS.raft, proposalBytesMax: 1 << 20 };
      const group = new GroupHarness(1, {
        ...SETTINGS,
        raft,
        outstandingRequestsMax: 2 * n,
        entryBytesTarget: 1 << 20,
      });
      const leader = await group.elect();
      const { lockQueue } = leader.slot.admission;
      const keys = Array.from({ length: n }, (_, at) => `k${at}`);
      group.submit(leader, 'write', lock(HOLDER, ['k', ...keys]), { session: 'holder' });
      await group.settle();
      startCounting();
      for (let at = 0; at < n; at++) group.submit(leader, 'write', request(at), { session: `s${at}` });
      assert.equal(lockQueue.size, n);
      group.submit(leader, 'write', releaseLocksCommand(HOLDER), { session: 'holder' });
      await group.settle();
      assert.equal(lockQueue.size, left(n));
    },
  };
}

const SCENARIOS = [
  waitForLockScenario(
    'writes of one key',
    () => 'set k v',
    () => 0,
  ),
  waitForLockScenario(
    'transactions that each lock a different key',
    (at) => lock(`7.1.y.${at}`, [`k${at}`]),
    () => 0,
  ),
  waitForLockScenario(
    'transactions that share one key',
    (at) => lock(`7.1.y.${at}`, [], ['k']),
    () => 0,
  ),
  waitForLockScenario(
    'transactions that each lock the same key exclusively',
    (at) => lock(`7.1.y.${at}`, ['k']),
    (n) => n - 1,
  ),
];

test('the lock queue is not quadratic', async () => {
  assert.deepEqual(await findQuadraticGrowth(NO_ENVIRONMENT, SIZE, SCENARIOS), []);
});
