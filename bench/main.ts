/** `npm run bench -- [NAME] [OPTIONS]`: runs one benchmark and exits with the code for its verdict. */

import { isUsageError, parseArgs } from './arguments.js';
import { runDrops, runFailover } from './availability/failover.js';
import { runIdle } from './availability/idle.js';
import { runStability } from './availability/stability.js';
import { runBackground } from './capacity/background.js';
import { runBackup } from './capacity/backup.js';
import { runCapacity } from './capacity/capacity.js';
import { runEviction } from './capacity/eviction.js';
import { runHitRate } from './capacity/hit-rate.js';
import { runMemory } from './capacity/memory.js';
import { runMove } from './capacity/move.js';
import { runRebalance } from './capacity/rebalance.js';
import { runReclaim } from './capacity/reclaim.js';
import { runScale } from './capacity/scale.js';
import { runSpreading } from './capacity/spreading.js';
import { runWaitingClients } from './clients/waiting-clients.js';
import { ALL_SUITES, runSuites, type SuiteName } from './compare/runner.js';
import { runFigures } from './figures/figures.js';
import { runProfile } from './profile/profile.js';
import { EXIT, type Verdict } from './report.js';
import { runLargeVectors } from './search/large-vectors.js';
import { runSearch } from './search/text.js';
import { runVectors } from './search/vectors.js';
import { runSoak } from './soak/soak.js';
import { runColdCommands } from './storage/cold-commands.js';
import { runStorage } from './storage/runner.js';
import { runBaselines } from './throughput/baselines.js';
import { runThroughput } from './throughput/published.js';
import { runTargets } from './throughput/targets.js';

type Benchmark = (args: readonly string[]) => Promise<Verdict>;

const suite =
  (name: SuiteName): Benchmark =>
  (args) =>
    runSuites([name], args);
const AVAILABILITY = ['idle', 'failover', 'drops', 'stability'];

const BENCHMARKS: Readonly<Record<string, readonly [run: Benchmark, description: string]>> = {
  figures: [runFigures, 'measure the published figures, and write them into the manual and the README'],
  throughput: [runThroughput, 'GET and SET on cached data, compared with Redis, Kvrocks and etcd'],
  baselines: [runBaselines, 'throughput and latency compared with Redis, etcd and others (the default)'],
  targets: [runTargets, 'throughput compared with fixed thresholds'],
  compare: [(args) => runSuites(ALL_SUITES, args), 'run the following five suites'],
  commands: [suite('commands'), 'CPU time of each command on small and large values'],
  bulk: [suite('bulk'), 'bulk workloads and their effect on other clients'],
  patterns: [suite('patterns'), 'latency of common client patterns'],
  transactions: [suite('transactions'), 'throughput of transactions, scripts and BullMQ'],
  'one-server': [suite('one-server'), 'a table of 16 slots compared with one slot, and one slot with Redis'],
  profile: [runProfile, 'CPU and allocation profile of each node'],
  availability: [runAvailability, 'run the following four benchmarks with their defaults'],
  idle: [runIdle, 'cost of 1,024 idle slots, and of a node failure among them'],
  failover: [runFailover, 'write downtime when a leader is killed'],
  drops: [runDrops, "write downtime when a leader's packets are silently dropped"],
  stability: [runStability, 'check that full load causes no elections'],
  blocked: [(args) => runWaitingClients('blocked', args), 'cost and wake-up time of 10,000 blocked clients'],
  subscribers: [(args) => runWaitingClients('subscribers', args), 'cost and latency of 10,000 subscribers'],
  background: [runBackground, 'the rate of the consistency check, and what background jobs cost clients'],
  vectors: [runVectors, 'recall and query rate of KNN search, compared with Redis vector sets'],
  storage: [runStorage, 'data larger than memory, restarts, large collections and snapshots'],
  cold: [runColdCommands, 'CPU time of each command on large keys that are not in memory'],
  capacity: [runCapacity, 'one node with ten times more data than cache, compared with Kvrocks'],
  scale: [runScale, 'throughput, memory and restart time of one node at 3 GB and at 30 GB'],
  reclaim: [runReclaim, 'disk space after deletes, expiry, a flush and overwrites'],
  eviction: [runEviction, 'size and hit rate of a table with a size limit, compared with Redis'],
  'hit-rate': [runHitRate, 'hit rate for four key layouts and across a failover, compared with Redis'],
  search: [runSearch, 'text search, sorting and aggregation, compared with SQLite'],
  'large-vectors': [
    runLargeVectors,
    'recall with filters on 500,000 vectors, through a failover, restart and split',
  ],
  move: [runMove, 'the rate at which a replica of 5 GB moves between idle nodes'],
  rebalance: [runRebalance, 'split a large table and move it to a fourth node under load'],
  spreading: [runSpreading, 'the gain from spreading a table that saturates its home, under CPU quotas'],
  backup: [runBackup, 'back up 10 GB under writes, through a split, a kill and an outage of the store'],
  memory: [runMemory, 'peak memory of nodes with 512 MiB under all kinds of large requests'],
  soak: [runSoak, 'two hours of real clients through an upgrade, kills and a restore'],
};

/** Earlier names, which are still accepted. */
const ALIASES: Readonly<Record<string, string>> = {
  ...{ peers: 'baselines', lines: 'targets', everyday: 'bulk', idioms: 'patterns', units: 'transactions' },
  ...{ goals: 'availability', quiet: 'stability', verify: 'background' },
};

async function runAvailability(args: readonly string[]): Promise<Verdict> {
  parseArgs({ args: [...args] });
  const verdicts: Verdict[] = [];
  for (const name of AVAILABILITY) verdicts.push(await BENCHMARKS[name]![0]([]));
  for (const [at, name] of AVAILABILITY.entries())
    console.log(`${verdicts[at]!.toUpperCase().padEnd(8)}${name}`);
  return verdicts.includes('fail') ? 'fail' : verdicts.includes('skipped') ? 'skipped' : 'pass';
}

const [first = '', ...rest] = process.argv.slice(2);
const isNamed = first !== '' && !first.startsWith('-');
const benchmark = BENCHMARKS[isNamed ? (ALIASES[first] ?? first) : 'baselines'];
if (benchmark === undefined || first === '--help') {
  console.log('Usage: npm run bench -- [NAME] [OPTIONS]. Use NAME --help to list the options.\n');
  for (const [name, [, description]] of Object.entries(BENCHMARKS))
    console.log(name.padEnd(15) + description);
  process.exit(first === '--help' ? 0 : EXIT.skipped);
}
// If the reader of the output goes away (`| head`), shut down as for a signal, so that the servers stop too.
process.stdout.once('error', () => process.kill(process.pid, 'SIGTERM')).on('error', () => {});
try {
  process.exit(EXIT[await benchmark[0](isNamed ? rest : process.argv.slice(2))]);
} catch (error) {
  if (!isUsageError(error)) throw error;
  console.error(`bench: ${error.message}`);
  process.exit(EXIT.fail);
}
