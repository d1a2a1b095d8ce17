/** Runs one binlog and one engine corruption test case. corruption.long.ts runs all of them. */
import { after, test } from 'node:test';
import { CorruptCluster } from './corrupt-cluster.js';
import { BINLOG_CASES, ENGINE_CASES } from './corruption-cases.js';

const CASES = [BINLOG_CASES[0]!, ENGINE_CASES[3]!];

const fixture = await CorruptCluster.start();
after(() => fixture.cluster.stop());

CASES.forEach((testCase, i) => {
  test(`${testCase.what}: the node reports it and is rebuilt without data loss`, () =>
    fixture.assertRebuilt(1 + (i % 3), testCase));
});
