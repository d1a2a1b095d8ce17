/** What becomes of PM's own changes that fail: trouble is logged and passes, a broken invariant ends its planner. */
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
      error: (_message: string, fields?: object) =>
        void this.errors.push((fields as { reason: string }).reason),
    };
    const state = emptyState('cluster');
    const commit = async (decide: (state: State) => unknown): Promise<State> => {
      if (decide(state) !== undefined) this.commits++;
      return state;
    };
    const planners = nexts.map((next) => ({ failureMessage: 'not yet', isUrgent: false, next }));
    this.planning = new PlannerLoop(
      { ...env, log },
      { state, commit },
      { hasNodeReports: true, check: async () => {} },
      planners,
    );
  }

  round(): Promise<void> {
    this.planning.tick(true);
    return this.clock.pass(1000);
  }
}

test('trouble is logged once, holds up no other planner, and the change is made when it has passed', async () => {
  let isTrouble = true;
  const troubled = () => {
    if (isTrouble) throw new PmError('UNAVAILABLE', 'a node is away');
    return { change: {} };
  };
  const loop = new Loop(troubled, () => ({ change: {} }));
  await loop.round();
  await loop.round();
  assert.deepEqual([loop.commits, loop.warnings], [2, ['not yet']]);
  isTrouble = false;
  await loop.round();
  assert.equal(loop.commits, 4);
});

test('a planner whose invariant breaks is named once with its numbers, and asked no more; others go on', async () => {
  let asked = 0;
  const broken = () => {
    asked++;
    invariant(false, 'a copy on no node', { groupId: 7 });
  };
  const brokenInCommit = () => (asked++ % 2 === 0 ? { change: {} } : broken());
  for (const planner of [broken, brokenInCommit]) {
    asked = 0;
    const loop = new Loop(planner, () => ({ change: {} }));
    await loop.round();
    const askedOnce = asked;
    await loop.round();
    assert.deepEqual([loop.commits, loop.errors.length, asked], [2, 1, askedOnce]);
    assert.match(loop.errors[0]!, /a copy on no node.*"groupId":7/);
  }
});
