/**
 * Two PMs, each with metadata of its own, must not become two clusters unnoticed: the one without nodes gives way, and says why.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../../testkit/wait.js';
import { startTestNodes, startTestPm } from './cluster.js';

test('a second PM that a new node was told of takes no nodes', async (context) => {
  const [first, second] = [await startTestPm(context), await startTestPm(context)];
  const early = startTestNodes(context, ['a'], { pms: [first.address] });
  await eventually('the first has a node', () => early[0]!.identity);
  const late = startTestNodes(context, ['b', 'c'], { pms: [second.address, first.address] });
  await eventually('all have joined', () => late.every(({ identity }) => identity !== undefined));
  const { clusterId } = early[0]!.identity!;
  assert.ok(late.every(({ identity }) => identity!.clusterId === clusterId));
  const { nodes, risks } = await second.admin.getCluster();
  assert.equal(nodes.length, 0);
  assert.match(risks![0]!.text, new RegExp(`the PM at ${first.address} has a cluster already`));
  const ready = await fetch(`http://127.0.0.1:${second.httpPort}/readyz`);
  assert.equal(ready.status, 503);
  assert.match(await ready.text(), /to run several PMs, store their metadata in etcd/);
  assert.deepEqual(
    (await first.admin.getCluster())
      .risks!.map(({ kind }) => kind)
      .filter((kind) => kind === 'other-cluster'),
    [],
  );
});

test('of two PMs without nodes one goes on', async (context) => {
  const [one, other] = [await startTestPm(context), await startTestPm(context)];
  const pms = [one.address, other.address];
  const nodes = startTestNodes(context, ['a', 'b', 'c'], { pms });
  await eventually('all have joined', () => nodes.every(({ identity }) => identity !== undefined));
  assert.equal(new Set(nodes.map(({ identity }) => identity!.clusterId)).size, 1);
});
