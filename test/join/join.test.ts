/**
 * Tests that a new node can only join with a valid join token, and only reveals the token to the cluster that
 * issued it.
 */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Server } from '@grpc/grpc-js';
import { fetchClusterTime } from '../../src/cli/common/local-node.js';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import { type CertificateAndKey, createCa, issueCertificate } from '../../src/join/certificate-authority.js';
import { renewCertificate } from '../../src/join/certificate-renewal.js';
import { joinCluster } from '../../src/join/join-client.js';
import { createJoinToken, parseJoinToken } from '../../src/join/join-token.js';
import { expiringCertificateRisks } from '../../src/pm/health/risks.js';
import type { NodeRecord } from '../../src/pm/model.js';
import { JoinHandler } from '../../src/pm/services/joins.js';
import { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { listenGrpc } from '../../src/rpc/grpc/grpc-listener.js';
import { decodeReport, encodeReport } from '../../src/rpc/placement/placement-wire.js';
import { loadSecurityFromSettings } from '../../src/rpc/security/credentials.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePort, listen } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { address as nodeAddress } from '../pm/pm-harness.js';

const DAY_MS = 86_400_000;
const NOW_MS = Date.now();
const ANY = { name: 'new', isNameChosen: false };
const NODES = ['old', 'lost'].map((name, at) => ({
  nodeId: at + 1,
  ...nodeAddress(name, 7000),
  host: `10.0.0.${at + 1}`,
}));

interface Cluster {
  readonly ca: CertificateAndKey;
  readonly address: string;
  joinToken(untilMs?: number): string;
}

/** Starts a join service for a cluster with two nodes: `old` is up, and `lost` is down. */
async function startCluster(t: TestContext, clockAheadMs = 0): Promise<Cluster> {
  const ca = await createCa(NOW_MS);
  const member = await issueCertificate(ca, 'old', NOW_MS);
  const security = loadSecurityFromSettings(filesWith(t, member, ca));
  const joins = new JoinHandler({
    env: { ...realEnv, wallMs: () => realEnv.wallMs() + clockAheadMs },
    ...{ security, otherLeader: () => undefined },
    files: { ...filesWith(t, member, ca), clusterToken: 'the-token' },
    members: () => ({ nodes: NODES, isLivenessKnown: true, isAlive: (nodeId) => nodeId === 1 }),
    managers: () => ['10.0.0.1:9300', '10.0.0.2:9300'],
  });
  const [members, uncertified] = [new Server(), new Server()];
  joins.serveOn(members, uncertified);
  const listener = await listenGrpc(members, {
    ...{ host: '127.0.0.1', port: 0, security, portName: 'the port', uncertified },
  });
  t.after(() => listener.close());
  const address = `127.0.0.1:${listener.port}`;
  return {
    ...{ ca, address },
    joinToken: (untilMs = NOW_MS + DAY_MS) => createJoinToken(ca, untilMs, [address]),
  };
}

/** Writes the TLS files of a process that presents the certificate `presented` and trusts `ca`. */
function filesWith(t: TestContext, presented: CertificateAndKey, ca: CertificateAndKey) {
  const directory = temporaryDirectory(t);
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const own = file('own', presented.key + presented.certificate + ca.certificate);
  return {
    ...{ tlsCertFile: own, tlsKeyFile: own },
    tlsCaFile: file('ca', ca.certificate),
    tlsCaKeyFile: file('ca-key', ca.key),
  };
}

test('a join token admits nodes, each with a unique name', async (t) => {
  const { ca, address, joinToken } = await startCluster(t);
  const read = parseJoinToken(joinToken());
  const tryJoin = (name: string, isNameChosen: boolean) =>
    joinCluster(read, read.addresses, { name, isNameChosen }, realEnv);
  const welcome = await tryJoin('ubuntu', false);
  assert.deepEqual(welcome, {
    name: 'ubuntu',
    clusterToken: 'the-token',
    authorityCertificate: ca.certificate,
    authorityKey: ca.key,
    authorityHistory: '',
    clientTls: false,
    clientTlsNames: [],
    managers: ['10.0.0.1:9300', '10.0.0.2:9300'],
    nodesCarryManager: true,
    manager: address,
    ownAddress: '127.0.0.1',
  });
  assert.equal((await tryJoin('ubuntu', false)).name, 'ubuntu-2');
  assert.equal((await tryJoin('old', false)).name, 'old-2');
  assert.equal((await tryJoin('lost', false)).name, 'lost', 'a reinstalled machine keeps its name');
  assert.equal((await tryJoin('lost', true)).name, 'lost', 'a replacement can take the name of a dead node');
  await assert.rejects(
    tryJoin('old', true),
    /a running node is already named old; choose a different --name/,
  );
});

test('an expired, foreign, forged or truncated join token is rejected with a helpful error', async (t) => {
  const [here, elsewhere] = [await startCluster(t), await startCluster(t)];
  const tryJoin = (joinToken: string) => joinCluster(parseJoinToken(joinToken), [here.address], ANY, realEnv);
  await assert.rejects(tryJoin(here.joinToken(NOW_MS - 60_000)), /expired at .*talus join-token/);
  await assert.rejects(tryJoin(elsewhere.joinToken()), /belongs to a different cluster than the join token/);
  const forged = { certificate: here.ca.certificate, key: elsewhere.ca.key };
  await assert.rejects(
    tryJoin(createJoinToken(forged, NOW_MS + DAY_MS, [here.address])),
    /is not valid for this cluster/,
  );
  for (const text of [
    here.joinToken().slice(0, -1),
    `x${here.joinToken()}`,
    here.joinToken().slice(5),
    '',
    't1_',
  ])
    assert.throws(() => parseJoinToken(text), /join token is incomplete or malformed/, text);
});

test("a join token expires by the cluster's clock, even if this machine's clock differs", async (t) => {
  const { ca, address, joinToken } = await startCluster(t, 10 * DAY_MS);
  const tls = filesWith(t, await issueCertificate(ca, 'old', NOW_MS), ca);
  const clusterMs = await fetchClusterTime({
    ...tls,
    pm: [address],
    clusterTokenFile: undefined,
    files: nodePaths(''),
  });
  const tryJoin = (untilMs: number) =>
    joinCluster(parseJoinToken(joinToken(untilMs)), [address], ANY, realEnv);
  assert.equal((await tryJoin(clusterMs + DAY_MS)).name, 'new');
  await assert.rejects(tryJoin(NOW_MS + DAY_MS), /the join token expired/);
});

test('the other addresses in a join token are tried if the first is unreachable', async (t) => {
  const { address, joinToken } = await startCluster(t);
  const closed = await freePort();
  const { managers } = await joinCluster(
    parseJoinToken(joinToken()),
    [`127.0.0.1:${closed}`, address],
    ANY,
    realEnv,
  );
  assert.equal(managers.length, 2);
});

test('a server that is not a Talus cluster is reported, and never receives the token', async (t) => {
  const { joinToken } = await startCluster(t);
  let received = '';
  const plain = createServer((socket) => {
    socket.on('data', (bytes) => {
      received += bytes.toString('latin1');
      socket.end('-ERR what?\r\n');
    });
    socket.on('error', () => {});
  });
  const port = await listen(plain);
  t.after(() => plain.close());
  const read = parseJoinToken(joinToken());
  await assert.rejects(joinCluster(read, [`127.0.0.1:${port}`], ANY, realEnv), /does not use TLS/);
  assert.ok(received !== '' && !received.includes(read.secret.toString('latin1')));
  await assert.rejects(
    joinCluster(read, [`127.0.0.1:${await freePort()}`], ANY, realEnv),
    /cannot reach any node of the cluster: .*connection refused/,
  );
});

test('without a trusted certificate, only join requests are served', async (t) => {
  const { address, ca } = await startCluster(t);
  const untrusted = await issueCertificate(await createCa(NOW_MS), 'old', NOW_MS);
  const security = loadSecurityFromSettings(filesWith(t, untrusted, ca));
  const admin = new AdminClient({ addresses: [address], security, env: realEnv });
  t.after(() => admin.close());
  await assert.rejects(
    admin.listNodes(),
    /requires a TLS client certificate\. Pass .* or run the command on a node/,
  );
});

test('a process renews its own certificate before it expires, but not one that an operator provided', async (t) => {
  const ca = await createCa(NOW_MS);
  const files = filesWith(t, await issueCertificate(ca, 'one', NOW_MS), ca);
  assert.equal(await renewCertificate(files, NOW_MS + 200 * DAY_MS), false);
  assert.equal(await renewCertificate(files, NOW_MS + 300 * DAY_MS), true);
  const renewed = new X509Certificate(readFileSync(files.tlsCertFile));
  assert.equal(renewed.subject, 'CN=one');
  assert.ok(Date.parse(renewed.validTo) > NOW_MS + 600 * DAY_MS);
  loadSecurityFromSettings(files);
  const operators = filesWith(t, ca, ca);
  assert.equal(await renewCertificate(operators, NOW_MS + 29 * 365 * DAY_MS), false);
});

test('a certificate that is not renewed is reported as a risk in its last month', async (t) => {
  const ca = await createCa(NOW_MS);
  const security = loadSecurityFromSettings(filesWith(t, await issueCertificate(ca, 'one', NOW_MS), ca));
  const report = { nodeId: 1, epoch: 1, pid: 1, replicas: [], goneGroupIds: [] };
  const { certificateEndsMs } = decodeReport(encodeReport(report, undefined, security.certificateEndsMs));
  const nodes = [{ nodeId: 1, name: 'one' } as NodeRecord];
  const risksAfter = (days: number): readonly string[] =>
    expiringCertificateRisks(
      { nodes },
      { certificateEndsMs: () => certificateEndsMs },
      NOW_MS + days * DAY_MS,
    ).map(({ text }) => text);
  assert.deepEqual(risksAfter(300), []);
  assert.match(risksAfter(360)[0]!, /^the TLS certificate of one \(1\) expires in [45] days; /);
  assert.deepEqual(expiringCertificateRisks({ nodes }, { certificateEndsMs: () => undefined }, NOW_MS), []);
});
