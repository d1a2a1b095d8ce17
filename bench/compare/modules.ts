/**
 * The `modules` suite: BF.ADD compared with SADD and across filter sizes, and JSON.SET in a large document and
 * in a small one.
 */
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { type Command, type Suite, times } from './suite.js';
import { measureThroughput, THROUGHPUT_COLUMNS, type ThroughputCase } from './throughput.js';

const CLIENTS = 50;

/** `n` never repeats, so the set and the filters keep growing from round to round. */
const CASES: readonly [name: string, (n: number) => Command, relativeTo?: string, ratioMin?: number][] = [
  ['SADD', (n) => ['sadd', 'set', `member:${n}`]],
  ['BF.ADD, growing from 100', (n) => ['bf.add', 'growing', `member:${n}`], 'SADD', 0.8],
  ['BF.ADD, reserved for 1 million', (n) => ['bf.add', 'million', `member:${n}`], 'SADD', 0.8],
  ['BF.ADD, reserved for 10 million', (n) => ['bf.add', 'ten-million', `member:${n}`], 'SADD', 0.8],
  [
    'BF.ADD, reserved for 100 million',
    (n) => ['bf.add', 'hundred-million', `member:${n}`],
    'BF.ADD, reserved for 1 million',
    1 / 5,
  ],
  ['JSON.SET in 10 KB', (n) => ['json.set', 'small', '$.a.b', n]],
  ['JSON.SET in 10 MB', (n) => ['json.set', 'large', '$.a.b', n], 'JSON.SET in 10 KB', 1 / 3],
];

/** The updated field is in the same object as the bulk of the document. */
const createDocument = (bytes: number): string =>
  `{"a":{"b":0${times(bytes / 100, (n) => `${`,"m${n}":{"text":"`.padEnd(98, 'x')}"}`).join('')}}}`;

export const modules: Suite<ThroughputCase, { rounds: number; seconds: number }> = {
  defaults: { rounds: 7, seconds: 0.6 },
  columns: THROUGHPUT_COLUMNS,
  notes: ({ rounds, seconds }) => [
    `Three nodes, ${CLIENTS} clients, median of ${rounds} rounds of ${seconds} s.`,
  ],
  cases: () =>
    CASES.map(([name, create, relativeTo, ratioMin]) => {
      let n = 0;
      const operation = (): Buffer[] => [command(...create(++n))];
      return { name, clients: CLIENTS, relativeTo, ...(ratioMin && { ratioMin }), operation };
    }),
  async *measure(cases, { options, report, manage }) {
    const { port } = manage(await TalusCluster.start({ args: ['--leader', 'node-1'] }));
    const client = await PipelinedClient.open(port);
    await client.send(command('bf.reserve', 'million', 0.01, 1_000_000));
    await client.send(command('bf.reserve', 'ten-million', 0.01, 10_000_000));
    await client.send(command('bf.reserve', 'hundred-million', 0.01, 100_000_000));
    await client.send(command('json.set', 'small', '$', createDocument(10_000)));
    await client.send(command('json.set', 'large', '$', createDocument(10_000_000)));
    client.close();
    report.check('setup: no errors', summarizeErrors([client]) === '');
    yield* measureThroughput(report, cases, [port], options);
  },
};
