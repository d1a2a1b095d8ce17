/**
 * Runs one seed of the deterministic simulator: starts a cluster, runs clients while faults are injected,
 * heals the cluster, and verifies it.
 *
 * The final verification checks liveness (every slot gets a leader and every read succeeds within a limit of
 * virtual time), the client history (`checks/history-checker.ts`) and replica equality (`checks/dumps.ts`).
 * It repeats the reads and the comparison after a power failure of all machines.
 */

import type { TableInfo } from '../../src/cluster/topology.js';
import { intervalOf, isByRange, slotOfKey } from '../../src/slot/model/table-layout.js';
import { nextSendTimeUs } from './activity.js';
import { areOperationsDone } from './admin-operations.js';
import { ASYNC_TABLE, AsyncWorkload } from './async-workload.js';
import { compareReplicas } from './checks/dumps.js';
import { checkHistory } from './checks/history-checker.js';
import { pendingWork } from './checks/pending-work.js';
import type { FaultKind, PlannedFault } from './fault-plan.js';
import { startKeyCountClients } from './key-count-workload.js';
import { planUpgrade } from './mixed-cluster.js';
import { setProbeListener } from './probes.js';
import { QueueWorkload } from './queue-workload.js';
import { assertScanFinds } from './scan-all.js';
import { type Form, generateScenario, type Scenario, verifySettings } from './scenario.js';
import { type ClientSettings, type NextAction, SimClient } from './sim-client.js';
import { SimCluster, type SimClusterOptions } from './sim-cluster.js';
import { StrictClients } from './strict-clients.js';
import { checkTxns, startTxnClients } from './txn-clients.js';
import { type Command, parseReadResult, Workload } from './workload.js';

export interface RunResult {
  readonly traceHash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly counters: ReadonlyMap<string, number>;
  readonly undecided: number;
  /** Number of commands that succeeded. */
  readonly answered: number;
  /** A description of each injected fault. */
  readonly faults: readonly string[];
}

export class RunFailure extends Error {
  override readonly name = 'RunFailure';
  constructor(
    message: string,
    /** The state of the cluster at the time of the failure. */
    readonly report: string,
    /** A description of each injected fault. */
    readonly faults: readonly string[],
    cause: unknown,
  ) {
    super(message, { cause });
  }
}

const HEAL_MS_MAX = 30_000;
/**
 * The longest timeout of a blocking command, plus the longest request timeout for a request that was lost
 * before the faults ended.
 */
const BLOCKED_MS_MAX = 2000 + 5500;
const IDLE_MS_MAX = 10_000;
const READ_ATTEMPTS_MAX = 20;
const FINAL_CLIENT: ClientSettings = { pipeline: 16, thinkUsMax: 2000 };
const UNPIPELINED: ClientSettings = { pipeline: 1, thinkUsMax: 20_000 };
const DRAIN_BATCH_VALUES = 200;
const WAITERS = 5;
const COUNTED_KEYS = 40;
/** Shorter than a client's reply timeout. */
const BLOCK_SECONDS = 7;
const PUSHER: ClientSettings = { pipeline: 2, thinkUsMax: 150_000 };
/** After healing, clients may send up to this many extra commands for each reply that is still required. */
const EXTRA_COMMANDS = 10;
const STRICT_VOLLEYS_FACTOR = 5;

/** Options of a run. Anything that is not set is derived from the seed. */
export interface RunOptions {
  readonly form?: Form;
  readonly logLine?: (line: string) => void;
  /** Numbers of the faults to inject. */
  readonly faults?: readonly number[];
  /** Numbers of the clients to run, starting at 1. */
  readonly clients?: readonly number[];
  readonly commands?: number;
  readonly turnEach?: boolean;
  /** Uses a range-partitioned table. */
  readonly by?: 'range';
  /** Uses the built-in PM. */
  readonly isCarried?: boolean;
  /** Makes every second fault a membership change, so that nodes leave groups and rejoin them. */
  readonly changesMembers?: boolean;
  /** Two of three faults misroute requests, or split or merge slots. The table starts with four slots. */
  readonly misroutes?: boolean;
  /** Runs much more of the `strict` workload, and less of the others. The table starts with four slots. */
  readonly isStrict?: boolean;
  /** Starts at the previous feature level (`mixed-cluster.ts`). */
  readonly isMixed?: boolean;
  /** Runs the auto-split scenario (`auto-split-scenario.ts`) instead of a random run. */
  readonly isGrowing?: boolean;
  /** Runs the failover scenario (`failover-scenario.ts`) instead of a random run. */
  readonly failsOver?: boolean;
  /** Runs the test of all features (`everything-scenario.ts`) instead of a random run. */
  readonly testsEverything?: boolean;
  /** Runs the focused scenario with this name (`focused/scenarios.ts`) instead of a random run. */
  readonly focus?: string;
}

export function simulate(seed: number, options: RunOptions = {}): Promise<RunResult> {
  const { logLine, turnEach } = options;
  const generated = generateScenario(seed, options.form);
  const scenario = applyOptions(
    { ...generated, node: { ...generated.node, verify: verifySettings(seed) } },
    options,
  );
  const clusterOptions = { seed, scenario, ...(logLine && { logLine }), ...(turnEach && { turnEach }) };
  return runSimulation(clusterOptions, (own) => {
    if (options.isMixed) planUpgrade(own, seed);
    return randomRun(own, options);
  });
}

function applyOptions(scenario: Scenario, options: RunOptions): Scenario {
  const { by, isCarried, misroutes, faults, commands } = options;
  const planned = scenario.faults.map((fault) => ({ ...fault, kind: faultKind(fault, options) }));
  return {
    ...scenario,
    ...(by && { by }),
    ...(isCarried && { isCarried }),
    ...(misroutes && { slots: 4 }),
    ...(options.isStrict && mostlyStrict(scenario)),
    // At the previous level, each slot is flushed on its own, which the checkers would report as a torn transaction.
    ...(options.isMixed && { workload: { ...scenario.workload, flushes: false } }),
    faults: planned.filter(({ number }) => faults?.includes(number) ?? true),
    // A shrunk run has no minimum number of replies.
    ...(commands !== undefined && { commands, repliesMin: 0 }),
  };
}

function mostlyStrict({ strict, node }: Scenario): Partial<Scenario> {
  // A small limit would reject most of each pipeline. Ordinary runs cover that.
  const slot = { ...node.slot, outstandingRequestsMax: 1000 };
  const volleys = STRICT_VOLLEYS_FACTOR * strict!.volleys;
  return {
    slots: 4,
    node: { ...node, slot },
    strict: { ...strict!, volleys },
    asyncTable: undefined,
    queues: undefined,
    distTxns: undefined,
  };
}

function faultKind({ number, kind }: PlannedFault, options: RunOptions): FaultKind {
  const { changesMembers, misroutes, isStrict } = options;
  if (isStrict && number % 4 === 0) return number % 8 === 0 ? 'membership' : 'slots';
  if (changesMembers && number % 2 === 0) return 'membership';
  return misroutes ? ([kind, 'misroute', 'slots'] as const)[number % 3]! : kind;
}

/**
 * Runs `scenario` in a new simulated cluster. Any error, including an unhandled rejection, is thrown as a
 * `RunFailure`.
 */
export async function runSimulation(
  options: SimClusterOptions,
  scenario: (sim: SimCluster) => Promise<number>,
): Promise<RunResult> {
  const sim = new SimCluster(options);
  setProbeListener(sim);
  const rejected = (reason: unknown): void => sim.scheduler.fail(reason);
  process.on('unhandledRejection', rejected);
  try {
    const undecided = await scenario(sim);
    const { scheduler, counters } = sim;
    const { eventsRun: events, nowMs: virtualMs, trace } = scheduler;
    const { replied, faults } = sim;
    return {
      traceHash: trace.hash,
      events,
      virtualMs,
      counters,
      undecided,
      answered: replied,
      faults: faults.transcript,
    };
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error(String(cause));
    const report = [`at ${sim.scheduler.nowMs} ms`, sim.describe(), ...sim.scheduler.trace.lastEvents()].join(
      '\n',
    );
    throw new RunFailure(error.message, report, sim.faults.transcript, error);
  } finally {
    setProbeListener(undefined);
    process.off('unhandledRejection', rejected);
    for (const machine of sim.machines) machine.proc?.kill();
  }
}

async function randomRun(sim: SimCluster, options: RunOptions): Promise<number> {
  const { scenario, scheduler } = sim;
  const workload = newWorkload(sim, scenario);
  await sim.start();
  /**
   * Set after healing: the total number of commands that clients may send to reach the required number of
   * replies.
   */
  let commandsMax: number | undefined;
  const counting = {
    keys: COUNTED_KEYS,
    hasNoOtherKeys: false,
    client: { pipeline: 1, thinkUsMax: 100_000 },
    shouldContinue: () => commandsMax === undefined,
  };
  if (hasKeyCountClients(sim)) sim.clients.push(...(await startKeyCountClients(sim, counting)));
  const startUs = scheduler.nowUs;
  const strict = new StrictClients(sim, scenario.strict!);
  const generate = (session: string): Command => strict.observeFlush(workload.next(session));
  const next = (session: string): NextAction => {
    if (commandsMax !== undefined) return maySend(sim, workload, commandsMax) ? generate(session) : undefined;
    const { commandCount } = workload;
    if (commandCount >= scenario.commands) return { againAtUs: startUs + scenario.runDurationUs };
    const atUs =
      nextSendTimeUs(scenario.bursts, scheduler.nowUs - startUs, commandCount) ?? scenario.runDurationUs;
    return startUs + atUs > scheduler.nowUs ? { againAtUs: startUs + atUs } : generate(session);
  };
  scenario.clients.forEach((settings, i) => {
    if (options.clients?.includes(i + 1) === false) return;
    const machine = 1 + (i % scenario.machines);
    sim.clients.push(new SimClient(i + 1, machine, sim, sim.rng(100 + i), settings, next));
  });
  const asyncWorkload = newAsyncWorkload(sim, startUs, () => commandsMax === undefined);
  sim.clients.push(...strict.createClients(startUs, () => commandsMax === undefined));
  const queues = newQueues(sim, () => commandsMax === undefined);
  const txnWorkload = startTxnClients(sim, startUs, () => commandsMax === undefined);
  for (const client of sim.clients) client.start();
  sim.builtInPm?.startOperator(sim.rng(11), () => commandsMax !== undefined);
  sim.faults.start(scenario.faults);
  await scheduler.runUntil(startUs + scenario.runDurationUs);
  commandsMax = workload.commandCount + EXTRA_COMMANDS * Math.max(0, scenario.repliesMin - sim.replied);
  await healAndConverge(sim);
  const waiters = sim.clients.filter((client) => client.isBlocked);
  await sim.wait('blocked clients to get their replies', BLOCKED_MS_MAX, () =>
    waiters.every((client) => !client.isBlocked),
  );
  await sim.wait('the clients to finish', HEAL_MS_MAX, () => sim.clients.every((client) => client.ended));
  await checkWritable(sim, workload);
  await checkAsyncWritable(sim, asyncWorkload);
  await checkTxns(sim, txnWorkload);
  await strict.check();
  if (sim.builtInPm !== undefined)
    sim.counted('operator requests acknowledged', sim.builtInPm.checkDecisions());
  if (queues !== undefined) {
    await drainQueues(sim, queues);
    await checkBlockedClientsAreServed(sim, queues);
  }
  return verifyFinalState(sim, workload);
}

/** Enables the key count workload for some seeds, but never together with flushes. */
function hasKeyCountClients(sim: SimCluster): boolean {
  return !sim.scenario.workload.flushes && sim.rng(9).below(3) === 0;
}

/** Adds the clients of the async table, if there is one. */
function newAsyncWorkload(sim: SimCluster, startUs: number, shouldContinue: () => boolean): AsyncWorkload {
  const { scenario, scheduler } = sim;
  const table = scenario.asyncTable ?? { slots: 0, replicas: 1, keys: 1, flushes: false, clients: [] };
  const asyncWorkload = new AsyncWorkload(table, sim.rng(6), (values, outcome) =>
    sim.invariants.lostWrites.settled(values, outcome),
  );
  const next = (): NextAction => {
    if (!shouldContinue()) return undefined;
    const atUs =
      nextSendTimeUs(scenario.bursts, scheduler.nowUs - startUs, asyncWorkload.commandCount) ??
      scenario.runDurationUs;
    return startUs + atUs > scheduler.nowUs ? { againAtUs: startUs + atUs } : asyncWorkload.next();
  };
  table.clients.forEach((settings, i) => {
    const [number, machine] = [501 + i, 1 + ((i + 1) % scenario.machines)];
    sim.clients.push(new SimClient(number, machine, sim, sim.rng(number), settings, next));
  });
  return asyncWorkload;
}

/**
 * Starts the queue clients. They are skipped if the workload flushes, because lost values could not be
 * detected.
 */
function newQueues(sim: SimCluster, shouldContinue: () => boolean): QueueWorkload | undefined {
  const { queues, workload, machines } = sim.scenario;
  if (queues === undefined || workload.flushes) return undefined;
  const queueWorkload = new QueueWorkload(queues, sim.rng(7));
  const clients = queues.pushers + queues.waiters;
  for (let at = 0; at < clients; at++) {
    const nextCommand = at < queues.pushers ? () => queueWorkload.push() : () => queueWorkload.pop();
    const settings = at < queues.pushers ? PUSHER : UNPIPELINED;
    const [number, machine] = [701 + at, 1 + (at % machines)];
    const next = (): NextAction => (shouldContinue() ? nextCommand() : undefined);
    sim.clients.push(new SimClient(number, machine, sim, sim.rng(number), settings, next));
  }
  return queueWorkload;
}

/** Checks that blocked clients are served as soon as values are available, well before their timeout. */
async function checkBlockedClientsAreServed(sim: SimCluster, queues: QueueWorkload): Promise<void> {
  const { machines } = sim.scenario;
  let served = 0;
  const waiters = Array.from({ length: WAITERS }, (_, at) => {
    let isServed = false;
    const onDelivered = (): void => {
      isServed = true;
      served++;
    };
    // Retry if the slot is overloaded and rejects the command.
    const next = (): NextAction => (isServed ? undefined : queues.waitLong(BLOCK_SECONDS, onDelivered));
    return new SimClient(770 + at, 1 + (at % machines), sim, sim.rng(770 + at), UNPIPELINED, next);
  });
  for (const client of waiters) client.start();
  const push = (): NextAction => (served < WAITERS ? queues.push('queue') : undefined);
  const pusher = new SimClient(780, 1, sim, sim.rng(780), UNPIPELINED, push);
  pusher.start();
  await sim.wait('each blocked client to get a value', (BLOCK_SECONDS * 1000) / 2, () => served === WAITERS);
}

/** Pops until all queues are empty, and checks that no value was lost. */
async function drainQueues(sim: SimCluster, queues: QueueWorkload): Promise<void> {
  for (const kind of ['queue', 'ranking'] as const) {
    let isEmpty = false;
    const ended = (): void => {
      isEmpty = true;
    };
    const next = (): NextAction => (isEmpty ? undefined : queues.drain(kind, ended));
    const client = new SimClient(790, 1, sim, sim.rng(790), UNPIPELINED, next);
    client.start();
    // The backlog can be long, so the limit applies to each batch. The loop ends because no value is delivered twice.
    while (!client.ended) {
      const target = queues.deliveredCount + DRAIN_BATCH_VALUES;
      const hasProgressed = (): boolean => client.ended || queues.deliveredCount >= target;
      await sim.wait(`the next values of each ${kind}`, HEAL_MS_MAX, hasProgressed);
    }
  }
  queues.check();
  sim.counted('queue values delivered', queues.deliveredCount);
}

/** Checks that every group of the async table accepts a write. */
async function checkAsyncWritable(sim: SimCluster, asyncWorkload: AsyncWorkload): Promise<void> {
  if (sim.scenario.asyncTable === undefined) return;
  const table = tableNamed(sim, ASYNC_TABLE);
  for (let slot = 0; slot < table.slots; slot++) {
    let written = false;
    const done = (): void => {
      written = true;
    };
    const next = (): Command | undefined =>
      written ? undefined : asyncWorkload.set(keyOfSlot(table, slot), done);
    const settings = { ...UNPIPELINED, table: ASYNC_TABLE };
    const client = new SimClient(950 + slot, 1, sim, sim.rng(950 + slot), settings, next);
    client.start();
    await sim.wait(`a write to async slot ${slot}`, HEAL_MS_MAX, () => client.ended && written);
  }
}

function maySend(sim: SimCluster, workload: Workload, commandsMax: number): boolean {
  return sim.replied < sim.scenario.repliesMin && workload.commandCount < commandsMax;
}

export function newWorkload(sim: SimCluster, { workload, wallOffsetMsMax }: Scenario): Workload {
  return new Workload(
    {
      history: sim.history,
      settings: workload,
      whenMayExpire: (ttlMs, run) => {
        // Slot time is slewed toward the clocks of several machines, so a key may expire early by as much as
        // they differ.
        const earliestMs = Math.max(0, ttlMs * 0.7 - 3 * wallOffsetMsMax);
        sim.scheduler.after(earliestMs * 1000, 'may expire', undefined, run);
      },
    },
    sim.rng(5),
  );
}

/** Checks that every group of the default table commits a write after the faults have ended. */
async function checkWritable(sim: SimCluster, workload: Workload): Promise<void> {
  const table = tableNamed(sim, 'default');
  for (let slot = 0; slot < table.slots; slot++) {
    let written = false;
    const next = (session: string): Command | undefined => {
      if (written) return undefined;
      const command = workload.set(keyOfSlot(table, slot), session);
      return {
        argv: command.argv,
        settle: (outcome, reply) => {
          written = written || outcome === 'done';
          command.settle(outcome, reply);
        },
      };
    };
    const client = new SimClient(910 + slot, 1, sim, sim.rng(910 + slot), UNPIPELINED, next);
    client.start();
    await sim.wait(`a write to slot ${slot}`, HEAL_MS_MAX, () => client.ended && written);
  }
}

async function waitUntilIdle(sim: SimCluster): Promise<void> {
  const pending = (): string[] =>
    sim.machines.flatMap(({ number, node }) =>
      pendingWork(node!).map((what) => `machine ${number}: ${what}`),
    );
  await sim.wait(
    'all nodes to become idle',
    IDLE_MS_MAX,
    () => pending().length === 0,
    () => pending().join('\n'),
  );
}

/** Returns a key in the given slot that no workload uses. */
function keyOfSlot(table: TableInfo, slot: number): string {
  if (isByRange(table)) return `${intervalOf(table, slot).from}!reg`;
  for (let number = 0; ; number++) {
    const key = `reg-of-slot${number}`;
    if (slotOfKey(table, Buffer.from(key)) === slot) return key;
  }
}

function tableNamed({ placement }: SimCluster, name: string): TableInfo {
  return placement.topology!.tables.find((table) => table.name === name)!;
}

export async function healAndConverge(sim: SimCluster): Promise<void> {
  sim.faults.heal();
  for (const machine of sim.machines) sim.bootIfDown(machine);
  await sim.wait('admin operations to finish', HEAL_MS_MAX, () => areOperationsDone(sim.placement));
  await sim.wait('all replicas to be equal', HEAL_MS_MAX, () => sim.hasConverged());
}

/**
 * Verifies that every acknowledged write is on every replica, before and after a power failure. Resolves with
 * the number of undecided keys.
 */
export async function verifyFinalState(sim: SimCluster, workload: Workload): Promise<number> {
  // Wait until every key with a TTL must have expired.
  await sim.scheduler.runUntil(sim.scheduler.nowUs + expiryUs(sim.scenario) + sim.suspendedMs * 1000);
  for (const { number } of sim.machines) await readEverything(sim, workload, 901, number);
  await sim.wait('all replicas to be equal', HEAL_MS_MAX, () => sim.hasConverged());
  await waitUntilIdle(sim);
  const before = await compareReplicas(sim);
  for (const { proc, node } of sim.machines) sim.invariants.lostWrites.checkCounts(proc!.ownerId, node!);
  sim.invariants.lostWrites.checkLosses();
  for (const machine of sim.machines) sim.stopMachine(machine, 'drop');
  await healAndConverge(sim);
  await assertScanFinds(sim, await readEverything(sim, workload, 902));
  await sim.wait('all replicas to be equal', HEAL_MS_MAX, () => sim.hasConverged());
  const after = await compareReplicas(sim);
  for (const [groupId, rows] of before) {
    if (after.get(groupId)?.size !== rows.size)
      throw new Error(`group ${groupId}: the number of rows changed without a write`);
  }
  const verdict = checkHistory(sim.history);
  if (verdict.violations.length > 0) throw new Error(verdict.violations.join('\n'));
  sim.counted('keys checked', verdict.keys);
  return verdict.undecided.length;
}

function expiryUs({ workload, wallOffsetMsMax }: Scenario): number {
  return (workload.ttlMsMax * 1.5 + 3 * wallOffsetMsMax + 500) * 1000;
}

/**
 * Reads every key through the given machine, or a random one, and retries until the read succeeds. Resolves
 * with the keys that exist.
 */
async function readEverything(
  sim: SimCluster,
  workload: Workload,
  purpose: number,
  machine?: number,
): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  const rng = sim.rng(purpose);
  const waiting = new Set(sim.history.keys.keys());
  const attempts = new Map<string, number>();
  const queue = [...waiting];
  const again = (key: string): void => {
    const attempt = (attempts.get(key) ?? 0) + 1;
    attempts.set(key, attempt);
    if (attempt > READ_ATTEMPTS_MAX) throw new Error(`GET ${key} is still rejected`);
    queue.push(key);
  };
  const next = (session: string): Command | undefined => {
    const key = queue.shift();
    if (key === undefined) return undefined;
    const command = workload.get(key, session);
    return {
      argv: command.argv,
      settle: (outcome, reply) => {
        command.settle(outcome, reply);
        if (outcome !== 'done') return again(key);
        if (key.startsWith('ttl') && reply!.kind !== 'null')
          throw new Error(`${key} exists after its expiry`);
        waiting.delete(key);
        if (parseReadResult(key, reply!) !== null) found.add(key.split('/')[0]!);
      },
    };
  };
  let client: SimClient | undefined;
  await sim.wait('every key to be read', HEAL_MS_MAX, () => {
    if (queue.length > 0 && (client === undefined || client.ended)) {
      const through = machine ?? 1 + rng.below(sim.machines.length);
      client = new SimClient(purpose + 1000 * (machine ?? 0), through, sim, rng, FINAL_CLIENT, next);
      client.start();
    }
    return waiting.size === 0;
  });
  client?.stop();
  return found;
}
