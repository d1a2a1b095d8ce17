/**
 * The part of a state that is always in memory: the keys that expire next, and the internal records.
 */
import type { Engine } from '../../../storage/engine/engine.js';
import { InternalRecords, loadInternalRecords } from '../../model/internal-records.js';
import { EXPIRIES_KEPT, ExpiryWindow, loadExpiry } from '../expiry/expiry-window.js';

export interface Resident {
  readonly expiry: ExpiryWindow;
  readonly internal: InternalRecords;
}

/** The resident part of an empty state. */
export function noResident(expiriesKept = EXPIRIES_KEPT): Resident {
  return { expiry: new ExpiryWindow(true, expiriesKept), internal: new InternalRecords() };
}

export async function loadResident(
  engine: Engine,
  stateId: number,
  expiriesKept = EXPIRIES_KEPT,
): Promise<Resident> {
  const expiry = await loadExpiry(engine, stateId, expiriesKept);
  return { expiry, internal: await loadInternalRecords(engine, stateId) };
}
