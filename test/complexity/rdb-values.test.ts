/** Checks that the listpack encodings of RDB are decoded in linear time. DUMP never produces them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { OK } from '../../src/resp/reply.js';
import { toArgs } from '../../src/util/bytes.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute } from '../commands/harness.js';
import { bytesOf, listpack } from '../rdb/corpus.js';
import { findQuadraticGrowth, NO_ENVIRONMENT, type Scenario } from './complexity.js';

function restoring(name: string, header: Buffer, extra: readonly number[]): Scenario<undefined> {
  return {
    name,
    async run(_, n, startCounting) {
      const elements = Array.from({ length: n }, (_, at) => [`e${at}`, ...extra]).flat();
      const payload = encodeDumpPayload([bytesOf(header, listpack(elements).toString('latin1'))], 12);
      startCounting();
      assert.deepEqual(execute(new FakeSlot(1000), toArgs('restore', 'k', '0', payload)), OK);
    },
  };
}

test('RESTORE of a listpack takes linear time', async () => {
  const scenarios = [
    restoring('hash', Buffer.of(16), [1]),
    restoring('sorted set', Buffer.of(17), [1]),
    restoring('list', Buffer.of(18, 1, 2), []),
    restoring('set', Buffer.of(20), []),
    restoring('hash with expiring fields', Buffer.of(23), [1, 5000]),
  ];
  assert.deepEqual(await findQuadraticGrowth(NO_ENVIRONMENT, 200, scenarios), []);
});
