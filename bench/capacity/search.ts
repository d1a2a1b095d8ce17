/**
 * `npm run bench -- search`: compares selective queries with reading as many cold keys, at a tenth of the documents
 * and at all of them, and compares the write rate of indexed hashes with that of unindexed ones.
 */
import { Redis } from 'ioredis';
import { seededRandom } from '../../src/runtime/random.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { quantile, Report, type Verdict } from '../report.js';
import { exitOnSignals, TalusServer } from './servers.js';

const RESULTS = 10;
const SAMPLES = 300;
const WRITE_BATCH = 250;
const WRITERS = 4;
const WRITE_ROUNDS = 5;
const FILLER = 'x'.repeat(200);
const OPTIONS = {
  documents: { type: 'string', default: '1000000' },
  'pool-bytes': { type: 'string', default: '256MiB' },
} as const;

type Latencies = Record<'get' | 'tag' | 'range', number>;

export async function runSearch(args: readonly string[]): Promise<Verdict> {
  const options = new OptionValues(parseArgs({ args: [...args], options: OPTIONS }).values);
  const documents = options.count('documents');
  const report = new Report('search');
  exitOnSignals();
  const environment = { TALUS_ENABLE_DEBUG_COMMAND: 'local' };
  const settings = { poolBytes: options.bytes('pool-bytes') };
  const server = await TalusServer.start(settings, { nodes: 1, args: ['--manager'], environment });
  const client = new Redis(server.cluster.respPort(1), '127.0.0.1', { protocol: 2 });
  try {
    await client.call('FT.CREATE', 'docs PREFIX 1 doc: SCHEMA group TAG rank NUMERIC color TAG'.split(' '));
    const [tenth, perRound] = [documents / 10, documents / 20];
    await write(client, 'doc', 0, tenth);
    const small = await measureQueries(client, tenth, report);
    const ratios: number[] = [];
    let from = tenth;
    for (; ratios.length < WRITE_ROUNDS; from += perRound) {
      const indexed = await write(client, 'doc', from, from + perRound);
      ratios.push(indexed / (await write(client, 'plain', from, from + perRound)));
    }
    report.atLeast('indexed write rate relative to unindexed', 100 * quantile(ratios, 0.5), 50, '%');
    report.line(`in each round: ${ratios.map((ratio) => ratio.toFixed(2)).join(', ')}`);
    await write(client, 'doc', from, documents);
    const large = await measureQueries(client, documents, report);
    for (const query of ['tag', 'range'] as const) {
      report.ratioAtMost(`${query} query relative to reading ten keys`, large[query] / large.get, 5);
      report.ratioAtMost(
        `${query} query relative to a tenth of the documents`,
        large[query] / small[query],
        2,
      );
    }
  } finally {
    client.disconnect();
    await server.stop();
  }
  return report.finish();
}

/** Returns the number of hashes written per millisecond. */
async function write(client: Redis, prefix: string, from: number, to: number): Promise<number> {
  const startedMs = performance.now();
  let next = from;
  const writer = async (): Promise<void> => {
    while (next < to) {
      const pipeline = client.pipeline();
      for (const end = Math.min(to, next + WRITE_BATCH); next < end; next++) {
        const indexed = { group: `g${Math.floor(next / RESULTS)}`, rank: next, color: `c${next % 16}` };
        pipeline.hset(`${prefix}:${next}`, { ...indexed, filler: FILLER });
      }
      for (const [error] of (await pipeline.exec())!) if (error !== null) throw error;
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, writer));
  return (to - from) / (performance.now() - startedMs);
}

/** Returns the median latencies. The buffer pool is emptied first, and every request reads random documents. */
async function measureQueries(client: Redis, documents: number, report: Report): Promise<Latencies> {
  await client.call('DEBUG', 'RELOAD');
  const search = async (query: string): Promise<number> =>
    ((await client.call('FT.SEARCH', 'docs', query)) as [number])[0];
  const requests = {
    get: async (first: number) => {
      const hashes = await Promise.all(
        Array.from({ length: RESULTS }, (_, at) => client.hgetall(`doc:${first + at}`)),
      );
      return hashes.filter(({ filler }) => filler === FILLER).length;
    },
    tag: (first: number) => search(`@group:{g${first / RESULTS}}`),
    range: (first: number) => search(`@rank:[${first} ${first + RESULTS - 1}]`),
  };
  const random = seededRandom(documents, 1);
  const samples = { get: [] as number[], tag: [] as number[], range: [] as number[] };
  for (let round = 0; round < SAMPLES; round++)
    for (const name of ['get', 'tag', 'range'] as const) {
      const startedMs = performance.now();
      const found = await requests[name](RESULTS * Math.floor((random.float() * documents) / RESULTS));
      samples[name].push(performance.now() - startedMs);
      if (found !== RESULTS) throw new Error(`${name} found ${found} documents instead of ${RESULTS}`);
    }
  const [get, tag, range] = Object.values(samples).map((times) => quantile(times, 0.5)) as [
    number,
    number,
    number,
  ];
  report.line(
    `${documents} documents: ten keys ${get.toFixed(2)} ms, tag ${tag.toFixed(2)} ms, range ${range.toFixed(2)} ms`,
  );
  return { get, tag, range };
}
