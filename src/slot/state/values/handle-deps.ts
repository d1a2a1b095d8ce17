/**
 * The interfaces through which value handles access the records and pages of a view (`slot/state/view.ts`) or
 * a transaction (`slot/state/write-txn.ts`).
 *
 * A *handle* is the accessor through which a command reads or edits one value. A key's *record* holds its
 * type, expiry and value, and a large value is stored in separate *pages*.
 */
import type { KeyRecord } from '../../model/txn.js';
import type { PageReader, PageWriter } from './paged-collections.js';

/** The dependencies of a read-only handle. */
export interface ReadHandleDeps extends PageReader {
  get(key: Buffer): KeyRecord | undefined;
  /**
   * The time at which the command runs. Hash fields whose expiry is at or before this time count as expired.
   */
  readonly nowMs: number;
  /**
   * Called when a handle finds expired hash fields. `expiredAtMs` is the expiry time of the most recently
   * expired one.
   */
  onExpiredFields(expiredAtMs: number): void;
}

export interface EditHandleDeps extends ReadHandleDeps, PageWriter {
  /** False for log entries below `UNCHANGED_HASH_WRITES_LEVEL`. */
  readonly writesUnchangedHashes?: boolean;
  put(key: Buffer, record: KeyRecord): void;
  delete(key: Buffer): boolean;
}
