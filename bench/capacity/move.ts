/** `npm run bench -- move`: the rate at which a large replica moves between two idle nodes. */
import { withAdmin } from '../../testkit/admin.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { formatMb } from '../probes/disk-usage.js';
import { formatMib } from '../probes/memory-monitor.js';
import { withPageCacheLimit } from '../probes/page-cache.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { Clients, Failures } from './clients.js';
import { Dataset, KILOBYTE_STRINGS } from './dataset.js';
import { sampleKeys } from './distributions.js';
import { exitOnSignals, settle, TalusServer } from './servers.js';

const MB_PER_SECOND_MIN = 40;
const SETTLE_SECONDS = 60;
const VERIFIED_KEYS = 1000;

const OPTIONS = {
  size: { type: 'string', default: '5GB' },
  'value-bytes': { type: 'string', default: `${KILOBYTE_STRINGS.valueBytes}` },
  'pool-bytes': { type: 'string', default: '256MiB' },
  'page-cache-bytes': { type: 'string' },
} as const;

export async function runMove(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const options = new OptionValues(values);
  const dataset = new Dataset({ valueBytes: options.bytes('value-bytes'), isIncompressible: true });
  const keys = dataset.countKeys(options.bytes('size'));
  const poolBytes = options.bytes('pool-bytes');
  const pageCacheBytes = options.optionalBytes('page-cache-bytes');
  const report = new Report('move');
  exitOnSignals();
  const server = await TalusServer.start(
    { poolBytes, splitBytes: 0 },
    { nodes: 2, args: ['--replicas', '1'] },
  );
  try {
    const { cluster } = server;
    const nodes = await withAdmin(cluster.pmAddress, (admin) => admin.listNodes());
    const from = nodes.some(({ name, slots }) => name === 'node-1' && slots > 0) ? 1 : 2;
    const [fromName, toName] = [`node-${from}`, `node-${3 - from}`];
    const source = { pid: cluster.pidOf(fromName), directory: cluster.nodeDirectory(from) };
    const failures = new Failures();
    await new Clients([cluster.addresses[from - 1]!], dataset, failures).load({ from: 0, to: keys });
    await settle(source, SETTLE_SECONDS);
    const seconds = await withPageCacheLimit(source, pageCacheBytes, async () => {
      const startMs = performance.now();
      await server.runUntilDone('slot', 'move', 'default', '0', fromName, toName);
      return (performance.now() - startMs) / 1000;
    });
    await new Clients(cluster.addresses, dataset, failures).verify(sampleKeys(keys, VERIFIED_KEYS), () => 0);
    const bytes = keys * dataset.recordBytes;
    const rate = bytes / 1e6 / seconds;
    startTable(report, {
      name: 'move',
      notes: [`${keys} keys with incompressible values, \`pool-bytes\` ${formatMib(poolBytes)}.`],
      columns: ['Data MB', 'Seconds', 'MB/s'],
    })([formatMb(bytes), seconds.toFixed(0), rate.toFixed(0)]);
    report.atLeast('move', rate, MB_PER_SECOND_MIN, 'MB/s');
    failures.check(report, 'clients');
  } finally {
    await server.stop();
  }
  return report.finish();
}
