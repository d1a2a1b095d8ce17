/**
 * Tests the consistent cut, which chooses the end of each slot's log so that no cross-slot transaction is
 * partially included.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { extendToConsistentCut, type TxnLogRecord } from '../../src/backup/restore/consistent-cut.js';

const SLOTS = 4;

function extended(requested: ReadonlyMap<number, number>, records: readonly TxnLogRecord[]) {
  const cut = new Map(requested);
  extendToConsistentCut(
    { indexOf: (id) => cut.get(id)!, extend: (id, index) => cut.set(id, index) },
    records,
  );
  return cut;
}

/**
 * Builds the log records of two-phase commits: first the locks, then the coordinator's commit, then the
 * participant's resolution.
 */
function historyOf(
  txns: readonly (readonly [coordinator: number, participant: number])[],
): readonly TxnLogRecord[] {
  const lengths = new Array<number>(SLOTS).fill(0);
  const records: TxnLogRecord[] = [];
  const add = (groupId: number, kind: TxnLogRecord['kind'], txnNumber: number): void => {
    lengths[groupId]!++;
    records.push({ groupId, index: lengths[groupId]!, kind, txnId: String(txnNumber) });
  };
  txns.forEach(([coordinator, participant], txnNumber) => {
    for (const groupId of new Set([coordinator, participant])) add(groupId, 'lock', txnNumber);
    add(coordinator, 'commit', txnNumber);
    if (participant !== coordinator) add(participant, 'finish', txnNumber);
    add(coordinator, 'forget', txnNumber);
  });
  return records;
}

test('for any requested cut, a resolution is included only with its commit, and a commit only with all its locks', async () => {
  const slot = fc.nat(SLOTS - 1);
  const txnsArbitrary = fc.array(fc.tuple(slot, slot), { maxLength: 12 });
  await fc.assert(
    fc.property(txnsArbitrary, fc.array(fc.nat(20), { minLength: SLOTS, maxLength: SLOTS }), (txns, ends) => {
      const records = historyOf(txns);
      const requested = new Map(ends.map((end, groupId) => [groupId, end]));
      const cut = extended(requested, records);
      const isIncluded = ({ groupId, index }: TxnLogRecord): boolean => index <= cut.get(groupId)!;
      for (const [groupId, end] of requested)
        assert.ok(cut.get(groupId)! >= end, 'the cut includes everything that was requested');
      for (const record of records.filter(isIncluded)) {
        const txnRecords = records.filter(({ txnId }) => txnId === record.txnId);
        if (record.kind === 'forget') assert.ok(txnRecords.every(isIncluded));
        if (record.kind === 'finish')
          assert.ok(txnRecords.filter(({ kind }) => kind === 'commit').every(isIncluded));
        if (record.kind === 'commit')
          assert.ok(txnRecords.filter(({ kind }) => kind === 'lock').every(isIncluded));
      }
    }),
  );
});

test('a cut that splits no transaction is unchanged', () => {
  const records = historyOf([
    [0, 1],
    [2, 3],
  ]);
  const cut = new Map([
    [0, 2],
    [1, 2],
    [2, 0],
    [3, 0],
  ]);
  assert.deepEqual(extended(cut, records), cut);
});

test('a cut has all parts of a transaction or none, and gains no later transaction', async () => {
  const groups = fc.uniqueArray(fc.nat(SLOTS - 1), { minLength: 2 });
  const ends = fc.array(fc.nat(30), { minLength: SLOTS, maxLength: SLOTS });
  await fc.assert(
    fc.property(fc.array(groups, { maxLength: 20 }), ends, (txns, ends) => {
      const logs = ends.map((): Omit<TxnLogRecord, 'index'>[] => []);
      for (const [number, groupIds] of txns.entries())
        for (const groupId of groupIds)
          for (const kind of ['part', 'resolve'] as const)
            logs[groupId]!.push({ groupId, kind, txnId: String(number) });
      const records = logs.flatMap((log) => log.map((record, at) => ({ ...record, index: at + 1 })));
      const txnsIn = (cut: ReadonlyMap<number, number>): number[] =>
        records.filter(({ groupId, index }) => index <= cut.get(groupId)!).map(({ txnId }) => Number(txnId));
      const requested = new Map(ends.entries());
      const cut = extended(requested, records);
      for (const { kind, txnId, groupId, index } of records)
        if (kind === 'part') assert.equal(index <= cut.get(groupId)!, txnsIn(cut).includes(Number(txnId)));
      assert.equal(Math.max(...txnsIn(cut)), Math.max(...txnsIn(requested)));
    }),
  );
});
