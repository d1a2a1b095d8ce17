/**
 * `npm run bench -- ranges`: writes ascending keys to a range-partitioned table, which splits as it grows,
 * and to a hash-partitioned table.
 *
 * The tables take turns, so that other activity on the machine affects both. The hash-partitioned table slows
 * down as it grows, so it only takes part in every fourth turn.
 */
import { randomBytes } from 'node:crypto';
import { talusOutput } from '../../testkit/admin.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { fetchSlots } from '../servers/cluster-queries.js';

const CLIENTS = 24;
const DEPTH = 50;
const VALUE_BYTES = 100;
/** The number of keys written in one turn. */
const TURN_KEYS = 250_000;
/** The number of turns of the range-partitioned table for each turn of the hash-partitioned one. */
const TURNS = 4;
const TABLES = ['by-hash', 'by-range'] as const;
type Name = (typeof TABLES)[number];

interface Written {
  readonly keys: number;
  readonly seconds: number;
}

const NONE_WRITTEN: Written = { keys: 0, seconds: 0 };

export async function runRanges(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      keys: { type: 'string', default: '10000000' },
      'split-mib': { type: 'string', default: '64' },
    },
  });
  const [keys, splitMib] = [Number(values.keys), Number(values['split-mib'])];
  const report = new Report('ranges');
  const environment = { TALUS_SPLIT_BYTES: String(splitMib * 1024 * 1024) };
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS, environment });
  try {
    for (const name of TABLES)
      await talusOutput('table', 'create', name, '--by', name.slice(3), '--pm', cluster.pmAddress);
    const written: Record<Name, Written> = { 'by-hash': NONE_WRITTEN, 'by-range': NONE_WRITTEN };
    const leaders = new Set<number>();
    for (let turn = 0; turn * TURN_KEYS < keys; turn++) {
      for (const name of turn % TURNS === 0 ? TABLES : (['by-range'] as const)) {
        const seconds = await write(cluster, name, written[name].keys, report);
        written[name] = { keys: written[name].keys + TURN_KEYS, seconds: written[name].seconds + seconds };
      }
      const slots = await fetchSlots(cluster, 'by-range');
      const { leaderNodeId } = slots.find(({ keysOf }) => keysOf?.endsWith('the end'))!;
      // The ID is 0 during a leadership transfer.
      if (leaderNodeId !== 0) leaders.add(leaderNodeId);
      const rates = TABLES.map((name) => `${name} ${keysPerSecond(written[name]).toFixed(0)}/s`).join(', ');
      report.line(
        `${written['by-range'].keys} keys: ${rates}; ${slots.length} slots, node ${leaderNodeId} leads the last slot`,
      );
    }
    const slots = await fetchSlots(cluster, 'by-range');
    const led = new Set(slots.map(({ leaderNodeId }) => leaderNodeId));
    const counts = await Promise.all(TABLES.map((name) => countKeys(cluster, name)));
    const [hash, range] = TABLES.map((name) => keysPerSecond(written[name])) as [number, number];
    const ratio = { value: range / hash, isUpperBound: false };
    report.ratioAtLeast('throughput of range relative to hash partitioning', ratio, 0.5);
    report.atLeast('size of the range-partitioned table', slots.length, 3, 'slots');
    report.check('every node leads a slot and has led the last slot', led.size === 3 && leaders.size === 3);
    report.check(
      'no keys are missing',
      TABLES.every((name, at) => counts[at] === written[name].keys),
    );
    const addRow = startTable(report, {
      name: 'ranges',
      notes: [
        `Three nodes, ${CLIENTS} clients, ${DEPTH} SETs of ${VALUE_BYTES} bytes in flight per client, \`split-bytes\` ${splitMib} MiB.`,
      ],
      columns: ['Table', 'Keys', 'SETs/s', 'Slots at the end'],
    });
    for (const [at, name] of TABLES.entries())
      addRow([
        name,
        counts[at]!,
        keysPerSecond(written[name]).toFixed(0),
        (await fetchSlots(cluster, name)).length,
      ]);
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

async function write(cluster: TalusCluster, name: Name, from: number, report: Report): Promise<number> {
  const clients = await connectClients(cluster, name, CLIENTS);
  let at = from;
  const next = (): Buffer | undefined => {
    if (at === from + TURN_KEYS) return undefined;
    return command(
      'SET',
      `event:${String(at++).padStart(12, '0')}`,
      randomBytes(VALUE_BYTES / 2).toString('hex'),
    );
  };
  const startMs = performance.now();
  await Promise.all(clients.map((client) => client.run(DEPTH, next)));
  const seconds = (performance.now() - startMs) / 1000;
  const errors = summarizeErrors(clients);
  if (errors !== '') report.check(`${name}: no errors (${errors})`, false);
  for (const client of clients) client.close();
  return seconds;
}

async function connectClients(
  cluster: TalusCluster,
  name: Name,
  count: number,
): Promise<readonly PipelinedClient[]> {
  const opened = Array.from({ length: count }, (_, at) =>
    PipelinedClient.open(cluster.respPort(1 + (at % cluster.nodes))),
  );
  const clients = await Promise.all(opened);
  for (const client of clients) await client.send(command('SELECT', name));
  return clients;
}

async function countKeys(cluster: TalusCluster, name: Name): Promise<number> {
  const client = await cluster.connect();
  await client.call('SELECT', name);
  const outcome = await client.call('DBSIZE');
  client.close();
  return outcome.kind === 'ok' && outcome.reply.kind === 'integer' ? Number(outcome.reply.value) : 0;
}

function keysPerSecond({ keys, seconds }: Written): number {
  return keys / seconds;
}
