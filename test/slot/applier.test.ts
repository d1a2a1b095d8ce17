/** The order in which entries are applied, whatever order they are told of in. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Applier, type ApplierDeps } from '../../src/slot/apply/applier.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { Loader } from '../../src/slot/state/pool/loader.js';
import type { SlotState } from '../../src/slot/state/slot-state.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';

const entry = (index: number): BinlogEntry => ({ index, term: 1, kind: 'empty', data: Buffer.alloc(0) });

test('written entries of an async table are applied in their order, also when a batch is told of after the next one', () => {
  const applied: number[] = [];
  const host = {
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
    host,
  );
  applier.addWritten([entry(3)]);
  applier.applyAvailable();
  assert.deepEqual(applied, []);
  applier.addWritten([entry(1), entry(2)]);
  applier.applyAvailable();
  assert.deepEqual(applied, [1, 2, 3]);
});
