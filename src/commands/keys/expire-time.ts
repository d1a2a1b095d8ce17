/**
 * Parses expiry times given in seconds or milliseconds, either relative or absolute.
 *
 * Redis computes with 64-bit integers, but Talus stores an expiry as a safe integer of milliseconds (up to
 * the year 287,396). A later time is rejected as an invalid expire time instead of being rounded. A time far
 * in the past may be rounded, because the key expires either way.
 */
import { INT64_MAX, INT64_MIN, type Integer, integerArgument } from '../core/arguments.js';
import { invalidExpireTime } from '../core/errors.js';

export interface TimeUnit {
  /** Milliseconds per unit. */
  readonly scale: 1 | 1000;
  readonly from: 'now' | 'epoch';
}

export const SECONDS: TimeUnit = { scale: 1000, from: 'now' };
export const MILLISECONDS: TimeUnit = { scale: 1, from: 'now' };
export const SECONDS_AT: TimeUnit = { scale: 1000, from: 'epoch' };
export const MILLISECONDS_AT: TimeUnit = { scale: 1, from: 'epoch' };

/**
 * Parses an expiry argument and returns it in milliseconds since the epoch. The result may be in the past.
 * Validation has no clock and passes 0 for `nowMs`, which detects only the values that are invalid at any
 * time.
 */
export function parseExpireAt(bytes: Buffer, unit: TimeUnit, nowMs: number, command: string): number {
  const expireAtMs = toEpochMs(integerArgument(bytes), unit, nowMs);
  if (expireAtMs === undefined) throw invalidExpireTime(command);
  return expireAtMs;
}

/** Like `parseExpireAt`, but accepts only positive values, as SET and GETEX require. */
export function parsePositiveExpireAt(bytes: Buffer, unit: TimeUnit, nowMs: number, command: string): number {
  if (integerArgument(bytes) <= 0) throw invalidExpireTime(command);
  return parseExpireAt(bytes, unit, nowMs, command);
}

function toEpochMs(value: Integer, unit: TimeUnit, nowMs: number): number | undefined {
  const baseMs = unit.from === 'now' ? nowMs : 0;
  const approximate = Number(value) * unit.scale + baseMs;
  if (
    typeof value === 'number' &&
    Number.isSafeInteger(value * unit.scale) &&
    Number.isSafeInteger(approximate)
  ) {
    return approximate;
  }
  const scaled = BigInt(value) * BigInt(unit.scale);
  if (scaled > INT64_MAX || scaled < INT64_MIN) return undefined;
  const exact = scaled + BigInt(baseMs);
  if (exact > BigInt(Number.MAX_SAFE_INTEGER)) return undefined;
  return Number(exact);
}
