/** Divides what a batch has done among the slots that it has used (`slot/txn/part.ts`). */
import { fromKeyName } from '../../slot/model/key-encoding.js';
import type { Argv } from '../../slot/model/state-machine.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import type { KeyRecord } from '../../slot/model/txn.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { keySize } from '../../slot/state/usage/key-size.js';
import { encodeWriteSet, type GenerationChanges } from '../../slot/state/write-set.js';
import { pageSize } from '../../slot/tree/page.js';
import type { Changes, KeyEffects } from '../../slot/txn/part.js';
import { sumOf } from '../../util/lists.js';
import type { TableTxn } from './table-txn.js';

/** Writing a small record costs a replica less than running even one command, and needs no read. */
const SMALL_RECORD_BYTES = 512;
/** Smaller effects are not worth the time that measuring the changed pages takes. */
const LARGE_EFFECTS_BYTES = 64 * 1024;
const NO_CHANGES = encodeWriteSet({ records: new Map(), generations: [] }, 0)!;

interface SlotChanges {
  readonly records: Map<string, KeyRecord | undefined>;
  readonly generations: GenerationChanges[];
  readonly effects: KeyEffects[];
}

/**
 * Returns the changes of each slot that the transactions have read or changed, and of those in `required`. Returns
 * undefined if the rows of a slot exceed `bytesMax`.
 */
export function buildChanges(
  txns: readonly TableTxn[],
  required: Iterable<number>,
  { timeMs, logsEffects, bytesMax }: { timeMs: number; logsEffects: boolean; bytesMax: number },
): Map<number, Changes> | undefined {
  const all = new Map<number, Changes>();
  const divided = txns.map((txn) => divideBySlot(txn, logsEffects));
  const groupIds = new Set([...required, ...divided.flatMap((bySlot) => [...bySlot.keys()])]);
  for (const [at, txn] of txns.entries()) {
    const { isCleared: clears, dropsIndexes, changedInternals: internals } = txn;
    for (const [groupId, { records, generations, effects }] of divided[at]!) {
      const writeSet = encodeWriteSet({ records, generations, dropsIndexes }, bytesMax);
      if (writeSet === undefined) return undefined;
      // A transaction in one slot takes effect at once, so it needs no locks.
      const readKeys = groupIds.size === 1 && logsEffects ? [] : unchangedReads(txn, groupId);
      all.set(groupId, { timeMs, clears, writeSet, effects, readKeys, internals, notices: [] });
    }
  }
  const nothing = {
    timeMs,
    clears: false,
    writeSet: NO_CHANGES,
    effects: [],
    readKeys: [],
    internals: [],
    notices: [],
  };
  for (const groupId of groupIds) all.getOrInsert(groupId, nothing);
  return all;
}

function unchangedReads(txn: TableTxn, groupId: number): Changes['readKeys'] {
  if (txn.readsWholeTable) return 'all';
  const names = txn.reads.byGroup.get(groupId)?.filter((name) => !txn.hasChanged(name)) ?? [];
  return names.length > 1 ? [...new Set(names)] : names;
}

/** The result includes the slots that were only read. */
function divideBySlot(txn: TableTxn, logsEffects: boolean): ReadonlyMap<number, SlotChanges> {
  const { records, generations } = txn.toWriteSet();
  const pagesByGeneration = new Map(generations.map((changes) => [changes.generation.name, changes]));
  const bySlot = new Map<number, SlotChanges>();
  const readGroupIds = txn.readsWholeTable
    ? txn.table.groups.map(({ groupId }) => groupId)
    : txn.reads.byGroup.keys();
  for (const groupId of readGroupIds) bySlot.set(groupId, emptyChanges());
  let effectsByName: Map<string, TableTxn['effects']> | undefined;
  for (const [name, record] of records) {
    const key = fromKeyName(name);
    const changes = bySlot.getOrInsertComputed(groupIdOfKey(txn.table, key), emptyChanges);
    const generation = generationOf(record);
    const pages = generation && pagesByGeneration.get(generation.name);
    const bytes = generation === undefined ? keySize(name, record) : Number.POSITIVE_INFINITY;
    if (logsEffects && bytes > SMALL_RECORD_BYTES && !txn.needRows.has(name)) {
      effectsByName ??= Map.groupBy(txn.effects, (effect) => effect.name);
      const commands = effectsByName.get(name)!.map(({ argv }) => argv);
      const effectBytes = sumOf(commands, sizeOf);
      if (effectBytes + SMALL_RECORD_BYTES < bytes && !dwarfsPages(effectBytes, pages)) {
        changes.effects.push({ key, commands });
        continue;
      }
    }
    changes.records.set(name, record);
    if (pages !== undefined) changes.generations.push(pages);
  }
  return bySlot;
}

/** Returns true if the effects are much larger than the changed pages, as when a value is overwritten repeatedly. */
function dwarfsPages(effectBytes: number, changes: GenerationChanges | undefined): boolean {
  if (effectBytes < LARGE_EFFECTS_BYTES) return false;
  const pages = [...(changes?.pages.values() ?? [])];
  return effectBytes > 2 * sumOf(pages, (page) => (page === undefined ? 0 : pageSize(page)));
}

function emptyChanges(): SlotChanges {
  return { records: new Map(), generations: [], effects: [] };
}

function sizeOf(argv: Argv): number {
  return sumOf(argv, ({ length }) => length + 1);
}
