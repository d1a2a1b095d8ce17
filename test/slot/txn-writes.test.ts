/** Compares a transaction's buffers of writes with maps. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { createGeneration } from '../../src/slot/model/value-body.js';
import { TxnPageWrites } from '../../src/slot/state/txn-page-writes.js';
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
      } else writes.release(savepoint);
      assert.deepEqual([...writes.asMap()], [...model]);
      if (command % 20 === 19) {
        writes.clear();
        model.clear();
      }
    }
  });

test('nested savepoints restore records and pages, whichever generations were dropped', () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = seededRandom(seed);
    const [records, pages] = [new TxnWrites<number>(), new TxnPageWrites()];
    let model = { records: new Map<string, number>(), pages: new Map<number, Map<number, string>>() };
    const generationOf = (ordinal: number) => createGeneration(1, ordinal, 0);
    const open: { ofRecords: number; ofPages: number; before: typeof model }[] = [];
    for (let step = 0; step < 600; step++) {
      const choice = random.below(25);
      if (choice < 2)
        open.push({
          ofRecords: records.savepoint(),
          ofPages: pages.savepoint(),
          before: structuredClone(model),
        });
      else if (choice < 4 && open.length > 0) {
        const { ofRecords, ofPages, before } = open.splice(-1 - Number(random.below(4) === 0))[0]!;
        const end = choice === 2 ? 'release' : 'rollBackTo';
        records[end](ofRecords);
        pages[end](ofPages);
        if (end === 'rollBackTo') model = before;
      } else if (choice === 4)
        pages.retainOnly(new Set([...model.records.values()].map((ordinal) => generationOf(ordinal).name)));
      else {
        const [name, page] = [`key${random.below(4)}`, random.below(3)];
        const ordinal = choice === 5 ? step : (model.records.get(name) ?? step);
        records.set(name, ordinal);
        pages.write({ generation: generationOf(ordinal), page }, `${step}` as never, 1);
        model.records.set(name, ordinal);
        model.pages.set(ordinal, (model.pages.get(ordinal) ?? new Map()).set(page, `${step}`));
      }
      assert.deepEqual([...records.asMap()], [...model.records]);
      for (const ordinal of model.records.values())
        assert.deepEqual(pages.pagesOf(generationOf(ordinal).name), model.pages.get(ordinal));
    }
  }
});
