/**
 * A short run of the fault harness: nodes are killed and restarted while clients work, and every reply is
 * checked.
 *
 * `npm run jepsen` is the full run, with all workloads. This test shows that fault injection and checking
 * work end to end, and that no write is lost in a few seconds of faults. Hung leaders are tested in
 * hung-leader.long.ts.
 */
import { test } from 'node:test';
import { faultRun } from './fault-run.js';

test('the register workload passes under kill -9', (context) =>
  faultRun(context, 7, '--nemesis', 'kill', '--strikes', '3', '--seed', '1', '--workload', 'register').then(
    () => {},
  ));
