/** Executes the steps of `LoadCommand`, with which a restore fills a slot. Every step can be repeated. */
import { decodeIndexRecord, withCatalog } from '../search/index/catalog.js';
import { mapWithOneFault } from '../search/index/document.js';
import { adoptCatalog } from '../search/state/transitions.js';
import type { LoadCommand } from '../slot/model/internal-commands.js';
import { INDEX_RECORD } from '../slot/model/secondary-index.js';
import type { View } from '../slot/model/txn.js';
import type { BaseView } from '../slot/state/view.js';
import type { WriteTxn } from '../slot/state/write-txn.js';
import { lockRecordName } from '../slot/txn/key-locks.js';
import { UNRESOLVED_PREFIX } from '../slot/txn/part.js';
import { FormatError, toLatin1 } from '../util/bytes.js';
import { quoted } from '../util/quote.js';
import { decodeFence, FENCE_RECORD, LOADING, PREPARING, putFence, RELEASED } from './fence.js';
import { applyPiece, holdsPiece, validatePiece } from './pieces.js';

export interface SlotSummary {
  readonly keys: number;
  /** True if the slot has no keys, functions or indexes, and no transaction is about to add any. */
  readonly isEmpty: boolean;
  /** The id of the latest restore, or 0, and its phase. */
  readonly restoreId: number;
  readonly phase: number;
  readonly catalogVersion: number;
}

export interface LoadResult {
  /** Why the restore cannot continue. */
  readonly failure?: string;
  /** The result of `inspect`. */
  readonly summary?: SlotSummary;
}

export const NOT_EMPTY = 'it is not empty (it has keys, functions or search indexes); choose another name';
const SUPERSEDED: LoadResult = { failure: 'this restore was canceled, or replaced by another one' };
const FUNCTIONS_RECORD = 'functions';

/** Returns true for the internal records that hold functions and scripts. */
export function isCodeRecord(name: string): boolean {
  return name === FUNCTIONS_RECORD || name.startsWith('script/');
}

export function isReadStep({ step }: LoadCommand): boolean {
  return step === 'inspect' || step === 'compare';
}

/** Throws if the command is malformed. Once it is logged, it would stop every replica. */
export function validateLoadCommand({ step, restoreId, keys, values }: LoadCommand): void {
  const hasPieces = step === 'put' || step === 'compare';
  if (!Number.isSafeInteger(restoreId) || restoreId < 0) throw new FormatError('invalid restore id');
  if (keys.length !== (hasPieces ? values.length : 0)) throw new FormatError('wrong number of keys');
  if (hasPieces) values.forEach(validatePiece);
  if (step === 'open') withCatalog(decodeIndexRecord(undefined), decodeIndexRecord(values[0]).catalog, true);
  if (step !== 'putCode') return;
  if (values.length % 2 === 1 || values.some((name, at) => at % 2 === 0 && !isCodeRecord(toLatin1(name))))
    throw new FormatError('expected the names and values of functions and scripts');
}

export function readLoadStep(view: BaseView, { step, restoreId, keys, values }: LoadCommand): LoadResult {
  if (step === 'inspect') return { summary: summarize(view) };
  if (decodeFence(view.internal(FENCE_RECORD)).restoreId !== restoreId) return SUPERSEDED;
  view.prefetch(keys);
  const matches = mapWithOneFault([...keys.entries()], ([at, key]) => holdsPiece(view, key, values[at]!));
  const different = keys[matches.indexOf(false)];
  return different === undefined ? {} : { failure: `key ${quoted(different)} differs from the backup` };
}

export function applyLoadStep(txn: WriteTxn, command: LoadCommand): LoadResult {
  const { step, restoreId } = command;
  const fence = decodeFence(txn.internal(FENCE_RECORD));
  const phase = step === 'release' ? RELEASED : step === 'fence' || step === 'reset' ? PREPARING : LOADING;
  const isCurrent =
    restoreId === fence.restoreId ? phase >= fence.phase : restoreId > fence.restoreId && phase !== LOADING;
  if (!isCurrent) return SUPERSEDED;
  if (step === 'fence' && !summarize(txn).isEmpty) return { failure: NOT_EMPTY };
  if (restoreId !== fence.restoreId || phase !== fence.phase) putFence(txn, { phase, restoreId });
  changeContents(txn, command);
  return {};
}

function changeContents(txn: WriteTxn, { step, keys, values }: LoadCommand): void {
  switch (step) {
    case 'reset':
      txn.clear();
      for (const name of txn.internalNames('').filter(isCodeRecord)) txn.putInternal(name, undefined);
      return;
    case 'open': {
      const current = decodeIndexRecord(txn.internal(INDEX_RECORD));
      const { catalog } = decodeIndexRecord(values[0]);
      if (catalog.version > current.catalog.version) adoptCatalog(txn, catalog, txn.size() > 0, () => true);
      return;
    }
    case 'putCode':
      for (let at = 0; at < values.length; at += 2) txn.putInternal(toLatin1(values[at]!), values[at + 1]);
      return;
    case 'put':
      txn.prefetch(keys);
      for (const [at, key] of keys.entries()) applyPiece(txn, key, values[at]!);
  }
}

function summarize(view: View): SlotSummary {
  const keys = view.size();
  const { catalog } = decodeIndexRecord(view.internal(INDEX_RECORD));
  const { phase, restoreId } = decodeFence(view.internal(FENCE_RECORD));
  const locks = view.internalNames(lockRecordName('')).length + view.internalNames(UNRESOLVED_PREFIX).length;
  const isEmpty =
    keys + catalog.indexes.length + locks === 0 && view.internal(FUNCTIONS_RECORD) === undefined;
  return { keys, isEmpty, restoreId, phase, catalogVersion: catalog.version };
}
