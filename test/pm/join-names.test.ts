/** A reinstalled machine keeps its name, and every other joining machine gets a unique one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type JoinMembers, JoinNames } from '../../src/pm/services/join-names.js';
import { address } from './pm-harness.js';

const PORT = 9221;

/** Node n runs at 10.0.0.n. */
function members(names: readonly string[], down: readonly number[] = []): JoinMembers {
  const nodes = names.map((name, at) => ({
    ...address(name, PORT - 1),
    nodeId: at + 1,
    host: `10.0.0.${at + 1}`,
  }));
  return { nodes, isLivenessKnown: true, isAlive: (nodeId) => !down.includes(nodeId) };
}

function machine(name: string, number: number, port = PORT) {
  return { name, isNameChosen: false, host: `10.0.0.${number}`, port };
}

const assign: JoinNames['assign'] = (applicant, cluster) => new JoinNames().assign(applicant, cluster);

test('a reinstalled machine keeps its name at its old address and at a new one', () => {
  const cluster = members(['db1', 'db2', 'db3'], [2]);
  assert.equal(assign(machine('db2', 2), cluster), 'db2');
  assert.equal(assign(machine('db2', 7), cluster), 'db2');
  assert.equal(assign(machine('db9', 2), cluster), 'db9', 'another machine has received the address');
});

test('at its old address a machine keeps its name even before PM notices the loss', () => {
  const cluster = members(['db1', 'db2']);
  assert.equal(assign(machine('db2', 2), cluster), 'db2');
  assert.equal(assign({ ...machine('db2', 2), isNameChosen: true }, cluster), 'db2');
  assert.throws(
    () => assign({ ...machine('db2', 7), isNameChosen: true }, cluster),
    /a running node is already named/,
  );
});

test('machines that share a host name are distinguished by their addresses', () => {
  const cluster = members(['ubuntu', 'ubuntu-2', 'ubuntu-3'], [1, 2]);
  assert.equal(assign(machine('ubuntu', 2), cluster), 'ubuntu-2');
  assert.equal(assign(machine('ubuntu', 1), cluster), 'ubuntu');
  assert.equal(assign(machine('ubuntu', 7), cluster), 'ubuntu-4');
});

test('the name of a node that may still exist is not reused', () => {
  const cluster = members(['db1', 'db2'], [2]);
  assert.equal(assign(machine('db1', 7), cluster), 'db1-2', 'the node is running');
  assert.equal(assign(machine('db2', 2, PORT + 1), cluster), 'db2-2', 'a second node on the same machine');
  assert.equal(assign(machine('db2', 7), { ...cluster, isLivenessKnown: false }), 'db2-2');
  assert.equal(assign({ name: 'db2', isNameChosen: false }, cluster), 'db2-2', 'an earlier version');
});

test('a name is reserved for its machine until the node registers', () => {
  const names = new JoinNames();
  const before = members(['db1']);
  assert.equal(names.assign(machine('db2', 2), before), 'db2');
  assert.equal(names.assign(machine('db2', 2), before), 'db2', 'a repeated attempt');
  assert.equal(names.assign(machine('db2', 3), before), 'db2-2');
  const afterLoss = members(['db1', 'db2'], [2]);
  assert.equal(names.assign(machine('db2', 7), afterLoss), 'db2');
  assert.equal(names.assign(machine('db2', 8), afterLoss), 'db2-3');
});
