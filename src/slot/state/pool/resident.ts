/**
 * The part of a slot's data that is never evicted: the earliest entries of the expiry index (the keys that
 * expire next), and the internal records (replicated bookkeeping such as locks and the slot's key range).
 */
import type { Engine } from '../../../storage/engine/engine.js';
import { InternalRecords, loadInternalRecords } from '../../model/internal-records.js';
import { EXPIRY_WINDOW_SIZE, ExpiryWindow, loadExpiryWindow } from '../expiry/expiry-window.js';
import type { KeyCensus } from '../key-census.js';
import type { KeyFilter } from './key-filter.js';

/** What a split passes on to each half, which would otherwise have to scan its keys. */
export interface KeySummaries {
  readonly census?: KeyCensus | undefined;
  readonly filter?: KeyFilter | undefined;
}

export interface ResidentState extends KeySummaries {
  readonly expiry: ExpiryWindow;
  readonly internal: InternalRecords;
}

/** Returns the resident part of an empty state. */
export function emptyResidentState(expiryWindowSize = EXPIRY_WINDOW_SIZE): ResidentState {
  return { expiry: new ExpiryWindow(true, expiryWindowSize), internal: new InternalRecords() };
}

/** Reads the resident part from the engine. `stateId` is the key prefix of the replica's data. */
export async function loadResidentState(
  engine: Engine,
  stateId: number,
  expiryWindowSize = EXPIRY_WINDOW_SIZE,
): Promise<ResidentState> {
  const expiry = await loadExpiryWindow(engine, stateId, expiryWindowSize);
  return { expiry, internal: await loadInternalRecords(engine, stateId) };
}
