/**
 * `npm run bench`: runs the same load on Talus and on its baselines, on one machine.
 *
 * Each combination of mix, connection count and pipeline depth is one comparison (comparison.ts). There are
 * no thresholds; see targets.ts for those. Each system's guarantee is printed first, because the systems do
 * not promise the same.
 */

import { machine, type Verdict } from '../report.js';
import { saveRawResults } from '../results.js';
import { ServerPool } from '../servers/server-pool.js';
import type { System } from '../servers/system.js';
import { type Comparison, compare, fill, type LoadSpec, warmUp } from './comparison.js';
import { formatComparison } from './format.js';
import { type BaselineOptions, parseBaselineOptions } from './options.js';

export async function runBaselines(args: readonly string[]): Promise<Verdict> {
  const options = parseBaselineOptions(args);
  console.log(machine());
  const { slots, nodes, leaders, hosts } = options;
  const pool = new ServerPool({
    slots,
    nodes,
    leaders,
    args: hosts === undefined ? [] : ['--hosts', `${hosts}`],
  });
  try {
    const systems = await pool.systems(['talus', ...options.baselines]);
    for (const { name, guarantee } of systems) console.log(`  ${name.padEnd(15)} ${guarantee}`);
    for (const reason of pool.skipped) console.log(`SKIPPED ${reason}`);
    console.log('');
    const comparisons = await compareAll(options, systems);
    const file = await saveRawResults('baselines', { options, comparisons, skipped: pool.skipped });
    console.log(`saved ${file}`);
    return pool.skipped.length > 0 ? 'skipped' : 'pass';
  } finally {
    await pool.stop();
  }
}

async function compareAll(options: BaselineOptions, systems: readonly System[]): Promise<Comparison[]> {
  const reads = options.mix.some((mix) => mix === 'get' || mix.includes('/'));
  if (reads) for (const system of systems) await fill(system, options.keys, options.value);
  const comparisons: Comparison[] = [];
  const take = async (load: LoadSpec, of: readonly System[]): Promise<void> => {
    const comparison = await compare(load, of, options.rounds, systems);
    comparisons.push(comparison);
    for (const line of formatComparison(comparison)) console.log(line);
  };
  const loads = createLoads(options);
  await warmUp(loads[0]!, systems);
  for (const load of loads) await take(load, systems);
  for (const load of crossChecks(comparisons))
    await take(
      load,
      systems.filter(({ name }) => load.systems.includes(name)),
    );
  return comparisons;
}

function createLoads(options: BaselineOptions): readonly LoadSpec[] {
  const { value: valueBytes, keys, seconds, via, rate, generator } = options;
  const same = { valueBytes, keys, seconds, via, rate, generator };
  return options.mix.flatMap((mix) =>
    options.conns.flatMap((connections) =>
      options.pipeline.map((pipeline) => ({ ...same, mix, connections, pipeline })),
    ),
  );
}

/**
 * Validates the built-in generator. If it was used for SET, returns loads that repeat one comparison with
 * both generators, on the systems that `redis-benchmark` supports.
 */
function crossChecks(
  comparisons: readonly Comparison[],
): readonly (LoadSpec & { readonly systems: readonly string[] })[] {
  const plain = comparisons.filter(({ load, generator, systems }) => {
    const isPlain =
      generator === 'own' && load.mix === 'set' && load.rate === undefined && load.via === 'one';
    return isPlain && load.generator === 'auto' && systems.length > 0;
  });
  const { load } = plain.find((one) => one.load.connections === 50) ?? plain.at(-1) ?? {};
  if (load === undefined) return [];
  const systems = ['talus', 'redis-async', 'protocol-only'];
  return (['own', 'redis-benchmark'] as const).map((generator) => ({ ...load, generator, systems }));
}
