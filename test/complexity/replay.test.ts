/** After a restart, the entire log is committed at once, and it may hold a hundred thousand small entries. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Applier, type ApplierDeps } from '../../src/slot/apply/applier.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { Loader } from '../../src/slot/state/pool/loader.js';
import type { SlotState } from '../../src/slot/state/slot-state.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { findQuadraticGrowth, NO_ENVIRONMENT, type Scenario } from './complexity.js';

const SIZE = Number(process.env.TALUS_GROWTH_PARTS ?? 50);

const REPLAY: Scenario<undefined> = {
  name: 'many entries are committed at once',
  async run(_, n) {
    let applied = 0;
    const deps = {
      mustWaitToApply: () => false,
      mayApply: () => true,
      shouldYield: () => false,
      onEntryApplied: () => void applied++,
      onEntrySettled: () => {},
    } as unknown as ApplierDeps<string>;
    const start = { index: 0, term: 1 };
    const applier = new Applier(start, {} as SlotState, {} as StateMachine<string>, {} as Loader, deps);
    const data = Buffer.alloc(0);
    applier.addCommitted(
      Array.from({ length: n }, (_, i): BinlogEntry => ({ index: i + 1, term: 1, kind: 'empty', data })),
    );
    applier.applyAvailable();
    assert.equal(applied, n);
  },
};

test('applying a backlog of committed entries is not quadratic', async () => {
  assert.deepEqual(await findQuadraticGrowth(NO_ENVIRONMENT, SIZE, [REPLAY]), []);
});
