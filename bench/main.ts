/**
 * `npm run bench -- [name] [options]`: the measurements, one by its name; without a name, `peers`.
 *
 * Each is a module that runs and returns its verdict, so that `goals` can run those that have goals one after the other.
 */
import { runApply } from './apply.js';
import { isMistake } from './arguments.js';
import { runBlocked } from './blocked.js';
import { runBoard } from './board.js';
import { runCommands } from './commands.js';
import { runDrops } from './drops.js';
import { runEveryday } from './everyday.js';
import { runFailover } from './failover.js';
import { runIdioms } from './idioms.js';
import { runIdle } from './idle.js';
import { runLines } from './lines.js';
import { runModules } from './modules.js';
import { runPeers } from './peers.js';
import { runProfile } from './profile.js';
import { runQuiet } from './quiet.js';
import { runRanges } from './ranges.js';
import { runReads } from './reads.js';
import { EXIT, type Verdict } from './report.js';
import { runRoad } from './road.js';
import { runRounds } from './rounds.js';
import { runSoak } from './soak.js';
import { runStorage } from './storage.js';
import { runSubscribers } from './subscribers.js';
import { runUnits } from './units.js';
import { runVerify } from './verify.js';

type Measurement = (args: readonly string[]) => Promise<Verdict>;

const MEASUREMENTS: Readonly<Record<string, readonly [run: Measurement, what: string]>> = {
  peers: [runPeers, 'the same load on Redis with two replicas, etcd and a ceiling beside it'],
  apply: [runApply, 'what commands on collections cost a node while it applies them, beside Redis'],
  commands: [runCommands, 'each command beside Redis, on ten elements and on a million: --kind hash'],
  everyday: [
    runEveryday,
    'ordinary heavy loads beside Redis, and what others wait meanwhile: --scale 0.1 --only hset',
  ],
  idioms: [
    runIdioms,
    'everyday idioms of client libraries beside Redis, one client at a time: --slots 1 --only sort,scan',
  ],
  modules: [runModules, 'BF.ADD beside SADD, and JSON.SET in a document of 10 MB beside one of 10 KB'],
  lines: [runLines, 'the goals of speed, line by line: --only 1,2'],
  profile: [runProfile, 'where a command spends its time, node by node: --load set50, get200, set50x16'],
  road: [runRoad, 'the files that a command crosses from the socket to its reply: --command "GET key"'],
  idle: [runIdle, 'what 1,024 slots cost without traffic, and a node killed among them'],
  blocked: [runBlocked, 'what 10,000 clients cost that wait, and how soon they hear'],
  subscribers: [runSubscribers, 'the same of clients that listen to channels'],
  board: [runBoard, "the board's page, and what ten of them open cost PM and the nodes: --boards 10"],
  failover: [runFailover, 'gaps between acknowledged writes when a leader is killed'],
  drops: [runDrops, 'the same when its packets to its peers are dropped without a word'],
  quiet: [runQuiet, 'full load without faults: no election'],
  reads: [runReads, 'GET by lease beside GET by read index'],
  verify: [runVerify, 'throughput with and without the background consistency check: --pairs 10'],
  ranges: [
    runRanges,
    'keys that only grow, in a table by range that splits itself, and by hash: --keys 10000000',
  ],
  storage: [runStorage, 'more data than memory, large collections, snapshots: bench:storage'],
  units: [runUnits, 'transactions and scripts beside plain commands, and jobs of BullMQ beside Redis'],
  rounds: [
    runRounds,
    'the same transactions in virtual time: rounds and log entries, whatever the machine does',
  ],
  soak: [runSoak, 'everything at once for an hour: memory, handles and disk stay flat'],
  goals: [runGoals, 'idle, failover, drops, quiet and reads, one after the other'],
};

/** Each with its own defaults. */
async function runGoals(): Promise<Verdict> {
  const verdicts: (readonly [name: string, verdict: Verdict])[] = [];
  for (const name of ['idle', 'failover', 'drops', 'quiet', 'reads']) {
    verdicts.push([name, await MEASUREMENTS[name]![0]([])]);
  }
  for (const [name, verdict] of verdicts) console.log(`${verdict.toUpperCase().padEnd(8)}${name}`);
  const all = verdicts.map(([, verdict]) => verdict);
  return all.includes('missed') ? 'missed' : all.includes('skipped') ? 'skipped' : 'met';
}

const [first = '', ...rest] = process.argv.slice(2);
const isNamed = first !== '' && !first.startsWith('-');
const measurement = MEASUREMENTS[isNamed ? first : 'peers'];
if (measurement === undefined || first === '--help') {
  for (const [name, [, what]] of Object.entries(MEASUREMENTS)) console.log(`${name.padEnd(10)}${what}`);
  process.exit(first === '--help' ? 0 : EXIT.skipped);
}
// Whoever reads the figures may go (`| head`): that ends a measurement as Ctrl-C does, and not without its servers.
process.stdout.once('error', () => process.kill(process.pid, 'SIGTERM')).on('error', () => {});
try {
  process.exit(EXIT[await measurement[0](isNamed ? rest : process.argv.slice(2))]);
} catch (thrown) {
  if (!isMistake(thrown)) throw thrown;
  console.error(`bench: ${thrown.message}`);
  process.exit(EXIT.missed);
}
