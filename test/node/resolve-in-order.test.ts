/** Tests that opposite decisions about a transaction that spans tables cannot divide the slots that remain. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { resolveInOrder } from '../../src/node/txn/resolve-in-order.js';
import { integer } from '../../src/resp/reply.js';
import { PART_STATES, type TxnLogCommand } from '../../src/slot/model/internal-commands.js';

const GROUP_IDS = [1, 2, 3];

test('all slots and all callers agree, in every interleaving and if replies are lost', async () => {
  const proposals = fc.array(fc.boolean(), { minLength: 2, maxLength: 4 });
  await fc.assert(
    fc.asyncProperty(fc.scheduler(), proposals, fc.nat(20), async (scheduler, proposals, lostReply) => {
      const states = new Map<number, number>(GROUP_IDS.map((groupId) => [groupId, PART_STATES.unresolved]));
      let replies = 0;
      const apply = (groupId: number, command: TxnLogCommand): number => {
        if (command.kind !== 'resolve') return states.get(groupId)!;
        if (states.get(groupId) !== PART_STATES.unresolved) return 0;
        states.set(groupId, command.commits ? PART_STATES.committed : PART_STATES.none);
        return 1;
      };
      const send = async (groupId: number, command: TxnLogCommand) => {
        await scheduler.schedule(Promise.resolve());
        const reply = integer(apply(groupId, command));
        return replies++ === lostReply ? undefined : reply;
      };
      const results = await scheduler.waitFor(
        Promise.all(proposals.map((proposal) => resolveInOrder('x.1/1/2', GROUP_IDS, proposal, send))),
      );
      assert.equal(new Set(states.values()).size, 1);
      const commits = states.get(1) === PART_STATES.committed;
      assert.ok(results.includes(commits) && !results.includes(!commits));
    }),
  );
});
