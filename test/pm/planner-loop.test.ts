/**
 * Tests failures in PM's planner loop. A transient error is logged and retried, and a violated invariant
 * disables the planner.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PmError } from '../../src/pm/errors.js';
import { emptyState, type State } from '../../src/pm/model.js';
import { type Planner, PlannerLoop } from '../../src/pm/planner-loop.js';
import { invariant } from '../../src/util/assert.js';
import { VirtualClock } from './virtual-env.js';

class Loop {
  readonly clock = new VirtualClock();
  readonly warnings: string[] = [];
  readonly errors: string[] = [];
  commits = 0;
  private readonly planning: PlannerLoop;

  constructor(...nexts: readonly Planner['next'][]) {
    const { env } = this.clock.env(1);
    const log = {
      ...env.log,
      warn: (message: string) => void this.warnings.push(message),
      error: (_message: string, fields?: object) => void this.errors.push((fields as { why: string }).why),
    };
    const state = emptyState('cluster');
    const commit = async (decide: (state: State) => unknown): Promise<State> => {
      if (decide(state) !== undefined) this.commits++;
      return state;
    };
    const planners = nexts.map((next) => ({ failureMessage: 'not yet', isUrgent: false, next }));
    this.planning = new PlannerLoop({ ...env, log }, { state, commit }, { hasNodeReports: true }, planners);
  }

  round(): Promise<void> {
    this.planning.tick(true);
    return this.clock.pass(1000);
  }
}

test('a transient error is logged once, blocks no other planner, and the change is committed once the error clears', async () => {
  let isFailing = true;
  const failing = () => {
    if (isFailing) throw new PmError('UNAVAILABLE', 'a node is down');
    return { change: {} };
  };
  const loop = new Loop(failing, () => ({ change: {} }));
  await loop.round();
  await loop.round();
  assert.deepEqual([loop.commits, loop.warnings], [2, ['not yet']]);
  isFailing = false;
  await loop.round();
  assert.equal(loop.commits, 4);
});

test('a planner that violates an invariant is logged once with details and disabled, and the others continue', async () => {
  let calls = 0;
  const broken = () => {
    calls++;
    invariant(false, 'replica is on an unknown node', { groupId: 7 });
  };
  const brokenInCommit = () => (calls++ % 2 === 0 ? { change: {} } : broken());
  for (const planner of [broken, brokenInCommit]) {
    calls = 0;
    const loop = new Loop(planner, () => ({ change: {} }));
    await loop.round();
    const callsAfterFirstRound = calls;
    await loop.round();
    assert.deepEqual([loop.commits, loop.errors.length, calls], [2, 1, callsAfterFirstRound]);
    assert.match(loop.errors[0]!, /replica is on an unknown node.*"groupId":7/);
  }
});
