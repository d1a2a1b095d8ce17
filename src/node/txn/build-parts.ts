/** Divides what a batch has done among the slots that it has used (`slot/txn/part.ts`). */
import { fromKeyName } from '../../slot/model/key-encoding.js';
import type { Argv } from '../../slot/model/state-machine.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import type { KeyRecord } from '../../slot/model/txn.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { keySize } from '../../slot/state/usage/key-size.js';
import { encodeWriteSet, type GenerationChanges, type WrittenRecord } from '../../slot/state/write-set.js';
import { pageSize, type TreePage } from '../../slot/tree/page.js';
import type { Changes, KeyEffects } from '../../slot/txn/part.js';
import { sumOf } from '../../util/lists.js';
import type { TableTxn } from './table-txn.js';

/** Writing a small record costs a replica less than running even one command, and needs no read. */
const SMALL_RECORD_BYTES = 512;
/** Running a command costs a replica more than storing this many pages. Repeated commands tend to change the same pages. */
const PAGES_PER_COMMAND = 2;
/** The limit on what a batch logs in addition, in order to save the replicas from repeating commands. */
const SPARE = { bytesMax: 256 * 1024, shareOfPart: 1 / 16 };
/** What a write set needs for a page, apart from its content. */
const PAGE_OVERHEAD_BYTES = 8;
const NO_CHANGES = encodeWriteSet({ records: [], generations: [] }, 0)!;

interface SlotChanges {
  readonly records: WrittenRecord[];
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
  const divided = txns.map((txn) => divideBySlot(txn, logsEffects, bytesMax));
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
function divideBySlot(
  txn: TableTxn,
  logsEffects: boolean,
  bytesMax: number,
): ReadonlyMap<number, SlotChanges> {
  const { records, generations } = txn.toWriteSet();
  const pagesByGeneration = new Map(generations.map((changes) => [changes.generation.name, changes]));
  const bySlot = new Map<number, SlotChanges>();
  const readGroupIds = txn.readsWholeTable
    ? txn.table.groups.map(({ groupId }) => groupId)
    : txn.reads.byGroup.keys();
  for (const groupId of readGroupIds) bySlot.set(groupId, emptyChanges());
  const chooseEffects = effectChooser(txn, bytesMax);
  for (const written of records) {
    const [name, record] = written;
    const key = fromKeyName(name);
    const changes = bySlot.getOrInsertComputed(groupIdOfKey(txn.table, key), emptyChanges);
    const generation = generationOf(record);
    const pages = generation && pagesByGeneration.get(generation.name);
    const commands = logsEffects ? chooseEffects(name, record, pages) : undefined;
    if (commands !== undefined) changes.effects.push({ key, commands });
    else {
      changes.records.push(written);
      if (pages !== undefined) changes.generations.push(pages);
    }
  }
  return bySlot;
}

/** The function returns the commands to log for a key, or undefined if its rows are required or cheaper. */
function effectChooser(txn: TableTxn, bytesMax: number) {
  let effectsByName: Map<string, TableTxn['effects']> | undefined;
  let spareBytes = Math.min(SPARE.bytesMax, SPARE.shareOfPart * bytesMax);
  return (name: string, record: KeyRecord | undefined, pages?: GenerationChanges): Argv[] | undefined => {
    const isPaged = generationOf(record) !== undefined;
    const bytes = isPaged ? Number.POSITIVE_INFINITY : keySize(name, record);
    if (bytes <= SMALL_RECORD_BYTES || txn.needRows.has(name)) return undefined;
    effectsByName ??= Map.groupBy(txn.effects, (effect) => effect.name);
    const commands = effectsByName.get(name)!.map(({ argv }) => argv);
    const effectBytes = sumOf(commands, sizeOf);
    if (effectBytes + SMALL_RECORD_BYTES >= bytes) return undefined;
    if (pages === undefined) return isPaged ? undefined : commands;
    // Rows are free up to half the size of the effects. Beyond that, the commands that they save must pay for them.
    const extraBytes = sumOf([...pages.pages.values()], loggedBytes) - effectBytes / 2;
    const savedBytes = (commands.length - 1) * PAGES_PER_COMMAND * txn.limits.pageBytesTarget;
    if (extraBytes >= Math.min(spareBytes, savedBytes)) return commands;
    spareBytes -= Math.max(0, extraBytes);
    return undefined;
  };
}

function loggedBytes(page: TreePage | undefined): number {
  return PAGE_OVERHEAD_BYTES + (page === undefined ? 0 : pageSize(page));
}

function emptyChanges(): SlotChanges {
  return { records: [], generations: [], effects: [] };
}

function sizeOf(argv: Argv): number {
  return sumOf(argv, ({ length }) => length + 1);
}
