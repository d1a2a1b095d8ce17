/** Tests how a salvage finds the keys that depend on the parts of transactions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PartKeys } from '../../src/node/salvage/part-keys.js';
import { internalBatch } from '../../src/slot/model/request-body.js';
import { encodeWriteSet } from '../../src/slot/state/write-set.js';
import { encodeChanges, encodePartRecord, UNRESOLVED_PREFIX } from '../../src/slot/txn/part.js';

/** Deletes `name`, and changes its uppercase form with an effect. */
function changesOf(name: string): Buffer {
  const writeSet = encodeWriteSet({ records: [[name, undefined]], generations: [] }, 100)!;
  const effects = [{ key: Buffer.from(name.toUpperCase()), commands: [] }];
  return encodeChanges({
    timeMs: 1,
    clears: false,
    writeSet,
    effects,
    readKeys: ['read'],
    internals: [],
    notices: [],
  });
}

const part = (txnId: string, groupIds = [1, 2]) =>
  internalBatch({ kind: 'part', txnId, groupIds, changes: changesOf(txnId) });
const resolve = (txnId: string, commits: boolean) => internalBatch({ kind: 'resolve', txnId, commits });

test('sole parts and commits change keys, even if the part is in the checkpoint', () => {
  const parts = new PartKeys(
    new Map([[`${UNRESOLVED_PREFIX}a`, encodePartRecord({ groupIds: [1, 2] }, changesOf('a'))]]),
  );
  assert.equal(parts.follow([part('b', [1]), part('c'), resolve('c', false), part('d')]).join(), 'b,B');
  assert.equal(parts.unresolvedKeys.join(), 'a,A,d,D');
  assert.equal(parts.follow([resolve('a', true), resolve('a', true), resolve('c', true)]).join(), 'a,A');
  assert.equal(parts.unresolvedKeys.join(), 'd,D');
});
