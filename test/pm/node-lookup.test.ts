/**
 * Tests the lookup of nodes by name or ID. `drain 2` must never drain node-1: the numbers in names need not
 * match the IDs, but operators assume that they do.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  findNodeByNameOrId,
  type LivenessPreference,
  type NamedNode,
} from '../../src/pm/nodes/node-lookup.js';

/** In order of registration. The second machine registered first. */
const NODES: readonly NamedNode[] = [
  { nodeId: 1, name: 'node-2' },
  { nodeId: 2, name: 'node-1' },
  { nodeId: 3, name: 'node-03' },
  { nodeId: 4, name: 'extra' },
  { nodeId: 5, name: 'extra' },
  { nodeId: 6, name: '1' },
];

function resolve(nameOrId: string, preference: LivenessPreference = 'alive', nodes = NODES): number {
  return findNodeByNameOrId({ nodes, removedNodes: [] }, nameOrId, preference, (nodeId) => nodeId !== 4)
    .nodeId;
}

test('a name takes precedence, and a number is accepted as an ID only if it is unambiguous', () => {
  assert.deepEqual([resolve('node-1'), resolve('1'), resolve('3')], [2, 6, 3]);
  assert.throws(
    () => resolve('2'),
    /node "2" is ambiguous: it matches both .*node-2 \(by name\) and node-1 \(by ID\); specify the full name$/,
  );
  assert.deepEqual([resolve('id:2'), resolve('5')], [2, 5]);
  assert.throws(() => resolve('7'), /node "7" does not exist; known nodes: node-2 \(1\)/);
});

test('if a lost node and its replacement share a name, the operation determines which one is selected', () => {
  assert.deepEqual([resolve('extra', 'alive'), resolve('extra', 'down')], [5, 4]);
  const both = NODES.filter(({ nodeId }) => nodeId >= 5).map((node) => ({ ...node, name: 'twin' }));
  assert.throws(() => resolve('twin', 'alive', both), /2 nodes are named twin; specify id:5 or id:6/);
});
