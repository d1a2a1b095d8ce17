/**
 * Tests the encoding of groups in a table's record. Rows written by earlier versions must always remain
 * readable.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { GroupInfo } from '../../src/cluster/topology.js';
import { decodeGroupRow, encodeGroupRow } from '../../src/pm/group-row.js';

const PLAIN = { noNullPrototype: true } as const;
const id = fc.integer({ min: 1, max: 2 ** 32 - 1 });
const member = fc.record({ nodeId: id, incarnation: fc.nat(2 ** 21 - 1) }, PLAIN);
const descriptor = { groupId: id, birthNodeIds: fc.array(id, { minLength: 1, maxLength: 7 }) };
const members = fc.array(member, { minLength: 1, maxLength: 7 });
const changed = { ...descriptor, members, nextIncarnation: id };
const fence = fc.record({ incarnation: fc.nat(2 ** 21 - 1), groupId: id, spared: members }, PLAIN);
const recovery = fc.record(
  { survivor: member, givenUp: members, fence },
  { ...PLAIN, requiredKeys: ['survivor', 'givenUp'] },
);
const group: fc.Arbitrary<GroupInfo> = fc.oneof(
  fc.record(descriptor, PLAIN),
  fc.record(changed, PLAIN),
  fc.record({ ...changed, recovery }, PLAIN),
);

test('a group survives a round trip through its row and JSON', async () => {
  await fc.assert(
    fc.property(group, (original) => {
      assert.deepEqual(decodeGroupRow(JSON.parse(JSON.stringify(encodeGroupRow(original)))), original);
    }),
  );
});

test('a row written by an earlier version decodes to a group with only its initial voters', () => {
  assert.deepEqual(decodeGroupRow([7, 1, 2, 3]), { groupId: 7, birthNodeIds: [1, 2, 3] });
});

test('a group whose members never changed is encoded in the original format', () => {
  assert.deepEqual(encodeGroupRow({ groupId: 7, birthNodeIds: [1, 2, 3] }), [7, 1, 2, 3]);
});
