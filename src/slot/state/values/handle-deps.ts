/** The interfaces between handles on values and a run's records and pages (view.ts, write-txn.ts). */
import type { KeyRecord } from '../../model/txn.js';
import type { PageHandle, PageReader } from './paged-collections.js';

/** What a handle needs for reading. */
export interface ReadHost extends PageReader {
  get(key: Buffer): KeyRecord | undefined;
  /** The run's time: fields that expire by then count as expired. */
  readonly nowMs: number;
  /** Called when expired fields were met. `diedMs`: when the last of them expired. */
  metDeadFields(diedMs: number): void;
}

export interface EditHost extends ReadHost, PageHandle {
  put(key: Buffer, record: KeyRecord): void;
  delete(key: Buffer): boolean;
}
