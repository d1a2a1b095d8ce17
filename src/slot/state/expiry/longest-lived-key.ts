/**
 * Tracks the written key that expires last, so that RANDOMKEY can find a live key when almost all other keys
 * have expired.
 */
import type { KeyRecord } from '../../model/txn.js';

export class LongestLivedKey {
  name: string | undefined;
  private expireAtMs = 0;

  /** Called for every change to a key. `record` is undefined if the key was deleted. */
  onKeyChanged(name: string, record: KeyRecord | undefined): void {
    const expireAtMs = record === undefined ? 0 : (record.expireAtMs ?? Number.POSITIVE_INFINITY);
    if (expireAtMs < this.expireAtMs && name !== this.name) return;
    this.name = name;
    this.expireAtMs = expireAtMs;
  }

  clear(): void {
    this.name = undefined;
    this.expireAtMs = 0;
  }
}
