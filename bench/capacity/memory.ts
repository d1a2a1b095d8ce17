/**
 * Checks that nodes with little memory stay within it under every kind of large request at once.
 *
 * All clients connect to node 1, which leads a third of the slots and forwards the other requests. Meanwhile, the only
 * replica of another table moves between nodes 1 and 2, so each sends and receives snapshots.
 */
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { memoryLimits } from '../../src/runtime/memory-limit.js';
import { settledLeaders } from '../../testkit/leaders.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { retry } from '../../testkit/wait.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { Report, type Verdict } from '../report.js';
import { CLIENT_KINDS, loadData, runConnection, text } from './memory-clients.js';

const MIB = 2 ** 20;
const SLOTS = 3;

export async function runMemory(args: readonly string[]): Promise<Verdict> {
  const options = {
    seconds: { type: 'string', default: '600' },
    memory: { type: 'string', default: '512MiB' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const memoryBytes = new OptionValues(values).bytes('memory');
  const report = new Report('memory');
  const environment = { TALUS_MEMORY_PERCENT: `${(100 * memoryBytes) / memoryLimits().totalBytes}` };
  const cluster = await TalusCluster.start({ args: ['--slots', `${SLOTS}`], environment });
  try {
    await prepare(cluster);
    report.line(`loaded the data in ${process.uptime().toFixed(0)} s`);
    const pids = cluster.pids();
    const electionsBefore = await countElections(cluster);
    const signal = AbortSignal.timeout(1000 * Number(values.seconds));
    setMaxListeners(0, signal);
    await Promise.all([runClients(cluster, signal, report), moveReplica(cluster, signal)]);
    for (const node of cluster.numbers) {
      const status = readFileSync(`/proc/${pids[`node-${node}`]}/status`, 'utf8');
      const peakMib = Number(/^VmHWM:\s+(\d+)/m.exec(status)![1]) / 1024;
      report.below(`peak resident memory of node ${node}`, peakMib, memoryBytes / MIB, 'MiB');
      report.line(`node ${node}, peak MiB by account: ${await accountPeaks(cluster, node)}`);
    }
    const transfers = await Promise.all(
      ['sent', 'received'].map((way) => cluster.metric(1, `talus_snapshots_${way}_total`)),
    );
    report.atLeast('node 1 sent or received', transfers[0]! + transfers[1]!, 1, 'snapshots');
    const elections = (await countElections(cluster)) - electionsBefore;
    report.check(`${elections} elections`, elections === 0);
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

async function prepare(cluster: TalusCluster): Promise<void> {
  await cluster.talusOutput('table', 'create', 'moved', '--replicas', '1');
  await settledLeaders(cluster.addresses[0]!, SLOTS);
  const client = await cluster.connect(1, 60_000);
  await loadData(client);
  await retry(() => client.query('SELECT', 'moved'));
  for (let n = 0; n < 20; n++) await retry(() => client.query('SET', `key:${n}`, text(2_000_000)));
  client.close();
}

async function runClients(cluster: TalusCluster, signal: AbortSignal, report: Report): Promise<void> {
  const runs = Object.entries(CLIENT_KINDS).map(async ([name, kind]) => {
    const outcomes = new Map<string, number>();
    const count = (outcome: string): void => void outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
    const runClient = async (): Promise<void> => {
      while (!signal.aborted) await runConnection(cluster.port, kind, signal, count);
    };
    await Promise.all(Array.from({ length: kind.clients }, runClient));
    if (kind.isStuck) return;
    for (const [outcome, times] of outcomes)
      report.line(`${name.padEnd(26)}${`${times}`.padStart(7)}  ${outcome}`);
    report.check(
      `${name}: served, and never disconnected`,
      outcomes.has('ok') && !outcomes.has('disconnected'),
    );
  });
  await Promise.all(runs);
}

async function countElections(cluster: TalusCluster): Promise<number> {
  return (await cluster.metrics('talus_elections_total')).reduce((sum, count) => sum + count);
}

/** A move from a node that does not have the replica is rejected, and has no effect. */
async function moveReplica(cluster: TalusCluster, signal: AbortSignal): Promise<void> {
  const moves = [
    ['node-3', 'node-1'],
    ['node-1', 'node-2'],
    ['node-2', 'node-1'],
  ];
  for (let count = 0; !signal.aborted; count++)
    await cluster.talus('slot', 'move', 'moved', '0', ...moves[count % moves.length]!, '--timeout', '60');
}

async function accountPeaks(cluster: TalusCluster, node: number): Promise<string> {
  const client = await cluster.connect(node, 60_000);
  const info = String(await client.query('INFO', 'memory').finally(() => client.close()));
  const accounts = info.matchAll(/^mem_account_(\w+):.*peak=(\d+)/gm);
  return Array.from(accounts, ([, name, peak]) => `${name} ${Math.round(Number(peak) / MIB)}`).join(', ');
}
