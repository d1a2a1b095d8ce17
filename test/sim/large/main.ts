/**
 * Entry point of `npm run sim:large -- [--nodes 100] [--slots 10000] [--only start,rack] [--functions 20]
 * [--processor]`. Prints the cost of each event for a node and for PM in a large cluster
 * (docs/internals/simulator.md).
 *
 * `--functions` also lists the functions with the most steps. `--processor` measures the idle CPU usage
 * instead.
 */
import { parseArgs } from 'node:util';
import { EVENTS } from './events.js';
import { type Cost, largeCounter, type Measured, measure, measureIdleCpu } from './measure.js';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '100' },
    slots: { type: 'string', default: '10000' },
    only: { type: 'string', default: Object.keys(EVENTS).join() },
    functions: { type: 'string', default: '0' },
    processor: { type: 'boolean', default: false },
    log: { type: 'boolean', default: false },
  },
});

function number(name: 'nodes' | 'slots' | 'functions', min: number, max: number): number {
  const value = Number(values[name]);
  if (!Number.isInteger(value) || value < min || value > max)
    throw new Error(`--${name}: ${JSON.stringify(values[name])} is not valid, expected ${min} to ${max}`);
  return value;
}

const COLUMNS = ['messages', 'kB sent', 'kB saved', '1000 steps'];
const cells = (cost: Cost): readonly number[] => [
  cost.messages,
  cost.bytes / 1000,
  cost.savedBytes / 1000,
  cost.steps / 1000,
];

function row({ what, seconds, node, manager }: Measured): string {
  const numbers = [seconds, ...cells(node), ...cells(manager)].map((one) =>
    Math.round(one).toLocaleString('en'),
  );
  return `| ${[what, ...numbers].join(' | ')} |`;
}

async function main(): Promise<void> {
  const shape = { nodes: number('nodes', 3, 800), slots: number('slots', 1, 16_384) };
  const functions = number('functions', 0, 1000);
  const names = values.only.split(',');
  const unknown = names.find((name) => !(name in EVENTS));
  if (unknown !== undefined)
    throw new Error(
      `--only: unknown event ${JSON.stringify(unknown)}, expected one of ${Object.keys(EVENTS).join(', ')}`,
    );
  if (values.processor) {
    const { manager, nodes } = await measureIdleCpu(shape);
    const each = (100 * nodes) / shape.nodes;
    console.log(`idle CPU usage: PM ${(100 * manager).toFixed(1)}% of a core, each node ${each.toFixed(2)}%`);
    return;
  }
  const heads = [
    'event',
    'seconds',
    ...COLUMNS.map((one) => `node: ${one}`),
    ...COLUMNS.map((one) => `manager: ${one}`),
  ];
  console.log(`| ${heads.join(' | ')} |\n|${heads.map((_, at) => (at === 0 ? '---|' : '--:|')).join('')}`);
  const logLine = values.log ? (line: string) => console.error(line) : undefined;
  const events = names.map((name) => EVENTS[name]!);
  const counter = largeCounter();
  counter.start();
  for await (const measured of measure({ ...shape, events, logLine }, counter)) {
    console.log(row(measured));
    for (const [name, steps] of measured.functions.slice(0, functions))
      console.log(`    ${Math.round(steps).toLocaleString('en').padStart(15)} ${name}`);
  }
  counter.stop();
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage();
  const seconds = Math.round((userCPUTime + systemCPUTime) / 1e6);
  console.log(`\n${seconds} s of CPU time, ${Math.round(maxRSS / 1000)} MB of memory`);
}

await main().catch((reason: Error) => {
  console.error(reason.message);
  process.exitCode = 1;
});
