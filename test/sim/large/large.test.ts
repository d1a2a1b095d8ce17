/**
 * Scalability tests: runs events of the large-cluster simulation at two small sizes, and compares the step
 * counts of each function.
 *
 * With twice the nodes and eight times the slots, each node has four times as many slots and may send four
 * times as many messages. No function may be quadratic in slots or nodes. The cost of a topology change on a
 * node must not depend on the number of unrelated slots.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type MoveNode, planMoves } from '../../../src/pm/operations/move-plan.js';
import type { Steps } from '../../complexity/steps.js';
import { EVENTS, type LargeEvent, splitNewTable } from './events.js';
import type { LargeShape } from './large-cluster.js';
import { largeCounter, type Measured, measure } from './measure.js';

const SMALL: LargeShape = { nodes: 4, slots: 16 };
const LARGE: LargeShape = { nodes: 8, slots: 128 };
/** Factor by which the number of slots per node grows. */
const SLOTS_PER_NODE_FACTOR = 4;
/** Tolerance for small variations in the number of messages. */
const SLACK = 1.5;
/**
 * Each node and PM know all slots, so linear growth is a factor of 8. Slots times nodes would be 16, and
 * quadratic growth 64.
 */
const GROWTH_FACTOR_MAX = 12;
/** Step counts below this are negligible. */
const STEPS_MIN = 5000;

const SLOTS_ELSEWHERE = 2000;
/** Final slot count of the table that is split. The splits take about as many topology changes. */
const SPLIT_SLOTS = 12;

/**
 * Directories that only nodes use. PM scans all slots once per second, partly with functions that it shares
 * with nodes.
 */
const NODES_CODE = /^(node|slot|raft|rpc|storage)\//;

const counter = largeCounter();
before(() => counter.start());
after(() => counter.stop());

test('the work of nodes and PM grows linearly with the number of slots', async () => {
  const events = [EVENTS['rack']!];
  const few = await measured(SMALL, events);
  const many = await measured(LARGE, events);
  for (const [at, one] of few.entries()) compare(one, many[at]!);
});

test('unrelated slots do not increase the cost of a topology change on a node', async () => {
  const shape = { nodes: 3, slots: 3 };
  const split = (name: string): LargeEvent => ({ run: (sim) => splitNewTable(sim, name, SPLIT_SLOTS) });
  const more: LargeEvent = {
    run: (sim) => sim.addSlotsElsewhere(SLOTS_ELSEWHERE).then(() => 'more slots'),
  };
  const [, few, , many] = (await measured(shape, [split('first'), more, split('second')])) as [
    Measured,
    Measured,
    Measured,
    Measured,
  ];
  for (const [what, one, other] of [
    ['a node saves', few.node.savedBytes, many.node.savedBytes],
    ['the manager sends', few.manager.bytes, many.manager.bytes],
    ['the manager saves', few.manager.savedBytes, many.manager.savedBytes],
  ] as const)
    assert.ok(other <= one * SLACK, `${what} ${one} bytes, but ${other} with more slots`);
  // The first table's slots still exist, so each node has twice as many. A single pass over all slots is
  // acceptable.
  const known = stepsOf(few, shape);
  const steep = [...stepsOf(many, shape)].filter(
    ([name, steps]) => NODES_CODE.test(name) && steps > 3 * (known.get(name) ?? 0) + 3 * SLOTS_ELSEWHERE,
  );
  assert.deepEqual(steep, []);
});

test('planning a rebalance is linear in the number of moved replicas', () => {
  const planned = (slots: number): number => {
    const nodes = Array.from({ length: 6 }, (_, at): MoveNode => {
      return { nodeId: at + 1, role: 'accepting', host: `host-${at}`, zone: `zone-${at % 3}` };
    });
    const groups = Array.from({ length: slots }, (_, at) => ({
      groupId: at + 1,
      nodeIds: [1, 2, 3],
      weight: 1 + at / slots,
    }));
    counter.take();
    assert.ok(planMoves(nodes, groups, { even: true }).moves.length > slots);
    return [...counter.take().values()].reduce((sum, steps) => sum + steps, 0);
  };
  const [few, many] = [planned(250), planned(2000)];
  assert.ok(many <= few * GROWTH_FACTOR_MAX, `${few} steps, then ${many}`);
});

async function measured(shape: LargeShape, events: readonly LargeEvent[]): Promise<readonly Measured[]> {
  const all: Measured[] = [];
  for await (const one of measure({ ...shape, events }, counter)) all.push(one);
  return all;
}

function compare(few: Measured, many: Measured): void {
  const messages = ({ node, heartbeats }: Measured): number => node.messages - heartbeats;
  const message = `${many.what}: a node sends ${messages(few)} messages, and ${messages(many)} with more slots`;
  assert.ok(messages(many) <= messages(few) * SLOTS_PER_NODE_FACTOR * SLACK, message);
  const known = stepsOf(few, SMALL);
  const steep = [...stepsOf(many, LARGE)]
    .map(([name, steps]) => ({ name, steps, factor: steps / Math.max(known.get(name) ?? 0, STEPS_MIN) }))
    .filter(({ factor }) => factor > GROWTH_FACTOR_MAX)
    .map(({ name, steps }) => `${many.what}: ${name} takes ${known.get(name) ?? 0} steps, then ${steps}`);
  assert.deepEqual(steep, []);
}

/** Returns the steps per node, or PM's steps for PM's functions. */
function stepsOf({ functions }: Measured, { nodes }: LargeShape): Steps {
  return new Map(functions.map(([name, steps]) => [name, name.startsWith('pm/') ? steps : steps / nodes]));
}
