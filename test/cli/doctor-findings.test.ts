/**
 * Tests the findings of `talus doctor` for a node. Each problem is reported with its location, and a healthy
 * node produces no warning.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type NodeProbe, nodeFindings, nodeSelector } from '../../src/cli/diagnostics/doctor-findings.js';
import type { AdminNode } from '../../src/rpc/admin/admin-wire.js';

const NODE: AdminNode = {
  ...{ nodeId: 2, name: 'node-2', host: '10.0.0.2', zone: '', pid: 7, alive: true, leaders: 3 },
  ...{ respPort: 9221, clusterPort: 9321, peerPort: 9421, httpPort: 9621, managerPort: 0 },
  ...{
    machine: '',
    slots: 3,
    draining: false,
    version: '',
    certificateEndsMs: 0,
    respTlsFingerprint: '',
    epoch: 0,
    disconnected: false,
  },
};
const HEALTHY: NodeProbe = {
  ports: { 9221: undefined, 9321: undefined },
  http: { reasons: [], clockAheadMs: -300, isDiskLow: false },
};

test('a healthy node produces one line', () => {
  assert.deepEqual(nodeFindings(NODE, HEALTHY), [
    { kind: 'ok', text: 'node-2 (2): port, readiness, clock and disk checks passed' },
  ]);
});

test('each problem is reported with its location', () => {
  const http = { reasons: ['the node is shutting down'], clockAheadMs: 61_000, isDiskLow: true };
  const found = nodeFindings(NODE, { ports: { 9221: undefined, 9421: 'ECONNREFUSED' }, http });
  assert.deepEqual(
    found.map(({ kind, text }) => `${kind} ${text}`),
    [
      'bad node-2 (2): 10.0.0.2:9421 is unreachable from this machine: ECONNREFUSED',
      'bad node-2 (2) is not accepting clients: the node is shutting down',
      'bad node-2 (2): disk is nearly full',
      "look node-2 (2): clock is 61 s ahead of this machine's clock",
    ],
  );
});

test('a down node is reported with the replace command, and an unreachable HTTP port is only a warning', () => {
  assert.match(
    nodeFindings({ ...NODE, alive: false }, HEALTHY)[0]!.text,
    /is down.*talus node replace node-2/,
  );
  assert.equal(nodeFindings(NODE, { ...HEALTHY, http: undefined })[0]!.kind, 'look');
});

test('nodes that share a name are referred to by ID', () => {
  const lost = { ...NODE, nodeId: 5, alive: false };
  assert.equal(nodeSelector(NODE, [NODE]), 'node-2');
  assert.match(
    nodeFindings(lost, HEALTHY, false, nodeSelector(lost, [NODE, lost]))[0]!.text,
    /talus node replace id:5/,
  );
});

test('a clock that differs from the majority, and a slot that is not corrected yet, are shown with their offsets', () => {
  const http = { ...HEALTHY.http!, clockOffsetMs: -90_000, slotTimeOffsetMs: 7_200_000 };
  const [clock, slot, ...rest] = nodeFindings(NODE, { ...HEALTHY, http }).map(({ text }) => text);
  assert.match(clock!, /clock is 90 s behind the majority of the cluster's clocks/);
  assert.match(slot!, /a slot led by this node is 7200 s ahead of the majority of the cluster's clocks/);
  assert.deepEqual(rest, []);
});
