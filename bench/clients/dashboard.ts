/**
 * `npm run bench -- board`: what the board costs: the size of its page, and the processor time of PM and nodes with boards open beside none.
 *
 * Each open board asks for what its page asks for, as often; browsers are left out, since they would take the cores that are measured.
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

/** As in board/: the first page, and the one that asks for most. */
const VIEWS = ['overview', 'slots?table=default'];
const EVERY_MS = 2000;
const COMMANDS_PER_SECOND = 100;
const IDLE_TIMEOUT_MS = 60_000;

export async function runDashboard(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      boards: { type: 'string', default: '10' },
      slots: { type: 'string', default: '16' },
      window: { type: 'string', default: '20' },
    },
  });
  const report = new Report('board');
  for (const name of ['index.html', 'board.js', 'board.css']) {
    const bytes = readFileSync(join(packageRoot(), 'dist', 'board', name));
    report.line(`${name.padEnd(10)} ${kib(bytes.length)}, packed ${kib(gzipSync(bytes).length)}`);
  }
  const cluster = await TalusCluster.start({ args: ['--slots', values.slots] });
  try {
    await compare(cluster, report, Number(values.boards), Number(values.window) * 1000);
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

async function compare(
  cluster: TalusCluster,
  report: Report,
  boards: number,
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
    const [ofPm, ofNode] = await percent();
    report.line(`${what.padEnd(18)} PM ${ofPm.toFixed(1)} % of a core, a node ${ofNode.toFixed(1)} %`);
  };
  await measure('no board open');
  const closed = new AbortController();
  const open = Array.from({ length: boards }, (_, at) => look(cluster, at, closed.signal));
  await measure(`${boards} boards open`);
  closed.abort();
  await Promise.allSettled(open);
  clearInterval(load);
  client.close();
}

/** One board, which was opened at some moment of its own. */
async function look(cluster: TalusCluster, at: number, signal: AbortSignal): Promise<void> {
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
