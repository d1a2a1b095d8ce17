/** Checks that the engine holds only the rows of existing keys once all background work has finished. */
import assert from 'node:assert/strict';
import type { KeyRecord } from '../../src/slot/model/txn.js';
import type { LongString } from '../../src/slot/model/value-body.js';
import { generationOf } from '../../src/slot/state/pool/cached-record.js';
import { decodeRecord } from '../../src/slot/state/record-codec.js';
import { FIRST_SPARSE_PAGE, isSparse } from '../../src/slot/state/values/sparse-pages.js';
import { decodePage } from '../../src/slot/tree/page.js';
import type { StateHarness } from './state-harness.js';

/**
 * Runs checkpoints and garbage collection to completion, then asserts that every stored page belongs to an
 * existing key.
 */
export async function assertNoLeakedRows(harness: StateHarness): Promise<void> {
  // A round may already be running that does not include all dirty data.
  await harness.tasks.until(harness.checkpointer.runRound());
  const isUnsettled = (): boolean =>
    harness.state.buffer.bytes > 0 || harness.state.hasUnwritten || harness.state.pages.mayHaveGarbage;
  for (let round = 0; round < 200 && isUnsettled(); round++) {
    await harness.collectGarbage();
  }
  const rows = { records: 0, pages: 0, others: 0 };
  const reachable = new Map<string, number>();
  const pages = new Map<string, Buffer>();
  for (const [key, value] of await harness.rows()) {
    const area = key.readUInt16BE(4);
    if (area < 0x4000) {
      rows.records++;
      const record = decodeRecord(value);
      const generation = generationOf(record);
      if (generation === undefined) continue;
      for (const page of topPages(record))
        reachable.set(`${generation.index}.${generation.ordinal}/${page}`, 0);
    } else if (area < 0x8000) {
      rows.pages++;
      const generation = `${key.readUInt32BE(10)}.${key.readUInt32BE(14)}`;
      pages.set(`${generation}/${key.readUInt32BE(18)}`, value);
    } else if (area >= 0x9000 && area < 0xffff) {
      rows.others++;
    }
  }
  for (const name of reachable.keys()) {
    if (!pages.has(name) && isSparse(Number(name.split('/')[1]))) {
      reachable.delete(name);
      continue;
    }
    const page = decodePage(pages.get(name)!);
    if (page.kind !== 'inner') continue;
    const [generation] = name.split('/');
    // A Map iterator also visits entries that are added during the iteration.
    for (const child of page.children) reachable.set(`${generation}/${child}`, 0);
  }
  assert.deepEqual([...pages.keys()].sort(), [...reachable.keys()].sort(), 'pages');
  assert.equal(rows.records, harness.state.keys);
  assert.equal(rows.others, 0, 'reclaim rows');
}

/** Returns the numbers of all pages that a sparse value may have. */
function sparsePages({ bytes, chunkBytes }: LongString): number[] {
  return Array.from({ length: Math.ceil(bytes / chunkBytes) }, (_, i) => FIRST_SPARSE_PAGE + i);
}

/** Returns the pages from which all pages of a key are reachable. */
function topPages(record: KeyRecord): number[] {
  if ('bytes' in record) return typeof record.bytes === 'string' ? [] : sparsePages(record.bytes);
  if (record.kind !== 'string')
    return record.body.form === 'paged' ? record.body.roots.map(({ page }) => page).filter(Boolean) : [];
  const { value } = record;
  if (Buffer.isBuffer(value)) return [];
  return Array.from({ length: Math.ceil(value.bytes / value.chunkBytes) }, (_, i) => i + 1);
}
