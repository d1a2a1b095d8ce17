/**
 * The program that network-health.long.ts runs in new namespaces. Its optional argument is the path of the
 * Prometheus binary.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import { type AdminCluster, adminService } from '../../src/rpc/admin/admin-wire.js';
import { GrpcClient } from '../../src/rpc/grpc/grpc-client.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { loadSecurityFromSettings } from '../../src/rpc/security/credentials.js';
import { removeDirectory } from '../../testkit/directories.js';
import { Namespaces } from '../../testkit/namespaces.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { RespClient } from '../../testkit/resp-client.js';
import { retry } from '../../testkit/wait.js';
import {
  assertSignalsMatchNetwork,
  type Block,
  type Metrics,
  NETWORK_FAULTS,
  NODE_IDS,
  parseMetrics,
  type Signals,
} from './network-faults.js';

const PORTS = { resp: 9221, cluster: 9321, peer: 9421, http: 9621, manager: 9300, managerHttp: 9301 };
const WAIT_MS_MAX = 120_000;
const LOAD_MS = 20_000;
const PROMETHEUS = '127.0.0.1:9090';
/** These alerts are about the past, do not depend on the network, or follow from an unreachable peer after a delay. */
const NOT_COMPARED = [
  'TalusLeadersLost',
  'TalusSlow',
  'TalusReplicationLag',
  'TalusDiskLow',
  'TalusNoBackup',
];

/** Longer timeouts than the defaults, so that a busy test machine does not cause elections. */
const SETTINGS = {
  TALUS_DEFAULT_TABLE_SLOTS: '3',
  TALUS_PROTECTED_MODE: 'false',
  TALUS_ELECTION_TIMEOUT_MS: '4000',
  TALUS_PEER_SILENCE_MS: '5000',
};

const prometheus = process.argv[2];
const group = new NodeGroup({ prefix: (nodeId) => network.prefix(nodeId) });
const { directory } = group;
process.on('exit', () => removeDirectory(directory));
const network = Namespaces.create(NODE_IDS.length, '10.0.0');

/** Repeats the assertions until they hold. */
const eventually = <T>(check: () => Promise<T>): Promise<T> => retry(check, WAIT_MS_MAX, 1000);

function get(nodeId: number, port: number, path: string): Promise<Response> {
  return fetch(`http://${network.hostOf(nodeId)}:${port}${path}`, { signal: AbortSignal.timeout(5000) });
}

async function scrape(nodeId: number, port: number): Promise<Metrics> {
  return parseMetrics(await (await get(nodeId, port, '/metrics')).text());
}

async function startNode(nodeId: number, ...commandArgs: string[]): Promise<void> {
  group.start(nodeId, [...commandArgs, '--name', `db${nodeId}`], { environment: SETTINGS });
  await eventually(async () => assert.ok((await get(nodeId, PORTS.http, '/readyz')).ok));
}

/** Starts Prometheus with the shipped rules. It lists an alert as pending as soon as its condition holds. */
function startPrometheus(program: string): void {
  const targets = NODE_IDS.flatMap((nodeId) =>
    [PORTS.http, PORTS.managerHttp].map((port) => `${network.hostOf(nodeId)}:${port}`),
  );
  const config = {
    global: { scrape_interval: '2s', evaluation_interval: '1s' },
    rule_files: [join(packageRoot(), 'deploy', 'grafana', 'alerts.yaml')],
    scrape_configs: [{ job_name: 'talus', static_configs: [{ targets }] }],
  };
  const file = join(directory, 'prometheus.json');
  writeFileSync(file, JSON.stringify(config));
  const args = [
    `--config.file=${file}`,
    `--storage.tsdb.path=${join(directory, 'tsdb')}`,
    '--log.level=error',
  ];
  spawn(program, [...args, `--web.listen-address=${PROMETHEUS}`], { stdio: 'inherit' });
}

async function assertAlerts(expected: readonly string[]): Promise<void> {
  if (prometheus === undefined) return;
  const response = await fetch(`http://${PROMETHEUS}/api/v1/alerts`);
  const { data } = (await response.json()) as { data: { alerts: { labels: { alertname: string } }[] } };
  const names = data.alerts
    .map(({ labels }) => labels.alertname)
    .filter((name) => !NOT_COMPARED.includes(name));
  assert.deepEqual([...new Set(names)].sort(), [...expected].sort());
}

/** Returns the alerts that must fire for signals that have already been checked against the network. */
function alertsFor({ nodes, manager }: Signals): readonly string[] {
  const anyNode = (name: string): boolean =>
    [...nodes.values()].some(({ metrics }) => metrics.get(name)! > 0);
  const conditions = {
    TalusClusterDown: !anyNode('talus_ready'),
    TalusSlotsWithoutLeader: manager === undefined,
    TalusNoPlacementManager: manager === undefined,
    TalusSlotsShort: manager?.status.risks?.some(({ kind }) => kind === 'few-copies'),
    TalusNodeDown: manager?.status.nodes.some(({ alive, disconnected }) => !alive && !disconnected),
    TalusNodeDisconnected: manager?.status.nodes.some(({ disconnected }) => disconnected),
    TalusNodeNotReady: [...nodes.values()].some(({ isReady }) => !isReady),
    TalusPeersUnreachable: anyNode('talus_peers_unreachable'),
    TalusManagerPortUnreachable: anyNode('talus_manager_ports_unreachable'),
  };
  return Object.entries(conditions).flatMap(([name, holds]) => (holds ? [name] : []));
}

async function readManagerSignals(nodeId: number, metrics: Metrics): Promise<Signals['manager']> {
  const { nodePem, ca, token } = nodePaths(group.dataDir(nodeId));
  const keys = { tlsCertFile: nodePem, tlsKeyFile: nodePem, tlsCaFile: ca };
  const security = loadSecurityFromSettings({ ...keys, clusterToken: readFileSync(token, 'utf8').trim() });
  const client = new GrpcClient(adminService(), `${network.hostOf(nodeId)}:${PORTS.manager}`, security);
  try {
    const deadlineMs = Date.now() + 10_000;
    const status = await client.unary<AdminCluster>('GetCluster', {}, deadlineMs);
    const { json } = await client.unary<{ json: string }>('GetBoardView', { name: 'overview' }, deadlineMs);
    return { nodeId, status, dashboard: JSON.parse(json), metrics };
  } finally {
    client.close();
  }
}

async function readSignals(): Promise<Signals> {
  const nodes = new Map<number, { isReady: boolean; metrics: Metrics }>();
  let manager: Signals['manager'];
  for (const nodeId of NODE_IDS) {
    const isReady = (await get(nodeId, PORTS.http, '/readyz')).ok;
    nodes.set(nodeId, { isReady, metrics: await scrape(nodeId, PORTS.http) });
    const metrics = await scrape(nodeId, PORTS.managerHttp);
    if (metrics.get('talus_pm_leading') === 1) manager = await readManagerSignals(nodeId, metrics);
  }
  return { nodes, manager };
}

function waitForMatchingSignals(blocks: readonly Block[]): Promise<Signals> {
  return eventually(async () => {
    const signals = await readSignals();
    assertSignalsMatchNetwork(blocks, signals);
    await assertAlerts(alertsFor(signals));
    return signals;
  });
}

/** Drops the packets that match on their way into a node, until `network.heal()`. */
function drop(nodeId: number, match: string): void {
  const [program, ...args] = network.prefix(nodeId);
  const table = `table inet talus_cut { chain input { type filter hook input priority 0; ${match} drop; }; }`;
  execFileSync(program!, [...args, 'nft', table]);
}

/**
 * Checks `talus status` and `talus doctor`. They may fail on a node that cannot reach PM, but must never
 * report a healthy cluster, or report a running node as down.
 */
async function assertCommandsReportRisks(nodeId: number, { manager }: Signals): Promise<void> {
  const [status, doctor] = await Promise.all([group.talus(nodeId, 'status'), group.talus(nodeId, 'doctor')]);
  console.log(`db${nodeId}$ talus status\n${status.stdout.split('\n\n')[0]}${status.stderr}`);
  assert.ok(status.code !== 0 || status.stdout.startsWith('AT RISK'), status.stdout);
  assert.equal(doctor.code, 1, doctor.stdout);
  if (manager?.status.nodes.every(({ alive, disconnected }) => alive || disconnected))
    assert.doesNotMatch(status.stdout + doctor.stdout, /is down/);
}

async function assertNoFalseAlarmUnderLoad(): Promise<void> {
  const endMs = Date.now() + LOAD_MS;
  const writers = NODE_IDS.map(async (nodeId) => {
    const client = await RespClient.connect({ host: network.hostOf(nodeId), port: PORTS.resp }, WAIT_MS_MAX);
    for (let round = 0; Date.now() < endMs; round++)
      await Promise.all(
        Array.from({ length: 200 }, (_, at) => client.call('SET', `${round % 50}:${at}`, 'v'.repeat(1000))),
      );
    client.close();
  });
  for (; Date.now() < endMs; await sleep(1000)) {
    const { nodes, manager } = await readSignals();
    assert.deepEqual(manager?.status.risks, []);
    assert.ok([...nodes.values()].every(({ isReady }) => isReady));
    await assertAlerts([]);
  }
  await Promise.all(writers);
}

await startNode(1, 'init');
const [joinToken] = /\bt1_[\w-]+/.exec((await group.talus(1, 'ticket')).stdout)!;
for (const nodeId of [2, 3])
  await startNode(nodeId, 'join', `${network.hostOf(1)}:${PORTS.manager}`, joinToken);
if (prometheus !== undefined) startPrometheus(prometheus);
let healthy = await waitForMatchingSignals([]);
await assertNoFalseAlarmUnderLoad();

for (const [number, fault] of NETWORK_FAULTS.entries()) {
  // Every second fault starts at the node of the PM leader.
  const one = ((healthy.manager!.nodeId - 1 + (number % 2)) % 3) + 1;
  const blocks = fault.blocks(one, (one % 3) + 1);
  console.log(`--- ${fault.name}, starting at db${one}`);
  for (const { port, from, to } of blocks)
    drop(to, `ip saddr ${network.hostOf(from)}${port === 'packets' ? '' : ` tcp dport ${PORTS[port]}`}`);
  await assertCommandsReportRisks(one, await waitForMatchingSignals(blocks));
  network.heal();
  healthy = await waitForMatchingSignals([]);
}

// Only a client can tell whether it reaches a client port, so that is the job of `talus doctor`. Replication
// is not affected.
for (const port of [PORTS.resp, PORTS.cluster]) {
  console.log(`--- port ${port} of db3 is blocked`);
  drop(3, `tcp dport ${port}`);
  const { code, stdout } = await group.talus(1, 'doctor');
  assert.equal(code, 1);
  assert.match(stdout, new RegExp(`FAIL +db3 \\(3\\): 10.0.0.3:${port} is unreachable`));
  await waitForMatchingSignals([]);
  network.heal();
}
drop(3, `tcp dport ${PORTS.http}`);
await eventually(() => assertAlerts(['TalusTargetDown']));
network.heal();
await waitForMatchingSignals([]);
assert.equal((await group.talus(1, 'doctor')).code, 0);
process.exit(0);
