/** Checks that a backup could start, without taking one or displacing one that is running. */
import { CatalogReader } from '../catalog/records.js';
import type { ClusterSource } from './cluster-source.js';
import { checkRequest, type SessionOptions } from './session.js';

const PROBE_NAME = 'access-check';
const PROBE = Buffer.from('This object can be deleted.\n');

export async function checkBackup(
  options: Pick<SessionOptions, 'store' | 'tables' | 'note'>,
  source: ClusterSource,
): Promise<void> {
  const { store } = options;
  await checkRequest(options, await source.topology(), await source.describe(), new CatalogReader(store));
  await store.put(PROBE_NAME, PROBE);
  const stored = await store.get(PROBE_NAME);
  await store.remove(PROBE_NAME);
  if (!stored?.equals(PROBE))
    throw new Error('the backup location did not return an object that was just written to it');
}
