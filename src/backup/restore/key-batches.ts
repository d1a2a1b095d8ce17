/** Reads the keys of a restored slot as batches of pieces (`bulk-load/pieces.ts`), in bounded memory. */

import { type EncodedPage, encodePiece } from '../../bulk-load/pieces.js';
import { parseRecordKey, recordRangeEnd, recordRangeStart } from '../../slot/model/key-encoding.js';
import { generationRange, pageNumberOfKey } from '../../slot/model/page-keys.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { decodeRecord, decodeRecordHead, headRulesOutPages } from '../../slot/state/record-codec.js';
import type { Engine, EngineRange, EngineRow } from '../../storage/engine/engine.js';
import { readSteps } from '../../storage/engine/rows.js';
import type { RestoredSlot } from './restored-table.js';

export interface KeyPiece {
  readonly key: Buffer;
  readonly piece: Buffer;
}

export class KeyBatch {
  readonly pieces: KeyPiece[] = [];
  bytes = 0;
  /** The number of keys whose last piece is in this batch, and how many of them never expire. */
  keys = 0;
  persistentKeys = 0;
  /** True if the batch completes a value whose other pieces must be applied first. */
  dependsOnEarlier = false;

  add(key: Buffer, piece: Buffer): void {
    this.pieces.push({ key, piece });
    this.bytes += key.length + piece.length;
  }
}

/** A batch is applied without yielding to other clients. */
const BATCH_KEYS_MAX = 500;
const ROWS_PER_READ = 256;

/** A batch exceeds `bytesMax` by at most one record and one page. */
export async function* readKeyBatches(
  { engine, stateId }: RestoredSlot,
  bytesMax: number,
): AsyncGenerator<KeyBatch, void> {
  let batch = new KeyBatch();
  const records = { from: recordRangeStart(stateId, 0), to: recordRangeEnd(stateId) };
  for await (const [row, record] of readRows(engine, records)) {
    const { key } = parseRecordKey(row);
    const generation = headRulesOutPages(record) ? undefined : generationOf(decodeRecord(record));
    let pages: EncodedPage[] = [];
    let pageBytes = 0;
    let isDivided = false;
    if (generation !== undefined)
      for await (const [pageRow, content] of readRows(engine, generationRange(stateId, generation))) {
        // Divide only the values that need more than a batch, because their last piece has to wait.
        if (batch.bytes > 0 && batch.bytes + pageBytes >= bytesMax) {
          yield batch;
          batch = new KeyBatch();
        }
        if (pageBytes >= bytesMax) {
          batch.add(key, encodePiece(record, pages, false));
          yield batch;
          [batch, pages, pageBytes, isDivided] = [new KeyBatch(), [], 0, true];
        }
        pages.push([pageNumberOfKey(pageRow), content]);
        pageBytes += content.length;
      }
    batch.add(key, encodePiece(record, pages, true));
    batch.dependsOnEarlier ||= isDivided;
    batch.keys++;
    if (decodeRecordHead(record).expireAtMs === undefined) batch.persistentKeys++;
    if (batch.bytes < bytesMax && batch.keys < BATCH_KEYS_MAX) continue;
    yield batch;
    batch = new KeyBatch();
  }
  if (batch.keys > 0) yield batch;
}

async function* readRows(engine: Engine, range: EngineRange): AsyncGenerator<EngineRow, void> {
  for await (const rows of readSteps(engine.iterate(range), ROWS_PER_READ)) for (const row of rows) yield row;
}
