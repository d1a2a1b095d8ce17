/**
 * Events of the large simulation, small, each in two sizes and compared function by function.
 *
 * With twice the nodes and eight times the slots a node has four times as many: it may send four times as much then, and no function may take steps by the
 * square of slots or nodes. And changes of the topology may cost a node no more where there are thousands of other slots.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type MoveNode, planMoves } from '../../../src/pm/operations/move-plan.js';
import type { Steps } from '../../growth/steps.js';
import { EVENTS, type LargeEvent, splitNewTable } from './events.js';
import type { LargeShape } from './large-world.js';
import { largeCounter, type Measured, measure } from './measure.js';

const SMALL: LargeShape = { nodes: 4, slots: 16 };
const LARGE: LargeShape = { nodes: 8, slots: 128 };
/** How many times as many of them a node has. */
const SLOTS_A_NODE = 4;
/** Where a few messages more or less are no news. */
const SLACK = 1.5;
/** Each node and the manager know all slots, of which there are eight times as many; their square is 64, slots times nodes 16. */
const STEEPER = 12;
/** So many steps of a node, or of the manager, are as good as none. */
const STEPS_MIN = 5000;

const SLOTS_ELSEWHERE = 2000;
/** Of a table that is split: that takes about as many changes of the topology. */
const SPLIT_SLOTS = 12;

/** The manager looks at all slots once a second, also by functions that it shares with nodes. These folders are the nodes' own. */
const NODES_CODE = /^(node|slot|raft|rpc|storage)\//;

const counter = largeCounter();
before(() => counter.start());
after(() => counter.stop());

test('what a node and the manager do grows with their slots, not with the square', async () => {
  const events = [EVENTS['rack']!];
  const few = await measured(SMALL, events);
  const many = await measured(LARGE, events);
  for (const [at, one] of few.entries()) compare(one, many[at]!);
});

test('slots that stay as they are add nothing to what a change of the topology costs a node', async () => {
  const shape = { nodes: 3, slots: 3 };
  const split = (name: string): LargeEvent => ({ run: (world) => splitNewTable(world, name, SPLIT_SLOTS) });
  const more: LargeEvent = {
    run: (world) => world.addSlotsElsewhere(SLOTS_ELSEWHERE).then(() => 'more slots'),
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
    assert.ok(other <= one * SLACK, `${what} ${one} bytes, and ${other} beside more slots`);
  // The first table's slots are still there, so a node has twice as many of its own. One look at all slots is no fault.
  const known = stepsOf(few, shape);
  const steep = [...stepsOf(many, shape)].filter(
    ([name, steps]) => NODES_CODE.test(name) && steps > 3 * (known.get(name) ?? 0) + 3 * SLOTS_ELSEWHERE,
  );
  assert.deepEqual(steep, []);
});

test('to plan a rebalance takes steps by the copies that move, not by their square', () => {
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
  assert.ok(many <= few * STEEPER, `${few} steps, then ${many}`);
});

async function measured(shape: LargeShape, events: readonly LargeEvent[]): Promise<readonly Measured[]> {
  const all: Measured[] = [];
  for await (const one of measure({ ...shape, events }, counter)) all.push(one);
  return all;
}

function compare(few: Measured, many: Measured): void {
  const messages = ({ node, heartbeats }: Measured): number => node.messages - heartbeats;
  const message = `${many.what}: a node sends ${messages(few)} messages, and ${messages(many)} with more slots`;
  assert.ok(messages(many) <= messages(few) * SLOTS_A_NODE * SLACK, message);
  const known = stepsOf(few, SMALL);
  const steep = [...stepsOf(many, LARGE)]
    .map(([name, steps]) => ({ name, steps, factor: steps / Math.max(known.get(name) ?? 0, STEPS_MIN) }))
    .filter(({ factor }) => factor > STEEPER)
    .map(({ name, steps }) => `${many.what}: ${name} takes ${known.get(name) ?? 0} steps, then ${steps}`);
  assert.deepEqual(steep, []);
}

/** Of one node, or of the manager. */
function stepsOf({ functions }: Measured, { nodes }: LargeShape): Steps {
  return new Map(functions.map(([name, steps]) => [name, name.startsWith('pm/') ? steps : steps / nodes]));
}
