/**
 * Tests the CA rotation protocol with failures at chosen points. The nodes consist of only a trust agent, its
 * files and a gRPC port, and their timers run faster than real time.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { type TestContext, test } from 'node:test';
import { Server } from '@grpc/grpc-js';
import { type NodePaths, nodePaths, writeSecrets } from '../../src/cli/config/node-directory.js';
import type { Topology } from '../../src/cluster/topology.js';
import { caFingerprint, createCa } from '../../src/join/certificate-authority.js';
import { renewCertificate } from '../../src/join/certificate-renewal.js';
import { joinCluster } from '../../src/join/join-client.js';
import { createJoinToken, parseJoinToken } from '../../src/join/join-token.js';
import { MemberKeys } from '../../src/join/rotation/member-keys.js';
import { TrustAgent } from '../../src/join/rotation/trust-agent.js';
import { TrustExchange } from '../../src/join/rotation/trust-exchange.js';
import { JoinHandler } from '../../src/pm/services/joins.js';
import { createClusterView, serveTrust } from '../../src/pm/services/trust.js';
import { listenGrpc } from '../../src/rpc/grpc/grpc-listener.js';
import { loadSecurityFromSettings, MEMBER_NAME } from '../../src/rpc/security/credentials.js';
import { watchSecretFiles } from '../../src/rpc/security/secret-files.js';
import type { Env } from '../../src/runtime/env.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { freePort } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';

const SPEEDUP = 10;
const read = (path: string): string => readFileSync(path, 'utf8');

interface Variant {
  readonly hasNoCaKey?: boolean;
}

class TestNode {
  readonly paths: NodePaths;
  agent!: TrustAgent;
  exchangeOptions!: Omit<TrustExchange['options'], 'keys'>;
  /** Undefined while the node is down. */
  stop: (() => Promise<void>) | undefined;

  constructor(
    readonly nodeId: number,
    readonly port: number,
    private readonly cluster: TestCluster,
  ) {
    this.paths = nodePaths(`${cluster.directory}/${nodeId}`);
  }

  get secrets(): string {
    return [this.paths.ca, this.paths.caKey, this.paths.token].map(read).join('');
  }

  keys(): Promise<MemberKeys> {
    return MemberKeys.open(this.paths.directory, `cluster/${this.nodeId}`);
  }

  async start({ hasNoCaKey }: Variant = {}): Promise<void> {
    const { nodePem, ca, caKey, token, directory } = this.paths;
    const tls = { tlsCertFile: nodePem, tlsKeyFile: nodePem, tlsCaFile: ca, tlsCaKeyFile: caKey };
    const files = { ...tls, clusterTokenFile: token, dataDir: directory };
    await renewCertificate(files, Date.now());
    let isUp = true;
    // A node that is down runs no timers, which also halts a rotation that it was coordinating.
    const env: Env = {
      ...realEnv,
      monotonicMs: () => performance.now() * SPEEDUP,
      after: (delayMs, run) => realEnv.after(delayMs / SPEEDUP, () => void (isUp && run())),
    };
    const security = loadSecurityFromSettings({ ...files, clusterToken: read(token).trim() });
    watchSecretFiles(files, security, env);
    const cluster = createClusterView({
      nodeId: () => this.nodeId,
      clusterId: () => 'cluster',
      topology: () => this.cluster.topology(),
      isReachable: (nodeId) => this.cluster.canConnect(this, this.cluster.nodes[nodeId - 1]!),
      usesBuiltInPm: () => true,
    });
    this.exchangeOptions = { files, cluster, security, env };
    const agentFiles = hasNoCaKey ? { ...files, tlsCaKeyFile: undefined } : files;
    const agent = new TrustAgent({ ...this.exchangeOptions, files: agentFiles });
    this.agent = agent;
    const [server, uncertified] = [new Server(), new Server()];
    serveTrust(agent, { server, uncertified }, { security, env });
    new JoinHandler({
      ...{ env, security, files, otherLeader: () => undefined, managers: () => [] },
      members: () => ({ nodes: [], isLivenessKnown: true, isAlive: () => true }),
      isRotating: () => agent.isRotating(),
    }).serveOn(server, uncertified);
    const listener = await listenGrpc(server, {
      host: '127.0.0.1',
      port: this.port,
      security,
      uncertified,
      portName: 'the port',
    });
    this.stop = () => {
      isUp = false;
      this.stop = undefined;
      return listener.close();
    };
  }

  /** Opens a connection to `server` with this node's current certificate. */
  async connectTo(server: TestNode) {
    const { tls } = this.exchangeOptions.security;
    const session = connectHttp2(`https://127.0.0.1:${server.port}`, { ...tls, servername: MEMBER_NAME });
    session.on('error', () => {});
    await once(session, 'remoteSettings');
    return session;
  }
}

class TestCluster {
  readonly directory = temporaryDirectory();
  readonly nodes: TestNode[] = [];
  readonly removed = new Set<TestNode>();

  static async start(t: TestContext, variants: readonly Variant[]): Promise<TestCluster> {
    const cluster = new TestCluster();
    t.after(async () => {
      await Promise.all(cluster.nodes.map((node) => node.stop?.()));
      removeDirectory(cluster.directory);
    });
    const ca = await createCa(Date.now());
    for (const [index, variant] of variants.entries()) {
      const node = new TestNode(index + 1, await freePort(), cluster);
      await writeSecrets(node.paths, ca, {
        name: `node-${node.nodeId}`,
        clusterToken: 'first',
        nowMs: Date.now(),
      });
      cluster.nodes.push(node);
      await node.start(variant);
    }
    return cluster;
  }

  topology(): Topology {
    const nodes = this.nodes
      .filter((node) => !this.removed.has(node))
      .map(({ nodeId, port }) => ({ nodeId, name: `node-${nodeId}`, host: '127.0.0.1', managerPort: port }));
    return { nodes } as unknown as Topology;
  }

  /** Models the peer transport: both nodes must be up and trust a common CA. */
  canConnect(a: TestNode, b: TestNode): boolean {
    if (a.stop === undefined || b.stop === undefined) return false;
    const [first, second] = [read(a.paths.ca), read(b.paths.ca)];
    return first.split(/(?<=END CERTIFICATE-----\n)/).some((pem) => second.includes(pem));
  }

  async waitForPins(): Promise<void> {
    const hasAllPins = ({ paths }: TestNode): boolean => {
      try {
        const { pinned } = JSON.parse(read(`${paths.directory}/member-keys.json`));
        return Object.keys(pinned).length === this.nodes.length - 1;
      } catch {
        return false;
      }
    };
    await eventually('all keys are pinned', () => this.nodes.every(hasAllPins));
  }

  async waitForNewSecrets(nodes: readonly TestNode[], old: string): Promise<void> {
    const isSettled = async (): Promise<boolean> =>
      !(await Promise.all(nodes.map(({ agent }) => agent.isRotating()))).includes(true) &&
      nodes.every(({ secrets }) => secrets !== old && secrets === nodes[0]!.secrets);
    await eventually('the nodes have the same new secrets', isSettled);
    for (const { paths } of nodes) {
      assert.ok(!old.includes(read(paths.ca)) && read(paths.ca).match(/BEGIN/g)!.length === 1);
      assert.match(read(paths.token), /^[\w-]{32}\n$/);
    }
  }
}

const ignore = (): void => {};

test('a member that missed two rotations catches up, and a removed node does not', async (t) => {
  const cluster = await TestCluster.start(t, [{}, {}, {}, {}]);
  const [a, b, down, removed] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
  await cluster.waitForPins();
  const old = a.secrets;
  const [ofMember, ofRemoved] = [await b.connectTo(a), await removed.connectTo(a)];
  t.after(() => ofMember.destroy());
  cluster.removed.add(removed);
  await down.stop!();
  await a.agent.rotate(ignore);
  await eventually("the removed node's connection is closed", () => ofRemoved.destroyed);
  await b.agent.rotate(ignore);
  await new Promise((resolve, reject) => ofMember.ping((error) => (error ? reject(error) : resolve(0))));
  await down.start();
  await cluster.waitForNewSecrets([a, b, down], old);

  const exchange = new TrustExchange({ ...removed.exchangeOptions, keys: await removed.keys() });
  const [target] = removed.exchangeOptions.cluster.members();
  await assert.rejects(exchange.sync(target!), /not a known member/);
  const asMember = { ...removed.exchangeOptions.cluster, nodeId: () => down.nodeId };
  await assert.rejects(
    new TrustExchange({ ...exchange.options, cluster: asMember }).sync(target!),
    /not a known member/,
  );
  assert.equal(removed.secrets, old);
});

for (const step of [1, 2, 3, 4]) {
  const how = step % 2 === 0 ? 'automatically' : 'by running it again';
  test(`a rotation whose coordinator fails after step ${step} is resumed ${how}`, async (t) => {
    const cluster = await TestCluster.start(t, [{}, {}, {}]);
    const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
    await cluster.waitForPins();
    const old = a.secrets;
    const oldCa = { certificate: read(a.paths.ca), key: read(a.paths.caKey) };
    await new Promise((resolve, reject) => {
      a.agent.rotate((text) => text.startsWith(`step ${step}`) && resolve(a.stop!())).catch(reject);
    });
    const { rotation } = await b.keys();
    assert.equal(rotation?.phase, step);
    if (step === 1) {
      const token = parseJoinToken(createJoinToken(oldCa, Date.now() + 3_600_000, [`127.0.0.1:${b.port}`]));
      const joining = joinCluster(token, token.addresses, { name: 'new', isNameChosen: false }, realEnv);
      await assert.rejects(joining, /CA is being rotated/);
    }
    if (step % 2 === 1) await b.agent.rotate(ignore);
    await cluster.waitForNewSecrets([b, c], old);
    assert.deepEqual(caFingerprint(read(b.paths.ca)), caFingerprint(rotation.ca.certificate));
    await a.start();
    await cluster.waitForNewSecrets([a, b, c], old);
  });
}

test('two rotations that start at the same time end with the same secrets', async (t) => {
  const cluster = await TestCluster.start(t, [{}, {}, {}]);
  await cluster.waitForPins();
  const old = cluster.nodes[0]!.secrets;
  await Promise.all(cluster.nodes.slice(0, 2).map(({ agent }) => agent.rotate(ignore)));
  await cluster.waitForNewSecrets(cluster.nodes, old);
});

test('a node whose CA files were copied from a member issues itself a certificate', async (t) => {
  const cluster = await TestCluster.start(t, [{}, {}, {}]);
  const [a, , late] = cluster.nodes as [TestNode, TestNode, TestNode];
  await late.stop!();
  await a.agent.rotate(ignore);
  for (const file of ['ca', 'caKey', 'token'] as const) copyFileSync(a.paths[file], late.paths[file]);
  await late.start();
  const exchange = new TrustExchange({ ...late.exchangeOptions, keys: await a.keys() });
  await assert.doesNotReject(exchange.verifyKey(late.exchangeOptions.cluster.members()[1]!));
});

test('a cluster that cannot be rotated is left unchanged, and the error gives the reason', async (t) => {
  const cluster = await TestCluster.start(t, [{}, {}, {}]);
  const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
  const old = a.secrets;
  await b.stop!();
  await b.start({ hasNoCaKey: true });
  await assert.rejects(
    a.agent.rotate(ignore),
    /node-2 \(2\): it uses certificates that the operator supplied/,
  );
  await assert.rejects(
    b.agent.rotate(ignore),
    /from this node: it uses certificates that the operator supplied/,
  );
  await Promise.all([b.stop!(), c.stop!()]);
  await assert.rejects(a.agent.rotate(ignore), /a majority of the nodes must be up; start or remove node-2/);
  assert.deepEqual([a.secrets, b.secrets, c.secrets], [old, old, old]);
});
