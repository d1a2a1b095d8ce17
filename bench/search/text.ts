/** `npm run bench -- search`: loading and querying real text, compared with SQLite, and a burst of queries. */

import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { sumOf } from '../../src/util/lists.js';
import { removeDirectory } from '../../testkit/directories.js';
import { cpuMs } from '../../testkit/programs.js';
import { RespClient } from '../../testkit/resp-client.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { EVENTS } from '../capacity/capacity-round.js';
import { REPLY_TIMEOUT_MS } from '../capacity/clients.js';
import { exitOnSignals, TalusServer } from '../capacity/servers.js';
import { formatMb } from '../probes/disk-usage.js';
import { formatMib } from '../probes/memory-monitor.js';
import { quantile, Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { type CorpusDocument, GROUPS, readCorpus } from './corpus.js';
import { sendWrites, waitForMerges } from './load.js';
import { Sqlite } from './sqlite.js';

const ROUNDS = 3;
const ROUND_MS = 500;
const LOAD_PARTS = 4;
const BURST = 200;
const CREATE = 'FT.CREATE i PREFIX 1 d: SCHEMA body TEXT kind TAG grp TAG SORTABLE time NUMERIC SORTABLE';

interface Case {
  readonly name: string;
  readonly command: readonly string[];
  readonly sql?: string;
  /** The limits on the CPU time, relative to SQLite and to a tenth of the documents. */
  readonly ratioMax?: number;
  readonly growthMax?: number;
}

function casesFor(documents: number): readonly Case[] {
  const words = (name: string, query: string): Case => ({
    name: `${name} \`${query}\``,
    command: ['FT.SEARCH', 'i', query],
    sql: `SELECT body FROM words('${query}') ORDER BY rank LIMIT 10`,
    ratioMax: 2,
  });
  const sorted = (offset: number): Pick<Case, 'command' | 'sql'> => ({
    command: `FT.SEARCH i * SORTBY time DESC LIMIT ${offset} 10`.split(' '),
    sql: `SELECT * FROM docs ORDER BY time DESC LIMIT 10 OFFSET ${offset}`,
  });
  return [
    { name: 'First sorted page', ...sorted(0), growthMax: 2 },
    { name: 'Sorted page in the middle', ...sorted(documents >> 1), ratioMax: 10 },
    words('Word', 'webster'),
    words('Word', 'water'),
    words('Phrase', '"one who"'),
    words('Prefix', 'con*'),
    {
      name: 'Count of a tag in half of the documents',
      command: 'FT.SEARCH i @kind:{k0} LIMIT 0 0'.split(' '),
      sql: "SELECT count(*) FROM docs WHERE kind = 'k0'",
      ratioMax: 10,
    },
    {
      name: `\`GROUPBY\`, ${GROUPS} groups`,
      command: 'FT.AGGREGATE i * GROUPBY 1 @grp REDUCE COUNT 0'.split(' '),
      sql: 'SELECT grp, count(*) FROM docs GROUP BY grp',
      ratioMax: 10,
    },
    { name: 'Fuzzy word `%volcamo%`', command: ['FT.SEARCH', 'i', '%volcamo%'], growthMax: 5 },
    { name: '`FT.TAGVALS`', command: ['FT.TAGVALS', 'i', 'grp'], growthMax: 2 },
  ];
}

export async function runSearch(args: readonly string[]): Promise<Verdict> {
  const defaults = {
    documents: { type: 'string', default: '1000000' },
    'pool-bytes': { type: 'string', default: '256MiB' },
    after: { type: 'string', default: '' },
  } as const;
  const options = new OptionValues(parseArgs({ args: [...args], options: defaults }).values);
  const [count, poolBytes, events] = [
    options.count('documents'),
    options.bytes('pool-bytes'),
    options.list('after', EVENTS),
  ];
  const report = new Report('search');
  const { documents, sources } = readCorpus(count);
  const sqlite = new Sqlite(poolBytes);
  exitOnSignals();
  const [small, large] = [
    await TalusServer.startSingle({ poolBytes }),
    await TalusServer.startSingle({ poolBytes }),
  ];
  try {
    const sqliteMs = [await sqlite.load(documents)];
    const loadSqliteAgain = async (): Promise<void> => {
      const other = new Sqlite(poolBytes);
      sqliteMs.push(await other.load(documents).finally(() => removeDirectory(other.directory)));
    };
    const largeMs = await load(large, documents, loadSqliteAgain);
    const loads = [
      await load(small, documents.slice(0, count / 10)),
      largeMs,
      sumOf(sqliteMs, (ms) => ms) / sqliteMs.length,
    ] as const;
    for (const event of events) for (const server of [small, large]) await server[event]();
    const addRow = startTable(report, {
      name: ['search', ...events].join('-'),
      notes: [
        `${count} documents with ${formatMb(sumOf(documents, ({ body }) => body.length))} MB of text from ${sources}. One node, and a cache of ${formatMib(poolBytes)}.`,
        `CPU time in ms, median of ${ROUNDS} alternating rounds. Loading includes the merges that follow it. The first query is elapsed time.`,
      ],
      columns: ['Operation', 'Talus', 'SQLite', 'Talus / SQLite', 'Talus on a tenth', 'First query'],
    });
    addRow([
      'Loading',
      loads[1].toFixed(0),
      loads[2].toFixed(0),
      (loads[1] / loads[2]).toFixed(2),
      loads[0].toFixed(0),
      '',
    ]);
    report.ratioAtMost('loading, relative to SQLite', loads[1] / loads[2], 5);
    for (const [at, { name, command, sql, ratioMax, growthMax }] of casesFor(count).entries()) {
      const rounds: (readonly number[])[] = [];
      const firstMs = await withClient(large, (client) => elapsedMs(() => client.query(...command)));
      while (rounds.length < ROUNDS)
        rounds.push([
          await measure(large, command),
          sql ? (await sqlite.run([sql, sql])).times[1]! : Number.NaN,
          await measure(small, casesFor(count / 10)[at]!.command),
        ]);
      const [talus, baseline, tenth] = [0, 1, 2].map((column) =>
        quantile(
          rounds.map((round) => round[column]!),
          0.5,
        ),
      ) as [number, number, number];
      addRow([
        name,
        ...[talus, baseline, talus / baseline, tenth].map((value) =>
          Number.isNaN(value) ? '' : value.toFixed(2),
        ),
        firstMs.toFixed(0),
      ]);
      if (ratioMax) report.ratioAtMost(`${name}, relative to SQLite`, talus / baseline, ratioMax);
      if (growthMax)
        report.ratioAtMost(`${name}, relative to a tenth of the documents`, talus / tenth, growthMax);
      if (at === 0) report.below(name, talus, 20, 'ms');
    }
    await checkResults(report, large, documents);
    await measureBurst(report, large, casesFor(count));
  } finally {
    await Promise.all([small.stop(), large.stop()]);
    removeDirectory(sqlite.directory);
  }
  return report.finish();
}

async function withClient<Result>(
  { address }: TalusServer,
  work: (client: RespClient) => Promise<Result>,
): Promise<Result> {
  const client = await RespClient.connect(address, REPLY_TIMEOUT_MS);
  return work(client).finally(() => client.close());
}

async function elapsedMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/**
 * Like `measure`, it returns the server's CPU time in milliseconds. The speed of a machine drifts, so the server is suspended
 * after each part of the documents while `baseline` runs.
 */
async function load(
  server: TalusServer,
  documents: readonly CorpusDocument[],
  baseline?: () => Promise<void>,
): Promise<number> {
  await withClient(server, (client) => client.query(...CREATE.split(' ')));
  const beforeMs = cpuMs(server.pid);
  const step = Math.ceil(documents.length / LOAD_PARTS);
  for (let from = 0; from < documents.length; from += step) {
    await server.takeTurn(() =>
      sendWrites(server.address.port, from, Math.min(documents.length, from + step), (at) => [
        'HSET',
        `d:${at}`,
        ...Object.entries(documents[at]!).flat(),
      ]),
    );
    await baseline?.();
  }
  for (const pid of server.cluster.processes()) process.kill(pid, 'SIGCONT');
  await waitForMerges([server.pid]);
  return cpuMs(server.pid) - beforeMs;
}

function measure(server: TalusServer, query: readonly string[]): Promise<number> {
  return withClient(server, async (client) => {
    const [beforeMs, endMs] = [cpuMs(server.pid), performance.now() + ROUND_MS];
    let count = 0;
    for (; performance.now() < endMs; count++) await client.query(...query);
    return (cpuMs(server.pid) - beforeMs) / count;
  });
}

function checkResults(
  report: Report,
  server: TalusServer,
  documents: readonly CorpusDocument[],
): Promise<void> {
  return withClient(server, async (client) => {
    const search = async (text: string): Promise<readonly unknown[]> =>
      (await client.query('FT.SEARCH', 'i', ...text.split(' '))) as readonly unknown[];
    const [middle, times] = [documents.length >> 1, Float64Array.from(documents, ({ time }) => time).sort()];
    const page = (await search(`* NOCONTENT SORTBY time LIMIT ${middle} 10`))
      .slice(1)
      .map((key) => documents[Number(String(key).slice(2))]!.time);
    report.check(
      'the sorted page has the right documents',
      page.join() === times.slice(middle, middle + 10).join(),
    );
    report.check(
      'the prefix has the right total',
      (await search('con*'))[0] === documents.filter(({ body }) => /\bcon/i.test(body)).length,
    );
  });
}

/** Sends the same mix of queries from one client and from many at once, while another client reads a key. */
async function measureBurst(report: Report, server: TalusServer, cases: readonly Case[]): Promise<void> {
  const queries = Array.from({ length: BURST }, (_, at) => cases[at % cases.length]!.command);
  const inTurn = (half: typeof queries): Promise<number> =>
    withClient(server, (client) =>
      elapsedMs(async () => {
        for (const query of half) await client.query(...query);
      }),
    );
  let aloneMs = await inTurn(queries.slice(0, BURST / 2));
  const clients = await Promise.all(queries.map(() => RespClient.connect(server.address, REPLY_TIMEOUT_MS)));
  // A busy server accepts only one connection in each event loop iteration.
  await Promise.all(clients.map((client) => client.query('PING')));
  const reader = new Worker(new URL('reader-thread.js', import.meta.url), { workerData: server.address });
  await once(reader, 'message');
  const burstMs = await elapsedMs(() =>
    Promise.all(clients.map((client, at) => client.query(...queries[at]!).finally(() => client.close()))),
  );
  reader.postMessage('stop');
  const [longestMs] = (await once(reader, 'message')) as [number];
  aloneMs += await inTurn(queries.slice(BURST / 2));
  report.ratioAtLeast(
    `throughput of ${BURST} queries at once, relative to one client`,
    { value: aloneMs / burstMs, isUpperBound: false },
    0.8,
  );
  report.below('longest GET during the burst', longestMs, 100, 'ms');
}
