/**
 * `npm run bench -- rebalance`: loads a three-node cluster until its table splits, adds a fourth node, and
 * rebalances the cluster under load. Clients must see no errors, and no slot may lose its leader.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse, stringify } from 'yaml';
import type { AdminNode, AdminSlot } from '../../src/rpc/admin/admin-wire.js';
import { TALUS, withAdmin } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { freePorts } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';
import { PORT_OFFSETS } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { formatMb } from '../probes/disk-usage.js';
import { formatMib } from '../probes/memory-monitor.js';
import { Report, type Verdict } from '../report.js';
import { type Row, startTable } from '../results.js';
import { scrapePort } from '../servers/cluster-queries.js';
import { Clients, Failures, RANDOM_CONNECTIONS, type Throughput } from './clients.js';
import { Dataset, KILOBYTE_STRINGS, LOAD_COMMANDS } from './dataset.js';
import { sampleKeys, uniformKeys } from './distributions.js';
import { exitOnSignals, TalusServer } from './servers.js';

const NEW_NODE = 4;
const NEW_NODE_NAME = `node-${NEW_NODE}`;
const POLL_MS = 500;
const JOIN_TIMEOUT_MS = 120_000;
/** Lets `talus rebalance` report its own timeout before it is killed. */
const COMMAND_GRACE_MS = 60_000;

const OPTIONS = {
  size: { type: 'string', default: '12GB' },
  'value-bytes': { type: 'string', default: `${KILOBYTE_STRINGS.valueBytes}` },
  'split-bytes': { type: 'string' },
  'pool-bytes': { type: 'string', default: '256MiB' },
  'load-with': { type: 'string', default: 'mset' },
  connections: { type: 'string', default: `${RANDOM_CONNECTIONS}` },
  seconds: { type: 'string', default: '30' },
  'split-timeout-seconds': { type: 'string', default: '300' },
  'timeout-seconds': { type: 'string', default: '7200' },
  'sample-keys': { type: 'string', default: '10000' },
} as const;

function parsePlan(args: readonly string[]) {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const options = new OptionValues(values);
  // `split-bytes` applies to the size on disk, so compressible values would stay below it.
  const dataset = new Dataset(
    { valueBytes: options.bytes('value-bytes'), isIncompressible: true },
    options.choice('load-with', LOAD_COMMANDS),
  );
  const keys = dataset.countKeys(options.bytes('size'));
  return {
    dataset,
    keys,
    splitBytes: options.optionalBytes('split-bytes'),
    poolBytes: options.bytes('pool-bytes'),
    connections: Math.min(keys, options.count('connections')),
    /** The duration of the load before and after the rebalance. */
    seconds: options.number('seconds', 0.1),
    splitTimeoutMs: options.number('split-timeout-seconds') * 1000,
    timeoutSeconds: options.count('timeout-seconds'),
    sampledKeys: options.count('sample-keys'),
  };
}

interface Context {
  readonly report: Report;
  readonly plan: Readonly<ReturnType<typeof parsePlan>>;
  readonly server: TalusServer;
  readonly clients: Clients;
  /** The last version of each key that was written after the load. */
  readonly versions: Map<number, number>;
  addPhase(name: string, throughput: Throughput): Promise<void>;
}

export async function runRebalance(args: readonly string[]): Promise<Verdict> {
  const plan = parsePlan(args);
  const report = new Report('rebalance');
  exitOnSignals();
  const server = await TalusServer.start(plan, { nodes: 3 });
  try {
    const clients = new Clients(server.cluster.addresses, plan.dataset, new Failures());
    const addRow = startPhaseTable(report, plan);
    const addPhase: Context['addPhase'] = async (name, { operations, perSecond, p99Ms, maxMs }) => {
      const rates = [operations / perSecond, perSecond, p99Ms, maxMs].map((value) => value.toFixed(0));
      const replicas = (await listNodes(server)).map(({ slots }) => slots).join(' / ');
      addRow([name, ...rates, await countSlots(server), replicas, await countElections(server)]);
    };
    const context: Context = { report, plan, server, clients, versions: new Map(), addPhase };
    const initialSlots = await countSlots(server);
    await addPhase('Bulk load', await clients.load({ from: 0, to: plan.keys }));
    await waitUntil(async () => (await countSlots(server)) > initialSlots, plan.splitTimeoutMs, POLL_MS);
    await rebalanceUnderLoad(context);
    clients.failures.check(report, 'clients');
    await checkCluster(context, initialSlots);
  } finally {
    await server.stop();
  }
  return report.finish();
}

function startPhaseTable(report: Report, plan: Context['plan']): (row: Row) => void {
  const { keys, dataset, poolBytes, splitBytes, connections } = plan;
  const split = splitBytes === undefined ? 'at its default' : formatMib(splitBytes);
  return startTable(report, {
    name: 'rebalance',
    notes: [
      `${formatMb(keys * dataset.recordBytes)} MB of data, \`pool-bytes\` ${formatMib(poolBytes)}, \`split-bytes\` ${split}.`,
      `After the load, ${connections} connections send equal numbers of GETs and SETs.`,
    ],
    columns: [
      'Phase',
      'Seconds',
      'Keys/s',
      'p99 ms',
      'Max ms',
      'Slots',
      'Replicas per node',
      'Elections so far',
    ],
  });
}

async function rebalanceUnderLoad(context: Context): Promise<void> {
  const { plan, server, clients, versions, addPhase } = context;
  const { connections, keys, seconds } = plan;
  // Each key belongs to one connection, so the order of its writes is known.
  const chooseRow = uniformKeys(Math.floor(keys / connections));
  const chooseKey = (connection: number): number => chooseRow() * connections + connection;
  const nextVersion = (key: number): number => {
    const version = (versions.get(key) ?? 0) + 1;
    versions.set(key, version);
    return version;
  };
  await clients.runRandom({ connections, writeShare: 0.5, chooseKey, nextVersion }, async (take) => {
    await sleep(seconds * 1000);
    await addPhase('Before', take());
    await addNode(server);
    await rebalance(context);
    await addPhase('Rebalancing', take());
    await sleep(seconds * 1000);
    await addPhase('After', take());
  });
}

/** Starts the new node with the same settings as the first one, and waits until it has joined. */
async function addNode(server: TalusServer): Promise<void> {
  const directory = server.cluster.nodeDirectory(NEW_NODE);
  const settings = {
    ...parse(readFileSync(server.configFile(1), 'utf8')),
    ...{ name: NEW_NODE_NAME, 'data-dir': directory, port: await freePorts(Object.values(PORT_OFFSETS)) },
  };
  mkdirSync(directory, { mode: 0o700 });
  writeFileSync(server.configFile(NEW_NODE), stringify(settings), { mode: 0o600 });
  const hasJoined = async (): Promise<boolean> =>
    (await listNodes(server)).some(({ name, alive }) => name === NEW_NODE_NAME && alive);
  await Promise.race([
    server.startNode(NEW_NODE),
    eventually(`${NEW_NODE_NAME} joins`, hasJoined, JOIN_TIMEOUT_MS, POLL_MS),
  ]);
}

async function rebalance({ report, plan, server }: Context): Promise<void> {
  const args = [
    'rebalance',
    '--wait',
    '--timeout',
    `${plan.timeoutSeconds}`,
    '--pm',
    server.cluster.pmAddress,
  ];
  const timeoutMs = plan.timeoutSeconds * 1000 + COMMAND_GRACE_MS;
  const { code, stdout, stderr } = await run(process.execPath, [TALUS, ...args], { timeoutMs });
  report.detail(stdout + stderr);
  report.check(`talus rebalance: ${(code === 0 ? stdout : stderr).trim().split('\n').at(-1)}`, code === 0);
}

async function checkCluster(
  { report, plan, server, versions }: Context,
  initialSlots: number,
): Promise<void> {
  const elections = await countElections(server);
  report.check(`elections: ${elections}`, elections === 0);
  const slots = await countSlots(server);
  report.check(`slots: ${initialSlots} before the load, ${slots} at the end`, slots > initialSlots);
  const nodes = await listNodes(server);
  const { nodeId } = nodes.find(({ name }) => name === NEW_NODE_NAME)!;
  const voting = (await listSlots(server)).filter(({ voterNodeIds }) => voterNodeIds.includes(nodeId));
  report.check(`voting replicas on ${NEW_NODE_NAME}: ${voting.length}`, voting.length > 0);
  // Half of the sample consists of keys that were overwritten after the load.
  const half = Math.ceil(plan.sampledKeys / 2);
  const overwritten = [...versions.keys()];
  const sample = sampleKeys(overwritten.length, half)
    .map((at) => overwritten[at]!)
    .concat(sampleKeys(plan.keys, half));
  const readers = new Clients(
    nodes.map(({ respPort }) => ({ ...server.address, port: respPort })),
    plan.dataset,
    new Failures(),
  );
  await readers.verify(sample, (key) => versions.get(key) ?? 0);
  readers.failures.check(report, `sample of ${sample.length} keys`);
}

function listNodes({ cluster }: TalusServer): Promise<readonly AdminNode[]> {
  return withAdmin(cluster.pmAddress, (admin) => admin.listNodes());
}

/** Uses the admin API, because starting `talus status` would take CPU time from the nodes. */
async function listSlots({ cluster }: TalusServer): Promise<readonly AdminSlot[]> {
  const { tables } = await withAdmin(cluster.pmAddress, (admin) => admin.getCluster());
  return tables.find(({ name }) => name === 'default')!.slotList;
}

async function countSlots(server: TalusServer): Promise<number> {
  return (await listSlots(server)).length;
}

/** The metric excludes the first election of a new slot and planned leadership transfers. */
async function countElections(server: TalusServer): Promise<number> {
  let elections = 0;
  for (const { httpPort } of await listNodes(server))
    elections += (await scrapePort(httpPort))('talus_elections_total');
  return elections;
}
