/** The damage matrix, a line each, on one cluster whose nodes take turns. */
import { after, test } from 'node:test';
import { BINLOG_LINES, ENGINE_LINES } from './damage-lines.js';
import { CorruptCluster } from './damaged-cluster.js';

const corrupt = await CorruptCluster.start();
after(() => corrupt.cluster.stop());

[...BINLOG_LINES, ...ENGINE_LINES].forEach((line, i) => {
  test(`${line.what}: named, rebuilt, nothing lost`, () => corrupt.assertRebuilt(1 + (i % 3), line));
});
