/**
 * The tables of docs/reference/performance.md, from the newest runs in `bench/out/`.
 *
 *   node dist/bench/performance-page.js [file.json ...]      prints them
 *   node dist/bench/performance-page.js --write [file.json ...]
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { parseArgs } from './arguments.js';
import type { Comparison, PeerStats } from './comparison.js';
import { loadName } from './comparison-text.js';
import { newestRun, type Run, readRun } from './out.js';

const PAGE = join(packageRoot(), 'docs/reference/performance.md');
const BEGIN = '<!-- figures of peers: begin -->';
const END = '<!-- figures of peers: end -->';

const { values, positionals } = parseArgs({
  options: { write: { type: 'boolean', default: false } },
  allowPositionals: true,
});
const runs = positionals.length > 0 ? positionals.map(readRun) : newest();
if (runs.length === 0) {
  console.error('no run in bench/out/: npm run bench first');
  process.exit(1);
}
const text = runs.map(tablesOf).join('\n\n');
if (values.write) writeInto(text);
else console.log(text);

function newest(): readonly Run[] {
  return ['peers', 'lines'].flatMap((what) => newestRun(what) ?? []);
}

function tablesOf(run: Run): string {
  const { versions, options } = run;
  const { rounds, seconds } = options as { readonly rounds: number; readonly seconds: number };
  const software = `Talus ${versions.talus}, Redis ${versions.redis}, etcd ${versions.etcd}`;
  const head = `${run.what === 'lines' ? 'The goals' : 'Beside peers'}, ${run.at.slice(0, 10)}: ${run.machine}; ${software}; ${rounds} rounds of ${seconds} s, medians.`;
  const skipped = run.skipped.map((reason) => `Skipped: ${reason}.`);
  return [
    head,
    ...skipped,
    '',
    '| load | ours a second | beside | ours to it | p50 ms, ours and theirs | p99 ms |',
    '|---|---|---|---|---|---|',
    ...run.comparisons.flatMap(rowsOf),
  ].join('\n');
}

function rowsOf({ generator, load, peers: [ours, ...others] }: Comparison): readonly string[] {
  const name = loadName(load) + (generator === 'own' ? '' : ', by redis-benchmark');
  const both = (figure: (peer: PeerStats) => number, peer: PeerStats | undefined): string =>
    [ours!, ...(peer ? [peer] : [])].map((one) => figure(one).toFixed(1)).join(', ');
  // A load of our own program alone has nothing beside it.
  return (others.length > 0 ? others : [undefined]).map((peer) => {
    const cells = [
      name,
      `${Math.round(ours!.perSecond)}${ours!.name === 'talus' ? '' : ` (${ours!.name})`}`,
      peer === undefined ? '' : `${peer.name} ${Math.round(peer.perSecond)}`,
      peer === undefined ? '' : `**${(ours!.perSecond / peer.perSecond).toFixed(2)}x**`,
      both(({ p50Ms }) => p50Ms, peer),
      both(({ p99Ms }) => p99Ms, peer),
    ];
    return `| ${cells.join(' | ')} |`;
  });
}

function writeInto(tables: string): void {
  const page = readFileSync(PAGE, 'utf8');
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)];
  if (begin < 0 || end < begin) throw new Error(`${PAGE}: the marks of the figures are not there`);
  writeFileSync(PAGE, `${page.slice(0, begin + BEGIN.length)}\n${tables}\n${page.slice(end)}`);
}
