/**
 * Model-based test of the expiry window. Due keys must be returned in order, even if few of them are in
 * memory and many entries are stale.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type ExpiryEntry,
  type ExpiryStatus,
  ExpiryWindow,
} from '../../src/slot/state/expiry/expiry-window.js';

const step = fc.oneof(
  fc.record({ kind: fc.constant('set' as const), key: fc.nat(12), at: fc.nat(40) }),
  fc.record({ kind: fc.constant('persist' as const), key: fc.nat(12) }),
  fc.record({ kind: fc.constant('forget' as const), key: fc.nat(12) }),
  fc.record({
    kind: fc.constant('take' as const),
    now: fc.nat(40),
    maxCount: fc.integer({ min: 1, max: 6 }),
  }),
  fc.record({ kind: fc.constant('tidy' as const) }),
  fc.record({ kind: fc.constant('load' as const), written: fc.boolean() }),
  fc.record({ kind: fc.constant('clear' as const) }),
);

/** The keys and their expiry times, as the slot state knows them. Some keys are not in memory. */
class ExpiryModel {
  readonly expiries = new Map<number, number>();
  readonly coldKeys = new Set<number>();

  readonly statusOf = ({ name, expireAtMs }: ExpiryEntry): ExpiryStatus => {
    if (this.coldKeys.has(keyNamed(name))) return 'unknown';
    return this.expiries.get(keyNamed(name)) === expireAtMs ? 'due' : 'stale';
  };

  due(now: number, maxCount: number): [number, number][] {
    const due = [...this.expiries].filter(([, at]) => at <= now);
    return due.sort(([a, atA], [b, atB]) => atA - atB || a - b).slice(0, maxCount);
  }
}

const nameOfKey = (key: number): string => String.fromCharCode(key);
const keyNamed = (name: string): number => name.charCodeAt(0);

/** Small enough that most of the twelve keys are beyond the horizon. */
const WINDOW_SIZE = 2;

test('takeDue returns each due key once, ordered by time and key, and reports unknown keys without dropping any', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const heap = new ExpiryWindow(true, WINDOW_SIZE);
      const model = new ExpiryModel();
      for (const action of steps) run(action, heap, model);
      take(Number.MAX_SAFE_INTEGER, Infinity, heap, model);
      assert.equal(heap.nextMs, Infinity);
    }),
    { numRuns: 300 },
  );
});

function run(
  action: typeof step extends fc.Arbitrary<infer Step> ? Step : never,
  heap: ExpiryWindow,
  model: ExpiryModel,
): void {
  switch (action.kind) {
    case 'set':
      model.expiries.set(action.key, action.at);
      model.coldKeys.delete(action.key);
      heap.add({ name: nameOfKey(action.key), expireAtMs: action.at });
      break;
    case 'persist':
      model.expiries.delete(action.key);
      model.coldKeys.delete(action.key);
      break;
    case 'forget':
      model.coldKeys.add(action.key);
      break;
    case 'tidy':
      heap.dropStale(model.statusOf);
      break;
    case 'load':
      load(heap, model, action.written);
      break;
    case 'clear':
      heap.clear();
      model.expiries.clear();
      break;
    case 'take':
      take(action.now, action.maxCount, heap, model);
  }
  assert.ok(heap.nextMs <= Math.min(Infinity, ...model.expiries.values()), 'an expiry would be missed');
}

function take(now: number, maxCount: number, heap: ExpiryWindow, model: ExpiryModel): void {
  let result = heap.takeDue(now, maxCount, model.statusOf);
  while (result.unknown.length > 0 || result.needsLoad) {
    assert.deepEqual(result.due, []);
    if (result.needsLoad) load(heap, model, true);
    for (const { name } of result.unknown) model.coldKeys.delete(keyNamed(name));
    result = heap.takeDue(now, maxCount, model.statusOf);
  }
  assert.deepEqual(
    result.due.map(({ name, expireAtMs }) => [keyNamed(name), expireAtMs]),
    model.due(now, maxCount),
  );
  for (const { name } of result.due) model.expiries.delete(keyNamed(name));
}

/** Extends the window as the slot state does: with the next expiries. Unwritten ones make the batch larger. */
function load(heap: ExpiryWindow, model: ExpiryModel, written: boolean): void {
  const { horizon } = heap;
  if (horizon === undefined) return;
  const all = model
    .due(Infinity, Infinity)
    .map(([key, expireAtMs]): ExpiryEntry => ({ name: nameOfKey(key), expireAtMs }));
  const isBefore = (due: ExpiryEntry): boolean =>
    due.expireAtMs < horizon.expireAtMs || (due.expireAtMs === horizon.expireAtMs && due.name < horizon.name);
  const remaining = all.filter((due) => !isBefore(due));
  const count = written ? WINDOW_SIZE : remaining.length;
  heap.extend(remaining.slice(0, count), remaining[count]);
}

test('the window stays within its size limit, however many expiries are set or changed', () => {
  const window = new ExpiryWindow(true, 64);
  const model = new ExpiryModel();
  assert.equal(window.size, 0);
  for (let round = 0; round < 20_000; round++) {
    run({ kind: 'set', key: round % 100, at: 20 + ((round * 7) % 1000) }, window, model);
    assert.ok(window.size <= 129);
  }
  assert.notEqual(window.horizon, undefined);
});
