/**
 * Two PMs with separate metadata must not silently form two clusters. The one without nodes yields and
 * reports the reason.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '../../testkit/wait.js';
import { startTestNodes, startTestPm } from './grpc-harness.js';

test('a second PM accepts no nodes if a new node also lists the PM of an existing cluster', async (context) => {
  const [first, second] = [await startTestPm(context), await startTestPm(context)];
  const early = startTestNodes(context, ['a'], { pms: [first.address] });
  await eventually('the first has a node', () => early[0]!.identity);
  const late = startTestNodes(context, ['b', 'c'], { pms: [second.address, first.address] });
  await eventually('all have joined', () => late.every(({ identity }) => identity !== undefined));
  const { clusterId } = early[0]!.identity!;
  assert.ok(late.every(({ identity }) => identity!.clusterId === clusterId));
  const { nodes, risks } = await second.admin.getCluster();
  assert.equal(nodes.length, 0);
  assert.match(risks![0]!.text, new RegExp(`the PM at ${first.address} already manages cluster`));
  const ready = await fetch(`http://127.0.0.1:${second.httpPort}/readyz`);
  assert.equal(ready.status, 503);
  assert.match(await ready.text(), /the embedded store supports only one PM, so use etcd/);
  assert.deepEqual(
    (await first.admin.getCluster())
      .risks!.map(({ kind }) => kind)
      .filter((kind) => kind === 'other-cluster'),
    [],
  );
});

test('two PMs without nodes form only one cluster', async (context) => {
  const [one, other] = [await startTestPm(context), await startTestPm(context)];
  const pms = [one.address, other.address];
  const nodes = startTestNodes(context, ['a', 'b', 'c'], { pms });
  await eventually('all have joined', () => nodes.every(({ identity }) => identity !== undefined));
  assert.equal(new Set(nodes.map(({ identity }) => identity!.clusterId)).size, 1);
});
