/**
 * `npm run bench -- dashboard`: the size of the dashboard's files, and the CPU usage of PM and the nodes with
 * and without open dashboards.
 *
 * The benchmark sends the same requests as the page does. Real browsers would compete for the measured cores.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { totalCpuMs, waitUntilIdle } from '../probes/cpu.js';
import { Report, type Verdict } from '../report.js';

/** The dashboard's start page and its most expensive page. */
const VIEWS = ['overview', 'slots?table=default'];
const EVERY_MS = 2000;
const COMMANDS_PER_SECOND = 100;
const IDLE_TIMEOUT_MS = 60_000;

export async function runDashboard(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      dashboards: { type: 'string', default: '10' },
      slots: { type: 'string', default: '16' },
      window: { type: 'string', default: '20' },
    },
  });
  const report = new Report('dashboard');
  for (const name of ['index.html', 'board.js', 'board.css']) {
    const bytes = readFileSync(join(packageRoot(), 'dist', 'board', name));
    report.line(`${name.padEnd(10)} ${kib(bytes.length)}, gzipped ${kib(gzipSync(bytes).length)}`);
  }
  const cluster = await TalusCluster.start({ args: ['--slots', values.slots] });
  try {
    await compare(cluster, report, Number(values.dashboards), Number(values.window) * 1000);
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

async function compare(
  cluster: TalusCluster,
  report: Report,
  dashboards: number,
  windowMs: number,
): Promise<void> {
  const { 'pm-1': pm, ...nodes } = cluster.pids();
  await waitUntilIdle([pm!, ...Object.values(nodes)], EVERY_MS, IDLE_TIMEOUT_MS);
  const client = await cluster.connect();
  const load = setInterval(() => void client.call('INCR', 'visits'), 1000 / COMMANDS_PER_SECOND);
  const measure = async (what: string): Promise<void> => {
    const percent = async (): Promise<readonly [pm: number, node: number]> => {
      const before = [totalCpuMs([pm!]), totalCpuMs(Object.values(nodes))] as const;
      await sleep(windowMs);
      const share = (ms: number): number => (ms * 100) / windowMs;
      return [
        share(totalCpuMs([pm!]) - before[0]),
        share(totalCpuMs(Object.values(nodes)) - before[1]) / cluster.nodes,
      ];
    };
    const [pmPercent, nodePercent] = await percent();
    report.line(
      `${what.padEnd(18)} PM ${pmPercent.toFixed(1)} % of a core, each node ${nodePercent.toFixed(1)} %`,
    );
  };
  await measure('no dashboards');
  const closed = new AbortController();
  const open = Array.from({ length: dashboards }, (_, at) => poll(cluster, at, closed.signal));
  await measure(`${dashboards} dashboards`);
  closed.abort();
  await Promise.allSettled(open);
  clearInterval(load);
  client.close();
}

/** Polls like one open dashboard. Start times are staggered. */
async function poll(cluster: TalusCluster, at: number, signal: AbortSignal): Promise<void> {
  let since = 0;
  await sleep((EVERY_MS * at) / 10, undefined, { signal });
  for (;;) {
    for (const view of VIEWS) {
      const path = view === 'overview' ? `${view}?since=${since}` : view;
      const response = await fetch(`http://127.0.0.1:${cluster.pmPort + 1}/board/api/${path}`, { signal });
      const reply = (await response.json()) as {
        readonly chart?: { first: number; p50: readonly number[] };
      };
      if (reply.chart !== undefined) since = reply.chart.first + reply.chart.p50.length;
    }
    await sleep(EVERY_MS, undefined, { signal });
  }
}

function kib(bytes: number): string {
  return `${(bytes / 1024).toFixed(1)} KiB`;
}
