/** After a restart all that the log holds is committed at once, and there may be a hundred thousand small entries of it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Applier, type ApplierDeps } from '../../src/slot/apply/applier.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { Loader } from '../../src/slot/state/pool/loader.js';
import type { SlotState } from '../../src/slot/state/slot-state.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { NOWHERE, type Scenario, tooSteep } from './growth.js';

const PARTS = Number(process.env.TALUS_GROWTH_PARTS ?? 50);

const REPLAY: Scenario<undefined> = {
  name: 'many entries are committed at once',
  async tell(_, n) {
    let applied = 0;
    const host = {
      mustWaitToApply: () => false,
      mayApply: () => true,
      shouldYield: () => false,
      onEntryApplied: () => void applied++,
      onEntrySettled: () => {},
    } as unknown as ApplierDeps<string>;
    const start = { index: 0, term: 1 };
    const applier = new Applier(start, {} as SlotState, {} as StateMachine<string>, {} as Loader, host);
    const data = Buffer.alloc(0);
    applier.addCommitted(
      Array.from({ length: n }, (_, i): BinlogEntry => ({ index: i + 1, term: 1, kind: 'empty', data })),
    );
    applier.applyAvailable();
    assert.equal(applied, n);
  },
};

test('entries that wait to be applied', async () => {
  assert.deepEqual(await tooSteep(NOWHERE, PARTS, [REPLAY]), []);
});
