/** Decides when to flush LevelDB's memtable before it is full. */

/** A memtable of at least this size is flushed when writes stop, because size estimates omit it. */
const IDLE_BYTES_MIN = 4 * 1024 * 1024;
/** Scans are faster where the memtable has no rows. That pays for a flush if they read far more than is written. */
const SCANNED_ROWS = { min: 20_000, perWrittenByte: 1 / 8 };

export class FlushPolicy {
  /** An upper bound of the memtable's size. */
  bytes = 0;
  private sinceReview = { writtenBytes: 0, scannedRows: 0 };

  onWritten(bytes: number): void {
    this.bytes += bytes;
    this.sinceReview.writtenBytes += bytes;
  }

  onScanned(rows: number): void {
    this.sinceReview.scannedRows += rows;
  }

  /** Called every few seconds. Returns true if a flush is due. */
  review(): boolean {
    const { writtenBytes, scannedRows } = this.sinceReview;
    this.sinceReview = { writtenBytes: 0, scannedRows: 0 };
    if (writtenBytes === 0 && this.bytes >= IDLE_BYTES_MIN) return true;
    return this.bytes > 0 && scannedRows >= SCANNED_ROWS.min + SCANNED_ROWS.perWrittenByte * writtenBytes;
  }
}
