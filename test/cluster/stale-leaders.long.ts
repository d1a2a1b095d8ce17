/**
 * Tests leaders that hang and resume, because they were paused by a signal or their event loop was blocked.
 * Some receive no messages at first after resuming. Also tests live leaders whose streams are reset. Runs
 * with read index and, if the setting exists, with lease reads. A stale read or a lost write fails the test.
 */
import { test } from 'node:test';
import { runTalus } from '../../testkit/admin.js';
import { faultRun } from './fault-run.js';

const SECONDS = 100;

const help = (await runTalus('node', '--help')).stdout;
const hasSetting = / --reads /.test(help);

for (const nemesis of ['pause', 'block', 'reset']) {
  const workload = nemesis === 'reset' ? 'all' : 'wake-read';
  for (const reads of ['index', 'lease']) {
    const skip = reads === 'lease' && !hasSetting ? 'this build has no --reads setting' : false;
    const settings = hasSetting ? ['--set', `reads=${reads}`] : [];
    test(`no read is stale and no write is lost with the ${nemesis} nemesis and ${reads} reads`, {
      skip,
    }, async (context) => {
      const args = ['--nemesis', nemesis, '--workload', workload, '--seed', '2', ...settings];
      context.diagnostic(await faultRun(context, SECONDS, ...args));
    });
  }
}
