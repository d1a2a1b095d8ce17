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

test('applies written entries of an async table in order, even if batches are reported out of order', () => {
  const applied: number[] = [];
  const deps = {
    mustWaitToApply: () => false,
    disks: { checkpointer: { isUncommittedFull: false } },
    mayApply: () => true,
    shouldYield: () => false,
    wake: () => {},
    onEntryApplied: ({ index }: BinlogEntry) => void applied.push(index),
  } as unknown as ApplierDeps<string>;
  const applier = new Applier<string>(
    { index: 0, term: 1 },
    {} as SlotState,
    {} as StateMachine<string>,
    {} as Loader,
    deps,
  );
  applier.addWritten([entry(3)]);
  applier.applyAvailable();
  assert.deepEqual(applied, []);
  applier.addWritten([entry(1), entry(2)]);
  applier.applyAvailable();
  assert.deepEqual(applied, [1, 2, 3]);
});
