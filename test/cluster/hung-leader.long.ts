/**
 * Blocks a leader's event loop, or repeatedly resets its streams, while clients work. Every reply is checked.
 */
import { test } from 'node:test';
import { faultRun } from './fault-run.js';

test('reads that were queued at a hung leader are not stale when it resumes', (context) =>
  faultRun(context, 14, '--nemesis', 'block', '--seed', '1', '--workload', 'wake-read').then(() => {}));

test("the register workload passes while a live leader's streams are reset", (context) =>
  faultRun(context, 8, '--nemesis', 'reset', '--seed', '1', '--workload', 'register').then(() => {}));
