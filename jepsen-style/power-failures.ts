/**
 * Power failure test. Each round applies load, cuts the power during the load, restarts the nodes and applies
 * load again. It then stops the clients, reads the round's keys through every node, and compares the
 * replicas. Any data loss can therefore be attributed to one power failure.
 *
 * Each round also verifies a sample of older keys. All keys are verified after the last round.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../src/runtime/random.js';
import type { Fault, Nemesis } from './nemesis.js';
import { findDifferences } from './replicas.js';
import { type CheckResult, fail, pass } from './report.js';
import { readBack, type Workload, type WorkloadContext } from './workloads/workload.js';

export interface PowerFailureRun {
  readonly workload: Workload;
  readonly context: WorkloadContext;
  readonly nemesis: Nemesis;
  readonly random: Random;
  readonly print: (line: string) => void;
}

const LOAD_MS_MIN = 800;
const LOAD_MS_SPREAD = 1500;
const LOAD_AFTER_MS = 800;
/** Time for in-flight writes to be applied or dropped after the clients have stopped. */
const SETTLE_MS = 500;
const OLDER_KEYS_PER_ROUND = 1000;

/**
 * Runs all rounds and returns the check results. Continues after a failed round, because its writes must
 * still be checked against the history.
 */
export async function runPowerFailures(
  run: PowerFailureRun,
  faults: readonly Fault[],
): Promise<CheckResult[]> {
  const results: CheckResult[] = [];
  const known = new Set<string>();
  for (const [at, fault] of faults.entries()) {
    await runRound(run, fault);
    const keys = keysToVerify(run, known);
    const round = `power failure ${at + 1} (${fault.kind})`;
    results.push(...(await compare(run, keys, round)));
    run.print(`${round}: ${keys.length} keys read back, replicas compared`);
  }
  results.push(...(await compare(run, [...known], 'at the end')));
  const failed = results.filter(({ verdict }) => verdict !== 'pass');
  if (failed.length > 0) return failed;
  return [
    pass(
      'read-back',
      `${known.size} keys through each node, and after each of ${faults.length} power failures`,
    ),
    pass('replicas', `identical after each of ${faults.length} power failures, and for all keys at the end`),
  ];
}

async function runRound(
  { workload, context, nemesis, random }: PowerFailureRun,
  fault: Fault,
): Promise<void> {
  let isOver = false;
  const clients = workload.drive(context, () => isOver);
  // The promise is awaited below. Until then, a rejection must not terminate the process.
  clients.catch(() => {});
  try {
    await sleep(LOAD_MS_MIN + random.float() * LOAD_MS_SPREAD);
    await nemesis.inject(fault);
    await sleep(LOAD_AFTER_MS);
  } finally {
    isOver = true;
    await clients;
  }
  await sleep(SETTLE_MS);
}

/** Returns the keys written in this round, plus a sample of older keys. */
function keysToVerify({ workload, random }: PowerFailureRun, known: Set<string>): string[] {
  const older = [...known];
  const keys = new Set(workload.keys().filter((key) => !known.has(key)));
  for (const key of keys) known.add(key);
  const sample = Math.min(OLDER_KEYS_PER_ROUND, older.length);
  for (let i = 0; i < sample; i++) keys.add(older[random.below(older.length)]!);
  return [...keys];
}

async function compare(
  { context }: PowerFailureRun,
  keys: readonly string[],
  when: string,
): Promise<CheckResult[]> {
  const readResult = await readBack(context, keys);
  const found = await findDifferences(context.nodes, keys);
  if (found.length === 0) return [readResult];
  return [readResult, fail('replicas', `${when}: replicas differ`, found.join('\n'))];
}
