/** Checks that all pages of a stored value exist. Checksums cannot show that, because a missing row has none. */
import type { Engine } from '../../../storage/engine/engine.js';
import { readSteps } from '../../../storage/engine/rows.js';
import { generationRange, pageKey, pageNumberOfKey } from '../../model/page-keys.js';
import type { KeyRecord } from '../../model/txn.js';
import { decodePage, type PageNumber } from '../../tree/page.js';
import { pagedValueOf } from '../pool/cached-record.js';

const KEYS_PER_READ = 1000;

/** Reads only the inner pages. In a sparse byte array, a missing page cannot be told from one that was never written. */
export async function hasAllPages(engine: Engine, stateId: number, record: KeyRecord): Promise<boolean> {
  const value = pagedValueOf(record);
  if (value === undefined || 'bytes' in record) return true;
  const { generation } = value;
  // A sparse bitmap, because page numbers are never reused.
  const stored = new Map<number, number>();
  const range = { ...generationRange(stateId, generation), keysOnly: true } as const;
  for await (const rows of readSteps(engine.iterate(range), KEYS_PER_READ))
    for (const page of rows.map(([key]) => pageNumberOfKey(key)))
      stored.set(page >>> 5, (stored.get(page >>> 5) ?? 0) | (1 << page));
  const isStored = (page: PageNumber): boolean => ((stored.get(page >>> 5) ?? 0) & (1 << page)) !== 0;
  if (value.form === 'chunks')
    return Array.from({ length: Math.ceil(value.bytes / value.chunkBytes) }, (_, at) => at + 1).every(
      isStored,
    );
  const unvisited: { page: PageNumber; height: number }[] = value.roots.filter(({ height }) => height > 0);
  for (let next = unvisited.pop(); next !== undefined; next = unvisited.pop()) {
    if (!isStored(next.page)) return false;
    if (next.height === 1) continue;
    const bytes = await engine.get(pageKey(stateId, generation, next.page));
    const inner = bytes && decodePage(bytes);
    if (inner?.kind !== 'inner') return false;
    for (const page of inner.children) unvisited.push({ page, height: next.height - 1 });
  }
  return true;
}
