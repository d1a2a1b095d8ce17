/**
 * Tests that the applier applies entries in index order, regardless of the order in which they are reported
 * as written.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Applier, type ApplierDeps } from '../../src/slot/apply/applier.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { Loader } from '../../src/slot/state/pool/loader.js';
import type { SlotState } from '../../src/slot/state/slot-state.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';

const entry = (index: number): BinlogEntry => ({ index, term: 1, kind: 'empty', data: Buffer.alloc(0) });

function createApplier(): { applier: Applier<string>; applied: readonly number[] } {
  const applied: number[] = [];
  const deps = {
    mustWaitToApply: () => false,
    disks: { checkpointer: { isUncommittedFull: false } },
    mayApply: () => true,
    shouldYield: () => false,
    wake: () => {},
    onEntrySettled: () => {},
    onEntryApplied: ({ index }: BinlogEntry) => void applied.push(index),
  } as unknown as ApplierDeps<string>;
  const applier = new Applier<string>(
    { index: 0, term: 1 },
    {} as SlotState,
    {} as StateMachine<string>,
    {} as Loader,
    deps,
  );
  return { applier, applied };
}

test('applies written entries of an async table in order, even if batches are reported out of order', () => {
  const { applier, applied } = createApplier();
  applier.addWritten([entry(3)]);
  applier.applyAvailable();
  assert.deepEqual(applied, []);
  applier.addWritten([entry(1), entry(2)]);
  applier.applyAvailable();
  assert.deepEqual(applied, [1, 2, 3]);
});

for (const when of ['before', 'after']) {
  test(`does not retain entries that are reported as written ${when} they are applied as committed`, () => {
    const { applier, applied } = createApplier();
    const entries = [entry(1), entry(2)];
    if (when === 'before') applier.addWritten(entries);
    applier.addCommitted(entries);
    applier.applyAvailable();
    if (when === 'after') applier.addWritten(entries);
    assert.ok(applier.isIdle);
    applier.addWritten([entry(3)]);
    applier.applyAvailable();
    assert.deepEqual(applied, [1, 2, 3]);
  });
}
