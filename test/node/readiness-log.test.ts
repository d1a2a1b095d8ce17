/** Tests the log messages about a node's readiness. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReadinessLog } from '../../src/node/stats/readiness-log.js';
import { VirtualClock } from '../pm/virtual-env.js';

test('each change is logged once, and a node that stops is not reported as ready', async () => {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const messages: string[] = [];
  let state: string | undefined = '';
  const log = { ...env.log, info: (message: string) => void messages.push(message) };
  const readinessLog = new ReadinessLog({ ...env, log }, () => state);
  for (state of ['no topology', '', 'no leader', undefined]) await clock.pass(10_000);
  readinessLog.close();
  assert.deepEqual(messages, ['waiting', 'node is ready', 'waiting']);
});
