/** Several nodes at one address: who is there, whatever the order in which they came, went and came back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeInfo } from '../../src/cluster/topology.js';
import { peerAddresses } from '../../src/node/topology/members.js';

function node(nodeId: number, peerPort: number, registeredEpoch?: number): NodeInfo {
  const ports = { peerPort, respPort: 1, clusterPort: 2, httpPort: 3 };
  const registered = registeredEpoch === undefined ? {} : { registeredEpoch };
  return { nodeId, name: `n${nodeId}`, host: '127.0.0.1', zone: '', ...ports, ...registered };
}

function dialled(nodes: readonly NodeInfo[], self = 9): readonly number[] {
  return peerAddresses(nodes, self).map(({ nodeId }) => nodeId);
}

test('a newcomer at the address of a lost node is dialled, the lost one is not', () => {
  assert.deepEqual(dialled([node(1, 10), node(2, 20), node(3, 30), node(4, 20)]), [1, 4, 3]);
  assert.deepEqual(dialled([node(2, 20, 5), node(4, 20, 8)]), [4]);
});

test('a node that moves to the address of a younger one that is gone is the one to dial', () => {
  assert.deepEqual(dialled([node(2, 20, 9), node(4, 20, 8)]), [2]);
});

test('entries that this node has replaced itself are nobody to dial', () => {
  assert.deepEqual(dialled([node(1, 10), node(2, 20), node(4, 20)], 4), [1]);
});
