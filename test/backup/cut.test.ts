/** Where slots are cut so that no unit over several of them is there by half. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { extendToConsistentCut, type TxnLogRecord } from '../../src/backup/consistent-cut.js';

const SLOTS = 4;

/** Units as they run: all locks, then the decision at home, then what the others take over; each somewhere in its slot's log. */
function historyOf(homes: readonly (readonly [home: number, source: number])[]): readonly TxnLogRecord[] {
  const lengths = new Array<number>(SLOTS).fill(0);
  const steps: TxnLogRecord[] = [];
  const add = (groupId: number, kind: TxnLogRecord['kind'], unit: number): void => {
    lengths[groupId]!++;
    steps.push({ groupId, index: lengths[groupId]!, kind, txnId: String(unit) });
  };
  homes.forEach(([home, source], unit) => {
    for (const groupId of new Set([home, source])) add(groupId, 'lock', unit);
    add(home, 'commit', unit);
    if (source !== home) add(source, 'finish', unit);
  });
  return steps;
}

test('what a unit did is there only with its decision, and that only with all its locks, wherever logs are cut', () => {
  const slot = fc.nat(SLOTS - 1);
  const units = fc.array(fc.tuple(slot, slot), { maxLength: 12 });
  fc.assert(
    fc.property(units, fc.array(fc.nat(20), { minLength: SLOTS, maxLength: SLOTS }), (homes, ends) => {
      const steps = historyOf(homes);
      const asked = new Map(ends.map((end, groupId) => [groupId, end]));
      const cut = extendToConsistentCut(asked, steps);
      const isIn = ({ groupId, index }: TxnLogRecord): boolean => index <= cut.get(groupId)!;
      for (const [groupId, end] of asked)
        assert.ok(cut.get(groupId)! >= end, 'nothing that was asked for is left out');
      for (const step of steps.filter(isIn)) {
        const own = steps.filter(({ txnId }) => txnId === step.txnId);
        if (step.kind === 'finish') assert.ok(own.filter(({ kind }) => kind === 'commit').every(isIn));
        if (step.kind === 'commit') assert.ok(own.filter(({ kind }) => kind === 'lock').every(isIn));
      }
    }),
  );
});

test('a cut that parts no unit stays where it is', () => {
  const steps = historyOf([
    [0, 1],
    [2, 3],
  ]);
  const cut = new Map([
    [0, 2],
    [1, 2],
    [2, 0],
    [3, 0],
  ]);
  assert.deepEqual(extendToConsistentCut(cut, steps), cut);
});
