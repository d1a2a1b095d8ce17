/**
 * Estimates how many of a slot's keys expire, and after how long, from some of those in memory. Exact when all of them are looked at.
 */
import { timesOf } from '../../model/value-body.js';
import type { SlotState } from '../slot-state.js';

export interface ExpirySample {
  readonly expiring: number;
  /** Sum of the times that they have left. */
  readonly ttlMs: number;
  /** Hashes of which some fields expire. */
  readonly withExpiringFields: number;
}

export function sampleExpiries(state: SlotState, nowMs: number, most: number): ExpirySample {
  let seen = 0;
  let expiring = 0;
  let ttlMs = 0;
  let withExpiringFields = 0;
  for (const { record } of state.cachedRecords.values()) {
    if (record === undefined) continue;
    if (seen === most) break;
    seen++;
    if (typeof record === 'string') continue;
    if (record.kind === 'hash' && timesOf(record.body) !== undefined) withExpiringFields++;
    const { expireAtMs } = record;
    if (expireAtMs === undefined) continue;
    expiring++;
    ttlMs += Math.max(0, expireAtMs - nowMs);
  }
  const share = seen === 0 ? 0 : state.keys / seen;
  return { expiring: expiring * share, ttlMs: ttlMs * share, withExpiringFields: withExpiringFields * share };
}
