/** Tests which node is dialed when several nodes have registered the same address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeInfo } from '../../src/cluster/topology.js';
import { peerAddresses } from '../../src/node/topology/members.js';

function node(nodeId: number, peerPort: number, registeredEpoch?: number): NodeInfo {
  const ports = { peerPort, respPort: 1, clusterPort: 2, httpPort: 3 };
  const registered = registeredEpoch === undefined ? {} : { registeredEpoch };
  return { nodeId, name: `n${nodeId}`, host: '127.0.0.1', zone: '', ...ports, ...registered };
}

function dialedNodeIds(nodes: readonly NodeInfo[], self = 9): readonly number[] {
  return peerAddresses(nodes, self).map(({ nodeId }) => nodeId);
}

test('a new node at the address of a failed node is dialed instead of it', () => {
  assert.deepEqual(dialedNodeIds([node(1, 10), node(2, 20), node(3, 30), node(4, 20)]), [1, 4, 3]);
  assert.deepEqual(dialedNodeIds([node(2, 20, 5), node(4, 20, 8)]), [4]);
});

test('the most recently registered node is dialed, even if it has the lower ID', () => {
  assert.deepEqual(dialedNodeIds([node(2, 20, 9), node(4, 20, 8)]), [2]);
});

test('a node does not dial earlier nodes at its own address', () => {
  assert.deepEqual(dialedNodeIds([node(1, 10), node(2, 20), node(4, 20)], 4), [1]);
});
