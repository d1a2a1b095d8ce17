/** Tests the order of the stages of an event loop iteration. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LoopStages, STAGE } from '../../src/runtime/loop-stages.js';

test('stages run in order, and one that keeps scheduling itself starves no other', () => {
  const deferred: (() => void)[] = [];
  const events: string[] = [];
  const stages = new LoopStages({ defer: (run) => void deferred.push(run) });
  const apply = () => {
    events.push('raft');
    stages.defer(apply, STAGE.raft);
  };
  stages.defer(apply, STAGE.raft);
  for (let iteration = 0; iteration < 5; iteration++) {
    for (const name of ['reads', 'writes'] as const) stages.defer(() => events.push(name), STAGE[name]);
    for (const run of deferred.splice(0)) run();
    assert.deepEqual(events.splice(0), ['writes', 'raft', 'reads']);
  }
});

test('the promises of a stage take effect before the next stage', async () => {
  const stages = new LoopStages({ defer: setImmediate });
  const events: string[] = [];
  stages.defer(() => events.push('apply'), STAGE.raft);
  stages.defer(() => Promise.resolve().then(() => events.push('write')), STAGE.proposals);
  await new Promise(setImmediate);
  assert.deepEqual(events, ['write', 'apply']);
});
