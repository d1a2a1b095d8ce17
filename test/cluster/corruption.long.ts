/** Runs every corruption test case on one cluster, rotating through its nodes. */
import { after, test } from 'node:test';
import { CorruptCluster } from './corrupt-cluster.js';
import { BINLOG_CASES, ENGINE_CASES } from './corruption-cases.js';

const fixture = await CorruptCluster.start();
after(() => fixture.cluster.stop());

[...BINLOG_CASES, ...ENGINE_CASES].forEach((testCase, i) => {
  test(`${testCase.what}: the node reports it and is rebuilt without data loss`, () =>
    fixture.assertRebuilt(1 + (i % 3), testCase));
});
