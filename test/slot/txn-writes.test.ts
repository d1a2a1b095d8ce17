/** Compares a transaction's buffer of writes with a Map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { TxnWrites } from '../../src/slot/state/txn-writes.js';

for (const names of [3, 20, 2000])
  test(`writes to ${names} names keep their order and values through rollbacks`, () => {
    const random = seededRandom(names, 0, 0);
    const pick = () => `key${random.u32() % names}`;
    const writes = new TxnWrites<number>();
    let model = new Map<string, number | undefined>();
    for (let command = 0; command < 200; command++) {
      const [savepoint, before] = [writes.savepoint(), new Map(model)];
      for (let left = random.u32() % (2 + (names >> 2)); left > 0; left--) {
        const [name, value] = [pick(), left % 5 === 0 ? undefined : command];
        assert.deepEqual([writes.has(name), writes.get(name)], [model.has(name), model.get(name)]);
        writes.set(name, value);
        model.set(name, value);
      }
      if (random.u32() % 2 === 0) {
        writes.rollBackTo(savepoint);
        model = before;
      }
      assert.deepEqual([...writes.asMap()], [...model]);
      if (command % 20 === 19) {
        writes.clear();
        model.clear();
      }
    }
  });
