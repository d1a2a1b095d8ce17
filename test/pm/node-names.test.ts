/** `drain 2` must never empty node-1: names follow no numbers, and operators take them for the same. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  findNodeByNameOrId,
  type LivenessPreference,
  type NamedNode,
} from '../../src/pm/nodes/node-lookup.js';

/** As they registered: the second machine was faster. */
const NODES: readonly NamedNode[] = [
  { nodeId: 1, name: 'node-2' },
  { nodeId: 2, name: 'node-1' },
  { nodeId: 3, name: 'node-03' },
  { nodeId: 4, name: 'extra' },
  { nodeId: 5, name: 'extra' },
  { nodeId: 6, name: '1' },
];

function meant(word: string, how: LivenessPreference = 'alive', nodes = NODES): number {
  return findNodeByNameOrId({ nodes, removedNodes: [] }, word, how, (nodeId) => nodeId !== 4).nodeId;
}

test('a name is taken first, a number only where no name could be meant', () => {
  assert.deepEqual([meant('node-1'), meant('1'), meant('3')], [2, 6, 3]);
  assert.throws(
    () => meant('2'),
    /2 may be node-2, or the node of that id, which is called node-1: say node-2 or node-1$/,
  );
  assert.deepEqual([meant('id:2'), meant('5')], [2, 5]);
  assert.throws(() => meant('7'), /node "7" does not exist; known nodes: node-2 \(1\)/);
});

test('of a lost node and the one in its place, the deed tells which is meant', () => {
  assert.deepEqual([meant('extra', 'alive'), meant('extra', 'down')], [5, 4]);
  const both = NODES.filter(({ nodeId }) => nodeId >= 5).map((node) => ({ ...node, name: 'twin' }));
  assert.throws(() => meant('twin', 'alive', both), /2 nodes are called twin: say id:5 or id:6/);
});
