/**
 * `npm run bench -- failover` and `drops`: how long writes are unavailable when a leader fails.
 *
 * `failover` kills the node that leads the most slots with SIGKILL. `drops` silently drops all packets between
 * that node and its peers instead, which needs network namespaces. The node recovers before the next fault.
 */
import { spawnSync } from 'node:child_process';
import { FAST_RETRY } from '../../testkit/gap-writer.js';
import { NamespaceCluster } from '../../testkit/namespace-cluster.js';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { signal } from '../../testkit/processes.js';
import { HOME_NODES, TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { EXIT, quantile, Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { measureWriteGaps, SLOTS } from './write-gaps.js';

const KILL_P50_MS_MAX = 500;
const KILL_MS_MAX = 1500;
const DROP_MS_MAX = 4000;

export async function runFailover(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      kills: { type: 'string', default: '20' },
      writers: { type: 'string', default: `${FAST_RETRY.writers}` },
      'pause-ms': { type: 'string', default: `${FAST_RETRY.pauseMs}` },
    },
  });
  const report = new Report('failover');
  const cluster = await TalusCluster.start({ args: ['--slots', `${SLOTS}`], environment: HOME_NODES });
  const gaps = await measureWriteGaps(report, cluster, {
    name: 'kill',
    count: Number(values.kills),
    writers: { ...FAST_RETRY, writers: Number(values.writers), pauseMs: Number(values['pause-ms']) },
    inject: (node) => void signal(cluster.pidOf(`node-${node}`), 'SIGKILL'),
    heal: (node) => cluster.startAgain(`node-${node}`),
    hasRecovered: (node) => cluster.isReady(node),
  }).finally(() => cluster.stop());
  const addRow = startTable(report, {
    name: 'failover',
    notes: [
      `Three nodes, ${SLOTS} slots. The node with the most leaders is killed while clients write through the others.`,
      'The gap of a kill is the longest time between two acknowledged writes to any of its slots.',
    ],
    columns: ['Kills', 'Median gap ms', 'Longest gap ms'],
  });
  addRow([gaps.length, quantile(gaps, 0.5).toFixed(0), quantile(gaps, 1).toFixed(0)]);
  report.below('write gap after a kill, p50', quantile(gaps, 0.5), KILL_P50_MS_MAX, 'ms');
  report.below('write gap after a kill, max', quantile(gaps, 1), KILL_MS_MAX, 'ms');
  return report.finish();
}

export async function runDrops(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: { drops: { type: 'string', default: '10' }, inside: { type: 'boolean', default: false } },
  });
  const reason = values.inside ? undefined : reasonNoNamespaces();
  if (!values.inside && reason === undefined) {
    // Run again in a new network namespace, so that the network devices disappear when the process exits.
    const command = ['--net', process.execPath, process.argv[1]!, 'drops', '--inside', ...args];
    const { status } = spawnSync('unshare', command, { stdio: 'inherit' });
    return (Object.keys(EXIT) as Verdict[]).find((verdict) => EXIT[verdict] === status) ?? 'fail';
  }
  const report = new Report('drops');
  if (reason !== undefined) {
    report.skipped(`write gap after dropping packets: network namespaces are not available (${reason})`);
    return report.finish();
  }
  const cluster = await NamespaceCluster.start(SLOTS);
  // Named namespaces are global to the machine and would outlive this process.
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    process.once(name, () => void cluster.stop().finally(() => process.exit(EXIT.fail)));
  const gaps = await measureWriteGaps(report, cluster, {
    name: 'drop',
    count: Number(values.drops),
    writers: FAST_RETRY,
    inject: (node) => cluster.network.partition(node),
    heal: () => cluster.network.heal(),
    hasRecovered: (node) => cluster.knowsLeaders(node),
  }).finally(() => cluster.stop());
  report.below('write gap after dropping packets, max', quantile(gaps, 1), DROP_MS_MAX, 'ms');
  return report.finish();
}
