/**
 * Machines whose network changes, in network namespaces: a laptop, a cluster that is renumbered, and a
 * resolver with a dead DNS server. The file runs itself again in new network and mount namespaces, so it
 * touches neither the host's network nor its resolver.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { AdminCluster } from '../../src/rpc/admin/admin-wire.js';
import { runSync } from '../../testkit/child.js';
import { Namespaces, reasonNoNamespaces } from '../../testkit/namespaces.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { waitUntil } from '../../testkit/processes.js';

const WAIT_MS = 180_000;

class Site extends NodeGroup {
  constructor(
    t: TestContext,
    machines: number,
    readonly namespaces = Namespaces.create(machines),
  ) {
    super({ prefix: (machine) => namespaces.prefix(machine) });
    t.after(() => this.stop().then(() => namespaces.remove()));
  }

  /** Replaces the machine's address; without one it has no network. */
  setAddress(machine: number, address?: string): void {
    const ip = [...this.namespaces.prefix(machine).slice(1), 'ip', 'address'];
    execFileSync('ip', [...ip, 'flush', 'dev', 'eth0']);
    if (address !== undefined) execFileSync('ip', [...ip, 'add', `${address}/24`, 'dev', 'eth0']);
  }

  async output(machine: number, ...commandArgs: readonly string[]): Promise<string> {
    return (await this.talus(machine, ...commandArgs)).stdout;
  }

  /** Waits until `talus status` on machine 1 shows these hosts alive and every slot with a leader. */
  async untilServing(hosts: readonly string[], ...flags: readonly string[]): Promise<void> {
    let status = '';
    const isServing = async (): Promise<boolean> => {
      status = await this.output(1, 'status', '--json', ...flags);
      const { nodes = [], risks = [], tables = [] }: Partial<AdminCluster> = JSON.parse(status || '{}');
      const alive = nodes.filter((node) => node.alive).map(({ host }) => host);
      const isHealthy = risks.every(({ kind }) => kind === 'few-machines' && hosts.length < 3);
      return alive.sort().join() === hosts.join() && tables.length > 0 && isHealthy;
    };
    assert.ok(await waitUntil(isServing, WAIT_MS, 1000), status);
  }

  async untilDown(name: string, ...flags: readonly string[]): Promise<void> {
    const isDown = async (): Promise<boolean> => {
      const { nodes = [] }: Partial<AdminCluster> = JSON.parse(
        (await this.output(1, 'status', '--json', ...flags)) || '{}',
      );
      return nodes.some((node) => node.name === name && !node.alive);
    };
    assert.ok(await waitUntil(isDown, WAIT_MS, 1000));
  }
}

/**
 * Answers queries for `dbN.test` with the address of machine N. A dead server reads queries and stays silent.
 */
async function dnsServer(t: TestContext, address: string, isDead: () => boolean): Promise<void> {
  const socket = createSocket('udp4');
  socket.on('message', (query, from) => {
    if (isDead()) return;
    const questionEnd = query.indexOf(0, 12) + 5;
    const machine = /^.db(\d).test$/s.exec(query.toString('latin1', 12, questionEnd - 5))?.[1];
    const isA = machine !== undefined && query.readUInt16BE(questionEnd - 4) === 1;
    const header = [0x81, 0x80, 0, 1, 0, Number(isA), 0, 0, 0, 0];
    const reply = isA ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 77, 0, Number(machine)] : [];
    const parts = [
      query.subarray(0, 2),
      Buffer.from(header),
      query.subarray(12, questionEnd),
      Buffer.from(reply),
    ];
    socket.send(Buffer.concat(parts), from.port, from.address);
  });
  socket.bind(53, address);
  await once(socket, 'listening');
  t.after(() => void socket.close());
}

async function laptop(t: TestContext): Promise<void> {
  const site = new Site(t, 1);
  site.start(1, ['init']);
  await site.untilServing(['10.77.0.1']);
  site.setAddress(1, '10.88.0.5');
  assert.match(await site.output(1, 'table', 'create', 'while-running'), /while-running/);
  for (const address of ['10.99.0.7', undefined]) {
    await site.kill();
    site.setAddress(1, address);
    site.start(1, ['node', '--config', join(site.dataDir(1), 'node.yaml')]);
    await site.untilServing([address ?? '127.0.0.1']);
  }
}

async function renumbering(t: TestContext): Promise<void> {
  const site = new Site(t, 3);
  const machines = [1, 2, 3];
  site.start(1, ['init', '--name', 'db1']);
  await site.untilServing(['10.77.0.1']);
  const joinToken = (await site.output(1, 'ticket')).trim().split(' ').at(-1)!;
  for (const machine of [2, 3])
    site.start(machine, ['join', '10.77.0.1:9300', joinToken, '--name', `db${machine}`]);
  await site.untilServing(machines.map((machine) => `10.77.0.${machine}`));
  await site.kill();
  for (const machine of machines) site.setAddress(machine, `10.88.0.${machine}`);
  site.start(1, ['init']);
  site.start(2, ['join', '10.88.0.1:9300', joinToken]);
  site.start(3, ['join', '10.88.0.2:9300', joinToken]);
  await site.untilServing(machines.map((machine) => `10.88.0.${machine}`));
  assert.match(await site.output(3, 'ticket'), /join 10\.88\.0\.3:9300 /);
}

async function deadDnsServer(t: TestContext): Promise<void> {
  const site = new Site(t, 3);
  const servers = ['10.77.0.253', site.namespaces.host];
  execFileSync('ip', ['address', 'add', `${servers[0]}/32`, 'dev', 'lo']);
  let areAllDead = false;
  await dnsServer(t, servers[0]!, () => true);
  await dnsServer(t, servers[1]!, () => areAllDead);
  const resolvConf = join(site.directory, 'resolv.conf');
  await writeFile(resolvConf, servers.map((server) => `nameserver ${server}\n`).join(''));
  execFileSync('mount', ['--bind', resolvConf, '/etc/resolv.conf']);
  const token = join(site.directory, 'token');
  await writeFile(token, 'secret\n');
  const names = ['db1.test', 'db2.test', 'db3.test'];
  const start = (machine: number): void =>
    void site.start(machine, [
      ...['node', '--name', `db${machine}`, '--host', '0.0.0.0', '--advertise-host', names[machine - 1]!],
      ...['--manager', '--bootstrap', '--cluster-token-file', token],
      ...['--pm', names.map((name) => `${name}:9300`).join()],
    ]);
  const flags = ['--pm', '127.0.0.1:9300', '--cluster-token-file', token];
  for (const machine of [1, 2, 3]) start(machine);
  await site.untilServing(names, ...flags);
  await site.kill();
  for (const machine of [1, 2, 3]) start(machine);
  await site.untilServing(names, ...flags);
  // With no DNS server left, the nodes reconnect to the addresses that they remember.
  areAllDead = true;
  site.setAddress(3);
  await site.untilDown('db3', ...flags);
  // Lets the keepalive end all connections of that machine.
  await setTimeout(10_000);
  site.setAddress(3, '10.77.0.3');
  await site.untilServing(names, ...flags);
}

const SCENARIOS = [
  ['admin commands keep working when a laptop changes its network or goes offline', laptop],
  ['a renumbered cluster recovers when each node is given one new address', renumbering],
  ['nodes that know each other by name start and reconnect although DNS servers are dead', deadDnsServer],
] as const;

const inside = process.argv[2];
for (const [title, scenario] of SCENARIOS) {
  if (inside === scenario.name) test(title, scenario);
  if (inside !== undefined) continue;
  test(title, { skip: reasonNoNamespaces(false) ?? false }, () => {
    const args = ['--net', '--mount', process.execPath, fileURLToPath(import.meta.url), scenario.name];
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    assert.match(runSync('unshare', args, { env }), /pass 1/);
  });
}
