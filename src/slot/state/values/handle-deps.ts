/** The interfaces between handles on values and a run's records and pages (view.ts, write-txn.ts). */
import type { KeyRecord } from '../../model/txn.js';
import type { PageReader, PageWriter } from './paged-collections.js';

/** What a handle needs for reading. */
export interface ReadHandleDeps extends PageReader {
  get(key: Buffer): KeyRecord | undefined;
  /** The run's time: fields that expire by then count as expired. */
  readonly nowMs: number;
  /** Called when expired fields were met. `expiredAtMs`: when the last of them expired. */
  onExpiredFields(expiredAtMs: number): void;
}

export interface EditHandleDeps extends ReadHandleDeps, PageWriter {
  put(key: Buffer, record: KeyRecord): void;
  delete(key: Buffer): boolean;
}
