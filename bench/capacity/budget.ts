/**
 * `npm run bench -- budget`: the CPU time that each of a node's obligations adds to a bulk load, an uncached read and a write.
 * The servers take short turns, so that a change in the machine's speed affects them all alike.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { findProgram } from '../../testkit/child.js';
import { cpuMs } from '../../testkit/programs.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { waitUntilIdle } from '../probes/cpu.js';
import { fillPageCache } from '../probes/page-cache.js';
import { Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { BUDGET_POOL_BYTES, STAGES } from './budget-stages.js';
import { Clients, Failures, RANDOM_CONNECTIONS, type Throughput } from './clients.js';
import { Dataset } from './dataset.js';
import { uniformKeys } from './distributions.js';
import { exitOnSignals, type Server, startBudgetServer, startKvrocks, TalusServer } from './servers.js';

/** The first turn of each phase is a warm-up. */
const TURNS = 4;
const IDLE = { pollMs: 200, timeoutMs: 20_000 };

const OPTIONS = {
  'value-bytes': { type: 'string', default: '100' },
  keys: { type: 'string', default: '2400000' },
  seconds: { type: 'string', default: '3' },
} as const;

interface Subject {
  readonly server: Server;
  readonly clients: Clients;
  readonly cells: string[];
}

export async function runBudget(args: readonly string[]): Promise<Verdict> {
  const options = new OptionValues(parseArgs({ args: [...args], options: OPTIONS }).values);
  const [valueBytes, keys, seconds] = [
    options.bytes('value-bytes'),
    options.count('keys'),
    options.number('seconds', 0.1),
  ];
  const [report, dataset, failures] = [new Report('budget'), new Dataset({ valueBytes }), new Failures()];
  const subjects: Subject[] = [];
  const add = (name: string, server: Server): void =>
    void subjects.push({ server, clients: new Clients([server.address], dataset, failures), cells: [name] });
  exitOnSignals();
  // Each server has two exit handlers.
  process.setMaxListeners(0);
  try {
    for (const stage of STAGES) add(`\`${stage}\``, await startBudgetServer(stage, valueBytes));
    add('Talus', await TalusServer.startSingle({ poolBytes: BUDGET_POOL_BYTES }));
    if (findProgram('kvrocks') === undefined) report.skipped('kvrocks is not on the PATH');
    else add('Kvrocks', await startKvrocks(BUDGET_POOL_BYTES));
    const keysBefore = (turn: number): number => Math.floor((keys * turn) / TURNS);
    await takeTurns(subjects, (clients, turn) =>
      clients.load({ from: keysBefore(turn), to: keysBefore(turn + 1) }),
    );
    for (const writeShare of [0, 1]) {
      const plan = { connections: RANDOM_CONNECTIONS, writeShare, chooseKey: uniformKeys(keys) };
      await takeTurns(subjects, (clients) =>
        clients.runRandom(plan, (take) => sleep(seconds * 1000).then(take)),
      );
    }
  } finally {
    for (const { server } of subjects) await server.stop();
  }
  const addRow = startTable(report, {
    name: `budget-${valueBytes}`,
    notes: [
      `${keys} keys of ${valueBytes} bytes. CPU time is that of all threads, including the background work after each turn.`,
    ],
    columns: ['Server', 'Load, µs', 'Keys/s', 'GET, µs', 'GETs/s', 'SET, µs', 'SETs/s'],
  });
  for (const { cells } of subjects) addRow(cells);
  failures.check(report, 'clients');
  return report.finish();
}

async function takeTurns(
  subjects: readonly Subject[],
  run: (clients: Clients, turn: number) => Promise<Throughput>,
): Promise<void> {
  const totals = subjects.map((subject) => ({ ...subject, operations: 0, seconds: 0, cpuMs: 0 }));
  for (let turn = 0; turn < TURNS; turn++)
    for (const total of totals) {
      const { pid } = total.server;
      await fillPageCache(total.server);
      const beforeMs = cpuMs(pid);
      const { operations, perSecond } = await run(total.clients, turn);
      await waitUntilIdle([pid], IDLE.pollMs, IDLE.timeoutMs);
      if (turn === 0) continue;
      total.operations += operations;
      total.seconds += operations / perSecond;
      total.cpuMs += cpuMs(pid) - beforeMs;
    }
  for (const total of totals)
    total.cells.push(
      ((1000 * total.cpuMs) / total.operations).toFixed(1),
      (total.operations / total.seconds).toFixed(0),
    );
}
