/**
 * The `cold` benchmark: the CPU time of each command on large keys with an empty buffer pool. The limit is three
 * times its time with a full pool, plus the time to read the pages that it uses once.
 *
 * Commands are applied as log entries in this process, on a real storage engine. The times include all threads.
 */

import { setImmediate } from 'node:timers/promises';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import type { PageId } from '../../src/slot/state/pool/page-pool.js';
import { COLD_KINDS, expand } from '../../test/complexity/cold-cases.js';
import { ColdStore, entryOf, PageTrace, recordLoads } from '../../test/complexity/cold-store.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { quantile, Report, type Verdict } from '../report.js';

const SETTINGS = nodeConfigSchema.parse({});
/** A command with a list of elements, or a loop in a script, uses one in this many. */
const ELEMENTS_PER_REPETITION = 50;
/** A few commands refuse keys of this size. The time until they do so is measured. */
const TOO_LARGE = /memory for LCS|cannot be read in field order|the value is larger than/;
const BATCH_ROWS = 256;
/** Short cases are repeated for about this long. */
const CASE_MS = 100;
const ROUNDS_MAX = 31;
/** The first rounds include the time of the optimizing compiler, so a case above its limit gets at least this many. */
const ROUNDS_TO_FAIL = 9;

type Sample = Readonly<Record<'coldMs' | 'warmMs' | 'readMs' | 'pages' | 'faults', number>>;
const limitOf = ({ warmMs, readMs }: Sample): number => 3 * warmMs + readMs;

export async function runColdCommands(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: { elements: { type: 'string', default: '500000' }, only: { type: 'string', default: '.' } },
  });
  const n = new OptionValues(values).count('elements');
  const report = new Report('cold');
  const row = (cells: readonly (string | number)[], name: string): void =>
    report.line(`${cells.map((cell) => String(cell).padStart(9)).join('')}  ${name.slice(0, 90)}`);
  row(['cold ms', 'limit ms', 'warm ms', 'read ms', 'pages', 'faults', ''], `${n} elements`);
  for (const { kind, fill, calls } of COLD_KINDS) {
    const lines = calls.filter((line) => new RegExp(values.only).test(`${kind}: ${line}`));
    if (lines.length === 0) continue;
    const store = await ColdStore.create(expand(fill, n));
    let passed = 0;
    try {
      for (const line of lines) {
        const sample = await measure(
          store,
          line,
          entryOf(expand(line, n, Math.ceil(n / ELEMENTS_PER_REPETITION))),
        ).catch((error) => report.line(`${kind}: ${error}`));
        if (sample === undefined) continue;
        const { coldMs, warmMs, readMs, pages, faults } = sample;
        const isWithin = coldMs <= limitOf(sample);
        if (isWithin) passed++;
        const times = [coldMs, limitOf(sample), warmMs, readMs].map((ms) => ms.toFixed(2));
        row([...times, pages, faults, isWithin ? 'ok' : 'OVER'], `${kind}: ${line}`);
      }
    } finally {
      await store.close();
    }
    report.check(`${kind}: ${passed} of ${lines.length} cases are within the limit`, passed === lines.length);
  }
  return report.finish();
}

/** Returns the medians of an odd number of rounds. */
async function measure(store: ColdStore, line: string, entry: Buffer): Promise<Sample> {
  const samples: Sample[] = [];
  const median = (field: keyof Sample): number =>
    quantile(
      samples.map((sample) => sample[field]),
      0.5,
    );
  const reads = await traceReads(store, line, entry);
  for (;;) {
    const rounds = samples.push(await runRound(store, entry, reads));
    const result = {
      ...samples.at(-1)!,
      coldMs: median('coldMs'),
      warmMs: median('warmMs'),
      readMs: median('readMs'),
    };
    const isLongEnough = rounds >= ROUNDS_MAX || rounds * result.coldMs >= CASE_MS;
    if (rounds % 2 === 1 && isLongEnough && (result.coldMs <= limitOf(result) || rounds >= ROUNDS_TO_FAIL))
      return result;
  }
}

interface Reads {
  readonly keys: readonly Buffer[];
  readonly pages: readonly PageId[];
  readonly used: readonly PageId[];
}

/** Finds out what the command reads. This run is not timed, because tracing costs as much as a warm command. */
async function traceReads(store: ColdStore, line: string, entry: Buffer): Promise<Reads> {
  const trace = new PageTrace();
  const slot = await store.open(SETTINGS);
  const loaded = recordLoads(slot.state);
  const failure = (await trace.during(() => slot.apply(entry))).find(({ kind }) => kind === 'error');
  if (failure !== undefined && !line.startsWith('!') && !TOO_LARGE.test(JSON.stringify(failure)))
    throw new Error(`${line}: ${JSON.stringify(failure)}`);
  return { ...loaded, used: loaded.pages.filter((page) => trace.has(page)) };
}

async function runRound(store: ColdStore, entry: Buffer, { keys, pages, used }: Reads): Promise<Sample> {
  let slot = await store.open(SETTINGS);
  const coldMs = await cpuMsOf(() => slot.apply(entry));
  const { faults } = slot.shared.stats;
  slot = await store.open(SETTINGS);
  const readMs = await cpuMsOf(async () => {
    for (let at = 0; at < keys.length; at += BATCH_ROWS)
      await slot.state.load(keys.slice(at, at + BATCH_ROWS));
    for (let at = 0; at < used.length; at += BATCH_ROWS)
      await slot.state.loadPages(used.slice(at, at + BATCH_ROWS));
  });
  // Pages that were only prefetched do not count toward the limit.
  await slot.state.loadPages(pages);
  return { coldMs, readMs, warmMs: await cpuMsOf(() => slot.apply(entry)), pages: used.length, faults };
}

async function cpuMsOf(run: () => Promise<unknown>): Promise<number> {
  await setImmediate();
  const before = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}
