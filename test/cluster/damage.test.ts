/** The lines of the damage matrix that differ most from each other; all of them are in damage.long.ts. */
import { after, test } from 'node:test';
import { BINLOG_LINES, ENGINE_LINES } from './damage-lines.js';
import { CorruptCluster } from './damaged-cluster.js';

const LINES = [BINLOG_LINES[0]!, ENGINE_LINES[3]!];

const corrupt = await CorruptCluster.start();
after(() => corrupt.cluster.stop());

LINES.forEach((line, i) => {
  test(`${line.what}: named, rebuilt, nothing lost`, () => corrupt.assertRebuilt(1 + (i % 3), line));
});
