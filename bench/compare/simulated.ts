/**
 * `npm run bench -- simulated`: runs the cases of the `transactions` suite in the simulator, with default
 * node settings. CPU work takes no virtual time, so the results show only the cost of replication rounds and
 * do not depend on the machine.
 */

import { nodeConfigSchema, toNodeSettings } from '../../src/node/config/config.js';
import { generateScenario, type Scenario } from '../../test/sim/scenario.js';
import type { SimCluster } from '../../test/sim/sim-cluster.js';
import { runSimulation } from '../../test/sim/simulate.js';
import { parseArgs } from '../arguments.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { summarize, type ThroughputCase } from './throughput.js';
import { transactionCases } from './transaction-cases.js';

const SLOTS = 16;
const NODES = 3;
const SEED = 7;
const WARM_US = 500_000;
const SYNC_MS_MAX = 4;
const DELAY_US = { least: 100, most: 300 };

interface Measurement {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Log entries per operation, over all slots. */
  readonly entries: number;
}

export async function runSimulated(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seconds: { type: 'string', default: '1' },
      only: { type: 'string', default: '' },
      clients: { type: 'string' },
    },
  });
  const report = new Report('simulated');
  const loads = transactionCases(SLOTS)
    .filter(({ name }) => name.toLowerCase().includes(values.only.toLowerCase()))
    .map((load) => ({ ...load, clients: Number(values.clients ?? load.clients) }));
  const addRow = startTable(report, {
    name: 'simulated',
    notes: [
      `Virtual time, ${NODES} nodes, ${SLOTS} slots, default settings, ${values.clients ?? 20} clients spread over all nodes.`,
      `A message takes ${DELAY_US.least} to ${DELAY_US.most} µs, a sync up to ${SYNC_MS_MAX} ms, and CPU work no time.`,
    ],
    columns: ['Workload', 'Operations/s', 'p50 ms', 'p99 ms', 'Log entries per operation'],
  });
  for (const load of loads) {
    const { perSecond, p50Ms, p99Ms, entries } = await measure(load, Number(values.seconds));
    addRow([load.name, perSecond.toFixed(0), p50Ms.toFixed(1), p99Ms.toFixed(1), entries.toFixed(1)]);
  }
  return report.finish();
}

async function measure(load: ThroughputCase, seconds: number): Promise<Measurement> {
  let measured: Measurement | undefined;
  await runSimulation({ seed: SEED, scenario: faultFreeScenario() }, async (world) => {
    await world.start();
    const clients = Array.from({ length: load.clients }, (_, at) => new SimulatedClient(world, at, load));
    await world.scheduler.runUntil(world.scheduler.nowUs + WARM_US);
    for (const client of clients) client.timesMs.length = 0;
    const entriesBefore = countEntries(world);
    await world.scheduler.runUntil(world.scheduler.nowUs + seconds * 1e6);
    const times = clients.flatMap(({ timesMs }) => timesMs);
    measured = {
      ...summarize(times, seconds),
      entries: (countEntries(world) - entriesBefore) / times.length,
    };
    return 0;
  });
  return measured!;
}

function faultFreeScenario(): Scenario {
  return {
    ...generateScenario(SEED),
    ...{ machines: NODES, slots: SLOTS, replicas: NODES, balanceLeaders: true },
    node: toNodeSettings(nodeConfigSchema.parse({})),
    network: {
      delayUsMin: DELAY_US.least,
      delayUsMax: DELAY_US.most,
      ...{ slowEvery: 0, slowUsMax: 0, reconnectUsMax: 20_000, keepaliveUsMax: 100_000 },
      streamBytesMax: 1 << 24,
      unreliable: undefined,
    },
    disk: { operationUsMax: 50, syncUsMax: SYNC_MS_MAX * 1000, slowSyncEvery: 0, slowSyncUsMax: 0 },
    ...{ clients: [], asyncTable: undefined, queues: undefined, distTxns: undefined, faults: [], bursts: [] },
    ...{ driftMax: 0, wallOffsetMsMax: 0, hasSuspends: false },
  };
}

function countEntries(world: SimCluster): number {
  const logs = world.groupIds().map((groupId) => world.replicasOf(groupId).find((slot) => slot.isLeader));
  return logs.reduce((sum, slot) => sum + (slot?.status.lastIndex ?? 0), 0);
}

/** A closed-loop client: it starts the next operation when the previous one completes. */
class SimulatedClient {
  readonly timesMs: number[] = [];
  private readonly send: (bytes: Buffer) => void;
  private remaining = 0;
  private sinceUs = 0;

  constructor(
    private readonly world: SimCluster,
    at: number,
    private readonly load: ThroughputCase,
  ) {
    const rng = world.rng(1000 + at);
    const connection = world.connect(1 + (at % NODES), {
      reply: (reply) => {
        if (reply.kind === 'error') throw new Error(`${load.name}: ${reply.text}`);
        if (--this.remaining > 0) return;
        this.timesMs.push((world.scheduler.nowUs - this.sinceUs) / 1000);
        this.startOperation((below) => rng.below(below));
      },
      closed: () => {},
    })!;
    this.send = (bytes) => connection.send(bytes);
    this.startOperation((below) => rng.below(below));
  }

  private startOperation(random: (below: number) => number): void {
    const commands = this.load.operation(random);
    this.remaining = commands.length;
    this.sinceUs = this.world.scheduler.nowUs;
    this.send(Buffer.concat(commands));
  }
}
