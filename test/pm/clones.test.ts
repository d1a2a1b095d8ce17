/**
 * Checks that PM distinguishes a cloned node from a restarted one, and reports the effects of a rolled-back
 * disk.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lostCommitsReason } from '../../src/cluster/lost-commits.js';
import { CloneGuard, type NodeProbes } from '../../src/pm/nodes/clones.js';
import { STALL_MAX_MS } from '../../src/rpc/transport/known-boots.js';
import { address, HarnessNode, type HarnessPm, PmHarness, registrationKey } from './pm-harness.js';

test('a new boot or address is rejected only while another process of the same node responds', async () => {
  const harness = new PmHarness();
  const { manager } = await harness.pm();
  const registration = (port: number, number: number, id: string) => ({
    ...{ registrationKey: registrationKey('a'), address: address('a', port), boot: { number, id } },
  });
  const { clusterId, nodeId } = await harness.clock.settle(manager.register(registration(7000, 1, 'aa')));
  const processAt = (port: number, bootId: string) => {
    const { host, peerPort } = address('a', port);
    const nodes = [{ nodeId, bootNumber: 1, host, peerPort, managerPort: 0 }];
    return { clusterId, nodeId, bootId, known: { nodes, pmAddress: '' } };
  };
  const original = processAt(7000, 'aa');
  const rejectClone = (request: ReturnType<typeof registration>, identify: NodeProbes['identify']) =>
    new CloneGuard(harness.clock.env(99).env, { identify, canConnect: async () => false }).rejectClone(
      manager.state(),
      request,
    );
  const check = (request: ReturnType<typeof registration>, running: typeof original | undefined) =>
    rejectClone(request, async () => running);
  for (const clone of [
    registration(8000, 1, 'aa'),
    registration(8000, 2, 'bb'),
    registration(7000, 2, 'bb'),
  ]) {
    await assert.rejects(check(clone, original), {
      code: 'DATA_LOSS',
      message: /node 1 \(a\) is already running at/,
    });
    for (const other of [undefined, { ...original, nodeId: 2 }, { ...original, clusterId: 'other' }])
      await check(clone, other);
  }
  await check(registration(7000, 1, 'aa'), original);
  for (const port of [7000, 8000]) await check(registration(port, 2, 'bb'), processAt(port, 'bb'));
  // The original has restarted, PM has not recorded that boot yet, and a clone is checking its data directory.
  await assert.rejects(check(registration(8000, 2, 'bb'), processAt(7000, 'bb')), { code: 'DATA_LOSS' });

  const respondAfter3s: NodeProbes['identify'] = async (_address, _request, timeoutMs = 0) =>
    timeoutMs > 3000 ? original : undefined;
  await assert.rejects(rejectClone(registration(8000, 2, 'bb'), respondAfter3s), {
    code: 'DATA_LOSS',
  });

  const noProbe = () => assert.fail('the caller would give up during the probe, and start');
  await assert.rejects(rejectClone(registration(8000, 0, ''), noProbe), /an outdated copy/);
});

test('a clone does not replace an original that is stalled, unless the stall lasts too long', async () => {
  const harness = new PmHarness();
  const { manager } = await harness.pm();
  const first = {
    registrationKey: registrationKey('a'),
    address: address('a', 7000),
    boot: { number: 1, id: 'aa' },
  };
  const clone = { ...first, address: address('a', 8000), boot: { number: 2, id: 'bb' } };
  const identity = await harness.clock.settle(manager.register(first));
  let answer: (typeof identity & { bootId: string }) | undefined;
  const guard = new CloneGuard(harness.clock.env(99).env, {
    identify: async () => answer,
    canConnect: async () => true,
  });
  const register = () => guard.rejectClone(manager.state(), clone);
  const waitOutStall = async () => {
    for (let ms = 0; ms < STALL_MAX_MS; ms += 5000) {
      await assert.rejects(register(), { code: 'UNAVAILABLE', message: /may still be running at/ });
      await harness.clock.pass(5000);
    }
  };
  await waitOutStall();
  answer = { ...identity, bootId: 'aa' };
  await assert.rejects(register(), { code: 'DATA_LOSS' });
  answer = undefined;
  await waitOutStall();
  await register();

  // A stall that was observed long ago does not count toward the next one.
  await harness.clock.pass(STALL_MAX_MS);
  await waitOutStall();
});

test('the boots of running nodes that registered without a PM leader are recorded after the election', async () => {
  const harness = new PmHarness();
  const first = await harness.pm();
  const second = await harness.pm('pm-2:9300');
  const start = async ({ manager }: HarnessPm, key: string, port: number, number: number) => {
    const boot = { number, id: `${number}` };
    const registration = { registrationKey: registrationKey(key), address: address(key, port), boot };
    const { clusterId, nodeId } = await harness.clock.settle(manager.register(registration));
    const session = new HarnessNode(nodeId);
    manager.openSession(session, clusterId, registrationKey(key));
    return session;
  };
  const ports = { restarted: 7000, superseded: 7100, returned: 7200, dead: 7300 };
  for (const [key, port] of Object.entries(ports)) await start(first, key, port, 1);
  await harness.clock.pass(100);

  second.store.setReachable(false);
  await start(second, 'restarted', ports.restarted, 2);
  await start(second, 'superseded', ports.superseded, 2);
  await start(first, 'superseded', 8100, 3);
  await start(first, 'returned', 8200, 2);
  await start(second, 'returned', ports.returned, 3);
  second.manager.closeSession(await start(second, 'dead', ports.dead, 2));
  first.crash();
  second.store.setReachable(true);
  await harness.clock.pass(30_000);

  const expected = (name: string, port: number, boot: number) => [name, address(name, port).peerPort, boot];
  assert.deepEqual(
    second.manager.state().nodes.map(({ name, peerPort, boot }) => [name, peerPort, boot?.number]),
    [
      expected('restarted', ports.restarted, 2),
      expected('superseded', 8100, 3),
      expected('returned', ports.returned, 3),
      expected('dead', ports.dead, 1),
    ],
  );
  await assert.rejects(start(second, 'restarted', ports.restarted, 1), /an outdated copy/);
});

test('a replica with lost writes is the first risk, and is not rebuilt', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const { manager } = pm;
  const nodes: HarnessNode[] = [];
  for (const key of ['a', 'b', 'c']) nodes.push(await harness.node(pm, key));
  await harness.clock.pass(100);
  const { cluster, tables } = manager.state();
  const corrupt = [
    { groupId: tables[0]!.groups[0]!.groupId, incarnation: 0, why: lostCommitsReason(5, 9, 3) },
  ];
  for (const node of nodes)
    manager.report({ ...node.reportOf(() => 1), ...(node === nodes[1] && { damaged: corrupt }) });
  manager.nodeRegistry.noteRollbackWarning(3, 'was rolled back');
  await harness.clock.pass(1500);
  assert.equal(manager.state().cluster.epoch, cluster.epoch);
  const [lost, rolledBack] = manager.risks();
  assert.equal(lost?.kind, 'lost-writes');
  assert.match(
    lost.text,
    /^table default: ACKNOWLEDGED WRITES WERE LOST in 1 of .* b \(2\) still has those writes/,
  );
  assert.deepEqual(rolledBack, { kind: 'rolled-back', text: 'c (3) was rolled back' });
});
