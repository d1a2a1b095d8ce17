/**
 * The keys of the reads that are about to run on a slot. The first of these reads that misses the cache also loads the
 * keys of the next ones, because a batch costs less than separate reads (docs/internals/decisions.md).
 *
 * The keys are only a hint. Their reads may never arrive, so the list is short, and is replaced by the next round.
 */
import { toKeyName } from '../../model/key-encoding.js';

export const EXPECTED_KEYS_MAX = 256;
export const EXPECTED_KEY_BYTES_MAX = 256;

export class ExpectedReads {
  private names: string[] = [];
  private taken = 0;
  private haveStarted = false;

  /** Returns the key's name, unless it was ignored. */
  add(key: Buffer): string | undefined {
    if (this.haveStarted) [this.names, this.taken, this.haveStarted] = [[], 0, false];
    if (this.names.length >= EXPECTED_KEYS_MAX || key.length > EXPECTED_KEY_BYTES_MAX) return undefined;
    this.names.push(toKeyName(key));
    return this.names.at(-1);
  }

  onRead(): void {
    this.haveStarted = true;
  }

  /** Fills the batch up to `size` with the next keys that are missing. */
  fill(batch: string[], size: number, isMissing: (name: string) => boolean): void {
    while (batch.length < size && this.taken < this.names.length) {
      const name = this.names[this.taken++]!;
      if (isMissing(name) && !batch.includes(name)) batch.push(name);
    }
  }
}
