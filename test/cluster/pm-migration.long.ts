/**
 * Migrates PM's metadata in a running cluster with the commands from docs/guides/deploy.md, while clients
 * write through all nodes. The cluster starts on the second release with a separate PM process and is
 * stopped for the upgrade. Its PM then moves into the nodes, to etcd, and back into the nodes.
 */
import assert from 'node:assert/strict';
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { runTalus, TALUS } from '../../testkit/admin.js';
import type { Outcome } from '../../testkit/child.js';
import { startEtcd } from '../../testkit/etcd.js';
import { freePorts } from '../../testkit/ports.js';
import { isAlive } from '../../testkit/processes.js';
import { buildReleased, NO_RELEASES, SECOND_RELEASE } from '../../testkit/released-build.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const NODES = [1, 2, 3];
const PAGE = readFileSync(join(packageRoot(), 'docs/guides/deploy.md'), 'utf8');
const [DRY_RUN = [], TO_NODES = [], TO_PM = []] = [...PAGE.matchAll(/^npx talus (pm move [^#\n]*)/gm)].map(
  ([, line]) => line!.trim().split(' '),
);

class Scenario {
  readonly written = new Set<string>();
  /** Errors that clients got while no node was being restarted. */
  readonly errors: string[] = [];
  private restarts = 0;
  private isRestarting = false;
  private isStopped = false;
  private readonly writers: readonly Promise<void>[];

  constructor(
    readonly cluster: TalusCluster,
    /** The first PM port. Each node uses two ports, followed by two for the new PM process. */
    private readonly port: number,
  ) {
    this.writers = NODES.map((node) => this.write(node));
  }

  get tokenFile(): string {
    return join(this.cluster.dataDir, 'cluster-token');
  }

  managerPort(node: number): number {
    return this.port + 2 * (node - 1);
  }

  managerAt(node: number): string {
    return `127.0.0.1:${this.managerPort(node)}`;
  }

  talus(pm: string, ...args: readonly string[]): Promise<Outcome> {
    return runTalus(...args, '--pm', pm, '--cluster-token-file', this.tokenFile);
  }

  async talusOk(pm: string, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.talus(pm, ...args);
    assert.equal(code, 0, `${args.join(' ')}: ${stderr}`);
    return stdout;
  }

  async restart(nodes: readonly number[], whileStopped?: () => Promise<void>): Promise<void> {
    this.isRestarting = true;
    this.restarts++;
    await Promise.all(nodes.map((node) => this.cluster.kill(`node-${node}`, 'SIGTERM')));
    await whileStopped?.();
    for (const node of nodes) this.cluster.startAgain(`node-${node}`, TALUS);
    for (const node of nodes) await within(`node-${node} is ready`, () => this.cluster.isReady(node));
    await this.progress();
    this.isRestarting = false;
  }

  /**
   * Checks that the PM at this address sees all nodes, can create a table, and still has the tables created
   * earlier.
   */
  async assertPmWorks(pm: string, tables: readonly string[]): Promise<void> {
    await within(`all nodes are connected to ${pm}`, async () => {
      const { nodes } = JSON.parse(await this.talusOk(pm, 'status', '--json'));
      return nodes.filter(({ alive }: { readonly alive: boolean }) => alive).length === NODES.length;
    });
    await this.talusOk(pm, 'table', 'create', tables.at(-1)!);
    const listed = await this.talusOk(pm, 'table', 'list');
    for (const name of tables) assert.match(listed, new RegExp(`\\b${name}\\b`));
    await this.progress();
  }

  async call(node: number, ...args: readonly [string, ...string[]]): Promise<string> {
    const client = await this.cluster.connect(node);
    return JSON.stringify(await client.call(...args).finally(() => client.close()));
  }

  async stopWriting(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.writers);
  }

  private async progress(): Promise<void> {
    const from = this.written.size;
    await within('clients write', () => this.written.size > from + 30);
  }

  private async write(node: number): Promise<void> {
    for (let count = 0; !this.isStopped; await sleep(20)) {
      const client = await this.cluster.connect(node).catch(() => undefined);
      for (; client !== undefined && !this.isStopped; await sleep(10)) {
        const key = `key:${node}:${count++}`;
        const restartsAtSend = this.isRestarting ? -1 : this.restarts;
        const outcome = await client.call('SET', key, key);
        if (outcome.kind === 'ok') this.written.add(key);
        else if (restartsAtSend === this.restarts) this.errors.push(outcome.error);
        if (outcome.kind !== 'ok') break;
      }
      client?.close();
    }
  }
}

async function upgrade(scenario: Scenario): Promise<void> {
  const { cluster } = scenario;
  const rejection = async (): Promise<string> =>
    (await scenario.talus(cluster.pmAddress, ...TO_NODES)).stderr;
  assert.match(await rejection(), /PM runs an earlier version/);
  await scenario.restart(NODES, async () => {
    await cluster.kill('pm-1', 'SIGTERM');
    cluster.startAgain('pm-1', TALUS);
    for (const node of NODES) {
      const lines = `\nmanager: true\nmanager-port: ${scenario.managerPort(node)}\n`;
      appendFileSync(join(cluster.nodeDirectory(node), 'node.yaml'), lines);
    }
  });
}

async function migrateToNodes(scenario: Scenario, releasedProgram: string): Promise<void> {
  const { cluster } = scenario;
  await within('the move is possible', async () =>
    /can be migrated[\s\S]*replace-after-seconds: 0 on the old PM, 600/.test(
      await scenario.talusOk(cluster.pmAddress, ...DRY_RUN),
    ),
  );
  const byNode = await scenario.talus(scenario.managerAt(1), ...TO_NODES);
  assert.match(byNode.stderr, new RegExp(`connect to it directly with --pm ${cluster.pmAddress}`));
  assert.match(await scenario.talusOk(cluster.pmAddress, ...TO_NODES), /migrated the metadata to the nodes/);
  await scenario.cluster.kill('pm-1', 'SIGTERM');
  await scenario.assertPmWorks(scenario.managerAt(2), ['before', 'carried']);
  assert.match(await scenario.talusOk(scenario.managerAt(3), ...TO_NODES), /already/);
  // The released PM cannot read metadata that has a migration state. It either exits, or logs the error and
  // keeps running without metadata.
  cluster.startAgain('pm-1', releasedProgram);
  const directory = join(cluster.dataDir, 'pm-1');
  const output = (): string => cluster.output + readFileSync(join(directory, 'log'), 'utf8');
  await within('the released PM rejects the metadata', () =>
    output().includes('metadata of another version'),
  );
  assert.notEqual((await scenario.talus(cluster.pmAddress, 'table', 'create', 'never')).code, 0);
  if (isAlive(Number(readFileSync(join(directory, 'pid'), 'utf8'))))
    await scenario.cluster.kill('pm-1', 'SIGTERM');
  cluster.startAgain('pm-1', TALUS);
  await within('the old PM reports where the metadata has moved', async () => {
    const { stderr } = await scenario.talus(cluster.pmAddress, 'table', 'create', 'never');
    return stderr.includes('has moved to the nodes: connect there instead (--pm 127');
  });
  // The nodes' configuration files still name the old PM, which is running.
  await scenario.restart([1]);
  await scenario.cluster.kill('pm-1', 'SIGTERM');
}

async function migrateToEtcd(scenario: Scenario, etcd: string): Promise<string> {
  const { cluster } = scenario;
  const directory = join(cluster.dataDir, 'pm-2');
  const file = join(directory, 'pm.yaml');
  mkdirSync(directory);
  const lines = [
    `data-dir: ${directory}`,
    `port: ${scenario.managerPort(4)}`,
    `cluster-token-file: ${scenario.tokenFile}`,
  ];
  writeFileSync(file, [...lines, `metadata: etcd://${etcd}`, ''].join('\n'));
  const args = TO_PM.map((arg) => (arg === 'new-pm.yaml' ? file : arg));
  assert.match(
    await scenario.talusOk(scenario.managerAt(1), ...args),
    /migrated the metadata to a PM process with etcd:/,
  );
  assert.match(await scenario.talusOk(scenario.managerAt(1), ...args), /already/);
  cluster.startAgain('pm-2', TALUS);
  const pm = scenario.managerAt(4);
  await scenario.assertPmWorks(pm, ['before', 'carried', 'etcd']);
  // No node's configuration file names the new PM.
  await scenario.restart(NODES);
  await scenario.assertPmWorks(pm, ['etcd', 'restarted']);
  return pm;
}

test('a released cluster is upgraded and its PM is migrated into the nodes, to etcd and back, while clients write', async (context) => {
  const released = buildReleased(SECOND_RELEASE);
  if (released === undefined) return context.skip(NO_RELEASES);
  context.after(() => released.remove());
  const etcd = await startEtcd(context);
  const cluster = await TalusCluster.start({ program: released.program, args: ['--slots', '4'] });
  const scenario = new Scenario(cluster, await freePorts([0, 1, 2, 3, 4, 5, 6, 7]));
  context.after(async () => {
    await scenario.stopWriting();
    await cluster.stop();
  });
  await scenario.talusOk(cluster.pmAddress, 'table', 'create', 'before', '--slots', '1');
  assert.match(await scenario.call(1, 'ACL', 'SETUSER', 'reader', 'on', '>secret', '~*', '+get'), /OK/);
  await upgrade(scenario);
  await migrateToNodes(scenario, released.program);
  const pm = await migrateToEtcd(scenario, etcd.address);
  await scenario.talusOk(pm, ...TO_NODES);
  await scenario.cluster.kill('pm-2', 'SIGTERM');
  await scenario.assertPmWorks(scenario.managerAt(1), ['before', 'carried', 'etcd', 'restarted', 'last']);
  await scenario.stopWriting();
  assert.deepEqual(scenario.errors, []);
  assert.match(await scenario.call(3, 'AUTH', 'reader', 'secret'), /OK/);
  const reader = await cluster.connect(2);
  context.after(() => reader.close());
  for (const key of scenario.written)
    assert.deepEqual(await reader.call('GET', key), { kind: 'ok', reply: { kind: 'bulk', text: key } });
  context.diagnostic(`${scenario.written.size} keys`);
});
