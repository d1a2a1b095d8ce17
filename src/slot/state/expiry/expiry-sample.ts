/**
 * Estimates how many of a slot's keys have an expiry, and their total TTL, from a sample of the cached keys.
 * The result is exact if the sample covers all keys.
 */
import { fieldExpiryOf } from '../../model/value-body.js';
import type { SlotState } from '../slot-state.js';

export interface ExpirySample {
  readonly expiring: number;
  /** Sum of the remaining TTLs. */
  readonly ttlMs: number;
  /** Number of hashes that have fields with an expiry. */
  readonly withExpiringFields: number;
}

export function sampleExpiries(state: SlotState, nowMs: number, limit: number): ExpirySample {
  let sampled = 0;
  let expiring = 0;
  let ttlMs = 0;
  let withExpiringFields = 0;
  for (const { record } of state.cachedRecords.values()) {
    if (record === undefined) continue;
    if (sampled === limit) break;
    sampled++;
    if (typeof record === 'string') continue;
    if (record.kind === 'hash' && fieldExpiryOf(record.body) !== undefined) withExpiringFields++;
    const { expireAtMs } = record;
    if (expireAtMs === undefined) continue;
    expiring++;
    ttlMs += Math.max(0, expireAtMs - nowMs);
  }
  const scale = sampled === 0 ? 0 : state.keys / sampled;
  return { expiring: expiring * scale, ttlMs: ttlMs * scale, withExpiringFields: withExpiringFields * scale };
}
