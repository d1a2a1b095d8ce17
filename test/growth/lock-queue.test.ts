/** Many requests wait for keys that a unit has locked: one more costs the same, however many wait before it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { releaseLocksCommand, type TxnCommand } from '../../src/slot/model/internal-commands.js';
import { Group, SETTINGS } from '../slot/group.js';
import { NOWHERE, type Scenario, tooSteep } from './growth.js';

const PARTS = Number(process.env.TALUS_GROWTH_PARTS ?? 50);
const HOLDER = '7.1.x.0';

function lock(txnId: string, exclusive: readonly string[], shared: readonly string[] = []): TxnCommand {
  const keys = (names: readonly string[]): Buffer[] => names.map((name) => Buffer.from(name));
  return { kind: 'lock', txnId, waits: true, exclusive: keys(exclusive), shared: keys(shared) };
}

/** n requests arrive while one unit holds `k` and a key for each of them. Then it releases its keys, and `left` of the requests wait on. */
function behindALock(
  name: string,
  request: (at: number) => string | TxnCommand,
  left: (n: number) => number,
): Scenario<undefined> {
  return {
    name,
    async tell(_, n, begin) {
      const raft = { ...SETTINGS.raft, proposalBytesMax: 1 << 20 };
      const group = new Group(1, {
        ...SETTINGS,
        raft,
        outstandingRequestsMax: 2 * n,
        entryBytesTarget: 1 << 20,
      });
      const leader = await group.elect();
      const { lockQueue } = leader.slot.admission;
      const keys = Array.from({ length: n }, (_, at) => `k${at}`);
      group.ask(leader, 'write', lock(HOLDER, ['k', ...keys]), { session: 'holder' });
      await group.settle();
      begin();
      for (let at = 0; at < n; at++) group.ask(leader, 'write', request(at), { session: `s${at}` });
      assert.equal(lockQueue.size, n);
      group.ask(leader, 'write', releaseLocksCommand(HOLDER), { session: 'holder' });
      await group.settle();
      assert.equal(lockQueue.size, left(n));
    },
  };
}

const SCENARIOS = [
  behindALock(
    'writes of one key',
    () => 'set k v',
    () => 0,
  ),
  behindALock(
    'units that each want a key of their own',
    (at) => lock(`7.1.y.${at}`, [`k${at}`]),
    () => 0,
  ),
  behindALock(
    'units that share one key',
    (at) => lock(`7.1.y.${at}`, [], ['k']),
    () => 0,
  ),
  behindALock(
    'units that each want the same key alone',
    (at) => lock(`7.1.y.${at}`, ['k']),
    (n) => n - 1,
  ),
];

test('requests that wait for locks', async () => {
  assert.deepEqual(await tooSteep(NOWHERE, PARTS, SCENARIOS), []);
});
