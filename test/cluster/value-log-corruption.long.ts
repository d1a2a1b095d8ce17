/** Corrupts a value log file on each node of one cluster in turn. */
import { after, test } from 'node:test';
import { VALUE_LOG_SETTINGS } from '../../src/storage/values/options.js';
import { CorruptCluster } from './corrupt-cluster.js';
import { VALUE_LOG_CASES } from './corruption-cases.js';

const fixture = await CorruptCluster.start(VALUE_LOG_SETTINGS.valueBytesMin);
after(() => fixture.cluster.stop());

VALUE_LOG_CASES.forEach((testCase, i) => {
  test(`${testCase.what}: the node reports it and is rebuilt without data loss`, () =>
    fixture.assertRebuilt(1 + (i % 3), testCase));
});
