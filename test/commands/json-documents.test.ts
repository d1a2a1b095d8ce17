/**
 * Model-based tests of JSON documents that are stored in rows. After random edits, a document must equal the
 * same value in memory.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { FakeSlot } from './fake-slot.js';
import { execute } from './harness.js';

type Model = null | boolean | number | string | Model[] | { [name: string]: Model };

function call(slot: FakeSlot, ...args: readonly (string | number)[]): Reply {
  return execute(
    slot,
    args.map((arg) => Buffer.from(String(arg))),
  );
}

function document(slot: FakeSlot): unknown {
  const reply = call(slot, 'json.get', 'd');
  assert.ok(reply.kind === 'bulk');
  return JSON.parse(reply.bytes.toString());
}

/** Returns a random value. Some values fit in a cell, and others need their own rows. */
function randomValue(random: Random, depth = 0): Model {
  switch (random.below(depth > 2 ? 3 : 5)) {
    case 0:
      return random.below(1000);
    case 1:
      return 'né"\\'.repeat(random.below(60));
    case 2:
      return random.below(2) === 0 ? null : true;
    case 3:
      return Array.from({ length: random.below(12) }, () => randomValue(random, depth + 1));
    default:
      return Object.fromEntries(
        Array.from({ length: random.below(8) }, (_, i) => [`m${i}`, randomValue(random, depth + 1)]),
      );
  }
}

test('a large document matches the model after random edits', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const random = seededRandom(seed, 1);
    const slot = new FakeSlot(1000);
    const items: Model[] = Array.from({ length: 40 }, () => randomValue(random));
    const named: { [name: string]: Model } = {};
    call(slot, 'json.set', 'd', '$', JSON.stringify({ items, named }));
    for (let step = 0; step < 100; step++) {
      const value = randomValue(random);
      const text = JSON.stringify(value);
      const index = random.below(items.length);
      const name = `n${random.below(60)}`;
      switch (random.below(7)) {
        case 0:
          call(slot, 'json.arrinsert', 'd', '$.items', index, text, '7');
          items.splice(index, 0, value, 7);
          break;
        case 1:
          call(slot, 'json.arrappend', 'd', '$.items', text);
          items.push(value);
          break;
        case 2:
          call(slot, 'json.set', 'd', `$.items[${index}]`, text);
          items[index] = value;
          break;
        case 3:
          if (items.length < 5) break;
          call(slot, 'json.arrpop', 'd', '$.items', index);
          items.splice(index, 1);
          break;
        case 4:
        case 5:
          call(slot, 'json.set', 'd', `$.named.${name}`, text);
          named[name] = value;
          break;
        default:
          call(slot, 'json.del', 'd', `$.named.${name}`);
          delete named[name];
      }
      if (step % 4 === 0) assert.deepEqual(document(slot), { items, named }, `seed ${seed}, step ${step}`);
    }
    assert.deepEqual(call(slot, 'json.arrlen', 'd', '$.items'), {
      kind: 'array',
      items: [{ kind: 'integer', value: items.length }],
    });
  }
});

test('many insertions at one index keep their order', () => {
  const slot = new FakeSlot(1000);
  const items = Array.from({ length: 300 }, (_, i) => `element ${i}`);
  call(slot, 'json.set', 'd', '$', JSON.stringify(items));
  for (let i = 0; i < 500; i++) {
    call(slot, 'json.arrinsert', 'd', '$', 100, i);
    items.splice(100, 0, i as never);
  }
  assert.deepEqual(document(slot), items);
});

test('deleting parts of a document restores its original memory usage', () => {
  const slot = new FakeSlot(1000);
  const part = { list: Array.from({ length: 100 }, (_, i) => ({ i, text: 'x'.repeat(40) })) };
  // This string is too long for a cell, so the document is stored in rows throughout the test.
  const kept = 'k'.repeat(2000);
  call(slot, 'json.set', 'd', '$', JSON.stringify({ kept }));
  const bytes = call(slot, 'json.debug', 'memory', 'd');
  call(slot, 'json.set', 'd', '$.part', JSON.stringify({ a: part, b: part }));
  assert.notDeepEqual(call(slot, 'json.debug', 'memory', 'd'), bytes);
  call(slot, 'json.del', 'd', '$.part.a');
  call(slot, 'json.clear', 'd', '$.part.b');
  call(slot, 'json.set', 'd', '$.part', '0');
  call(slot, 'json.del', 'd', '$.part');
  assert.deepEqual(document(slot), { kept });
  assert.deepEqual(call(slot, 'json.debug', 'memory', 'd'), bytes);
});

test('a command writes the key only if it sets a value', () => {
  const slot = new FakeSlot(1000);
  call(slot, 'json.set', 'd', '$', '{"n":1}');
  const puts = (...args: readonly string[]): number => {
    const txn = slot.begin();
    let count = 0;
    const put = txn.put.bind(txn);
    txn.put = (key, record) => {
      count++;
      put(key, record);
    };
    stateMachine.apply(
      txn,
      args.map((arg) => Buffer.from(arg)),
      slot.context(),
    );
    return count;
  };
  assert.ok(puts('json.set', 'd', '$.n', '1') > 0);
  assert.equal(puts('json.set', 'd', '$.none.n', '1'), 0);
  assert.equal(puts('json.numincrby', 'd', '$.none', '1'), 0);
  assert.equal(puts('json.del', 'd', '$.none'), 0);
});
