/**
 * One seed, one run: the world comes up, clients work while faults strike, then everything heals and must be found in order.
 *
 * The end asks for liveness (every slot led, every read answered, within bounded virtual time), for the clients' verdict
 * (checks/judge.ts), for equal replicas (checks/dumps.ts), and for all of that once more after a power cut of every machine.
 */

import type { TableInfo } from '../../src/cluster/topology.js';
import { intervalOf, isByRange, slotOfKey } from '../../src/slot/model/table-layout.js';
import { nextChanceUs } from './activity.js';
import { ASYNC_TABLE, AsyncWorkload } from './async-workload.js';
import { startCensus } from './census.js';
import { compareReplicas } from './checks/dumps.js';
import { judge } from './checks/judge.js';
import { unrest } from './checks/rest.js';
import type { FaultKind, PlannedFault } from './fault-plan.js';
import { isOver } from './moves.js';
import { probe } from './probes.js';
import { QueueWorkload } from './queue-workload.js';
import { scanMeets } from './scan-all.js';
import { type ClientSettings, type Next, SimClient } from './sim-clients.js';
import { type Form, type Scenario, scenarioOf, verifySettings } from './swarm.js';
import { judgeUnits, startUnits } from './unit-clients.js';
import { type Command, foundIn, Workload } from './workload.js';
import { World, type WorldOptions } from './world.js';

export interface RunResult {
  readonly traceHash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly counters: ReadonlyMap<string, number>;
  readonly undecided: number;
  /** Commands answered with what was asked for. */
  readonly answered: number;
  /** Faults that struck, each in words. */
  readonly faults: readonly string[];
}

export class RunFailure extends Error {
  override readonly name = 'RunFailure';
  constructor(
    message: string,
    /** Where the world stood. */
    readonly report: string,
    /** Faults that struck, each in words. */
    readonly faults: readonly string[],
    cause: unknown,
  ) {
    super(message, { cause });
  }
}

const HEAL_MS_MAX = 30_000;
/** The longest timeout of a blocking command, plus the longest request timeout for a request that was lost before the faults ended. */
const BLOCKED_MS_MAX = 2000 + 5500;
const REST_MS_MAX = 10_000;
const READ_ATTEMPTS_MAX = 20;
const FINAL_CLIENT: ClientSettings = { pipeline: 16, thinkUsMax: 2000 };
const ONE_BY_ONE: ClientSettings = { pipeline: 1, thinkUsMax: 20_000 };
const WAITERS = 5;
const COUNTED_KEYS = 40;
/** Less than a client's patience. */
const WAITED_S = 7;
const PUSHER: ClientSettings = { pipeline: 2, thinkUsMax: 150_000 };
/** After the healing clients make so many commands for each answer that is still missing, at most. */
const EXTRA_COMMANDS = 10;

/** A run made smaller than its seed would have it: what is not named is as the seed says. */
export interface RunOptions {
  readonly form?: Form;
  readonly say?: (line: string) => void;
  /** Numbers of the faults that strike. */
  readonly faults?: readonly number[];
  /** Numbers of the clients, from 1. */
  readonly clients?: readonly number[];
  readonly commands?: number;
  readonly turnEach?: boolean;
  /** Of the table. */
  readonly by?: 'range';
  /** The nodes carry the placement manager. */
  readonly isCarried?: boolean;
  /** Every second fault is a change of members, so that nodes leave a group and come back to it. */
  readonly changesMembers?: boolean;
  /** Two of three faults misroute requests, or split or merge slots. The table starts with four slots. */
  readonly misroutes?: boolean;
  /** No random run, but a table that grows under load (growth-world.ts). */
  readonly isGrowing?: boolean;
}

export function simulate(seed: number, options: RunOptions = {}): Promise<RunResult> {
  const { say, turnEach } = options;
  const drawn = scenarioOf(seed, options.form);
  const scenario = restricted({ ...drawn, node: { ...drawn.node, verify: verifySettings(seed) } }, options);
  const world = { seed, scenario, ...(say && { say }), ...(turnEach && { turnEach }) };
  return runWorld(world, (own) => randomRun(own, options));
}

function restricted(scenario: Scenario, options: RunOptions): Scenario {
  const { by, isCarried, misroutes, faults, commands } = options;
  const planned = scenario.faults.map((fault) => ({ ...fault, kind: faultKind(fault, options) }));
  return {
    ...scenario,
    ...(by && { by }),
    ...(isCarried && { isCarried }),
    ...(misroutes && { slots: 4 }),
    faults: planned.filter(({ number }) => faults?.includes(number) ?? true),
    // Smaller than it is, nothing is owed.
    ...(commands !== undefined && { commands, repliesMin: 0 }),
  };
}

function faultKind({ number, kind }: PlannedFault, { changesMembers, misroutes }: RunOptions): FaultKind {
  if (changesMembers && number % 2 === 0) return 'membership';
  return misroutes ? ([kind, 'misroute', 'slots'] as const)[number % 3]! : kind;
}

/** Runs `story` in a world of its own, guarded: whatever goes wrong anywhere comes out as a RunFailure. */
export async function runWorld(
  options: WorldOptions,
  scenario: (world: World) => Promise<number>,
): Promise<RunResult> {
  const world = new World(options);
  probe(world);
  const rejected = (reason: unknown): void => world.scheduler.fail(reason);
  process.on('unhandledRejection', rejected);
  try {
    const undecided = await scenario(world);
    const { scheduler, counters } = world;
    const { eventsRun: events, nowMs: virtualMs, trace } = scheduler;
    const { replied, faults } = world;
    return {
      traceHash: trace.hash,
      events,
      virtualMs,
      counters,
      undecided,
      answered: replied,
      faults: faults.scenario,
    };
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error(String(cause));
    const report = [
      `at ${world.scheduler.nowMs} ms`,
      world.describe(),
      ...world.scheduler.trace.lastEvents(),
    ].join('\n');
    throw new RunFailure(error.message, report, world.faults.scenario, error);
  } finally {
    probe(undefined);
    process.off('unhandledRejection', rejected);
    for (const machine of world.machines) machine.life?.kill();
  }
}

async function randomRun(world: World, options: RunOptions): Promise<number> {
  const { scenario, scheduler } = world;
  const workload = newWorkload(world, scenario);
  await world.start();
  /** Once the world is healed: commands that may be made until enough are answered. */
  let commandsMax: number | undefined;
  const counting = {
    keys: COUNTED_KEYS,
    isAlone: false,
    client: { pipeline: 1, thinkUsMax: 100_000 },
    goesOn: () => commandsMax === undefined,
  };
  if (isCounted(world)) world.clients.push(...(await startCensus(world, counting)));
  const bornUs = scheduler.nowUs;
  const next = (session: string): Next => {
    if (commandsMax !== undefined)
      return mayAsk(world, workload, commandsMax) ? workload.next(session) : undefined;
    const { made } = workload;
    if (made >= scenario.commands) return { againAtUs: bornUs + scenario.lifeUs };
    const atUs = nextChanceUs(scenario.bursts, scheduler.nowUs - bornUs, made) ?? scenario.lifeUs;
    return bornUs + atUs > scheduler.nowUs ? { againAtUs: bornUs + atUs } : workload.next(session);
  };
  scenario.clients.forEach((settings, i) => {
    if (options.clients?.includes(i + 1) === false) return;
    const machine = 1 + (i % scenario.machines);
    world.clients.push(new SimClient(i + 1, machine, world, world.rng(100 + i), settings, next));
  });
  const quick = newAsyncWorkload(world);
  scenario.asyncTable?.clients.forEach((settings, i) => {
    const ask = (): Next => {
      if (commandsMax !== undefined) return undefined;
      const atUs = nextChanceUs(scenario.bursts, scheduler.nowUs - bornUs, quick.made) ?? scenario.lifeUs;
      return bornUs + atUs > scheduler.nowUs ? { againAtUs: bornUs + atUs } : quick.next();
    };
    const [number, machine] = [501 + i, 1 + ((i + 1) % scenario.machines)];
    world.clients.push(new SimClient(number, machine, world, world.rng(number), settings, ask));
  });
  const queues = newQueues(world, () => commandsMax === undefined);
  const units = startUnits(world, bornUs, () => commandsMax === undefined);
  for (const client of world.clients) client.start();
  world.carried?.operate(world.rng(11), () => commandsMax !== undefined);
  world.faults.start(scenario.faults);
  await scheduler.runUntil(bornUs + scenario.lifeUs);
  commandsMax = workload.made + EXTRA_COMMANDS * Math.max(0, scenario.repliesMin - world.replied);
  await healed(world);
  const waiters = world.clients.filter((client) => client.isBlocked);
  await world.wait('blocked clients to get their replies', BLOCKED_MS_MAX, () =>
    waiters.every((client) => !client.isBlocked),
  );
  await world.wait('the clients to finish', HEAL_MS_MAX, () => world.clients.every((client) => client.ended));
  await goesOn(world, workload);
  await asyncGoesOn(world, quick);
  await judgeUnits(world, units);
  if (world.carried !== undefined) world.counted('operators served', world.carried.judge());
  if (queues !== undefined) {
    await nothingIsLeft(world, queues);
    await nobodyWaitsInVain(world, queues);
  }
  return inOrder(world, workload);
}

/** In some worlds; not where somebody flushes. */
function isCounted(world: World): boolean {
  return !world.scenario.workload.flushes && world.rng(9).below(3) === 0;
}

function newAsyncWorkload(world: World): AsyncWorkload {
  const settings = world.scenario.asyncTable ?? { slots: 0, replicas: 1, keys: 1, flushes: false };
  return new AsyncWorkload(settings, world.rng(6), (words, fate) =>
    world.oracles.cutWrites.settled(words, fate),
  );
}

/** Not where somebody flushes: nobody could tell what became of a word. */
function newQueues(world: World, goesOn: () => boolean): QueueWorkload | undefined {
  const { queues, workload, machines } = world.scenario;
  if (queues === undefined || workload.flushes) return undefined;
  const words = new QueueWorkload(queues, world.rng(7));
  const clients = queues.pushers + queues.waiters;
  for (let at = 0; at < clients; at++) {
    const ask = at < queues.pushers ? () => words.push() : () => words.pop();
    const settings = at < queues.pushers ? PUSHER : ONE_BY_ONE;
    const [number, machine] = [701 + at, 1 + (at % machines)];
    const next = (): Next => (goesOn() ? ask() : undefined);
    world.clients.push(new SimClient(number, machine, world, world.rng(number), settings, next));
  }
  return words;
}

/** Who waits for longer than anything may take gets a word as soon as there is one for him. */
async function nobodyWaitsInVain(world: World, queues: QueueWorkload): Promise<void> {
  const { machines } = world.scenario;
  let heard = 0;
  const waiters = Array.from({ length: WAITERS }, (_, at) => {
    let isServed = false;
    const given = (): void => {
      isServed = true;
      heard++;
    };
    // Again where it was refused, because the slot has too much to do.
    const next = (): Next => (isServed ? undefined : queues.waitLong(WAITED_S, given));
    return new SimClient(770 + at, 1 + (at % machines), world, world.rng(770 + at), ONE_BY_ONE, next);
  });
  for (const client of waiters) client.start();
  const push = (): Next => (heard < WAITERS ? queues.push('queue') : undefined);
  const pusher = new SimClient(780, 1, world, world.rng(780), ONE_BY_ONE, push);
  pusher.start();
  await world.wait('each waiting client to get a word', (WAITED_S * 1000) / 2, () => heard === WAITERS);
}

/** Who asks gets what there is, until there is nothing. */
async function nothingIsLeft(world: World, queues: QueueWorkload): Promise<void> {
  for (const kind of ['queue', 'ranking'] as const) {
    let isEmpty = false;
    const ended = (): void => {
      isEmpty = true;
    };
    const next = (): Next => (isEmpty ? undefined : queues.drain(kind, ended));
    const client = new SimClient(790, 1, world, world.rng(790), ONE_BY_ONE, next);
    client.start();
    await world.wait(`each ${kind} to be emptied`, HEAL_MS_MAX, () => client.ended);
  }
  queues.judge();
  world.counted('words given', queues.given);
}

/** Every group of the async table must take a write. */
async function asyncGoesOn(world: World, quick: AsyncWorkload): Promise<void> {
  if (world.scenario.asyncTable === undefined) return;
  const table = tableNamed(world, ASYNC_TABLE);
  for (let slot = 0; slot < table.slots; slot++) {
    let written = false;
    const done = (): void => {
      written = true;
    };
    const next = (): Command | undefined => (written ? undefined : quick.set(keyOfSlot(table, slot), done));
    const settings = { ...ONE_BY_ONE, table: ASYNC_TABLE };
    const client = new SimClient(950 + slot, 1, world, world.rng(950 + slot), settings, next);
    client.start();
    await world.wait(`a write to async slot ${slot}`, HEAL_MS_MAX, () => client.ended && written);
  }
}

function mayAsk(world: World, workload: Workload, commandsMax: number): boolean {
  return world.replied < world.scenario.repliesMin && workload.made < commandsMax;
}

export function newWorkload(world: World, { workload, wallOffsetMsMax }: Scenario): Workload {
  return new Workload(
    {
      history: world.history,
      settings: workload,
      whenMayExpire: (ttlMs, run) => {
        // Slot time follows the clocks of several machines, slewed; a key may die as much too early as they differ.
        const earliestMs = Math.max(0, ttlMs * 0.7 - 3 * wallOffsetMsMax);
        world.scheduler.after(earliestMs * 1000, 'may expire', undefined, run);
      },
    },
    world.rng(5),
  );
}

/** Nothing stands in the way any more: every group must commit a write, and in the end all nodes must come to rest. */
async function goesOn(world: World, workload: Workload): Promise<void> {
  const table = tableNamed(world, 'default');
  for (let slot = 0; slot < table.slots; slot++) {
    let written = false;
    const next = (session: string): Command | undefined => {
      if (written) return undefined;
      const command = workload.set(keyOfSlot(table, slot), session);
      return {
        argv: command.argv,
        settle: (fate, reply) => {
          written = written || fate === 'done';
          command.settle(fate, reply);
        },
      };
    };
    const client = new SimClient(910 + slot, 1, world, world.rng(910 + slot), ONE_BY_ONE, next);
    client.start();
    await world.wait(`a write to slot ${slot}`, HEAL_MS_MAX, () => client.ended && written);
  }
}

async function comesToRest(world: World): Promise<void> {
  const restless = (): string[] =>
    world.machines.flatMap(({ number, node }) => unrest(node!).map((what) => `machine ${number}: ${what}`));
  await world.wait(
    'everything to come to rest',
    REST_MS_MAX,
    () => restless().length === 0,
    () => restless().join('\n'),
  );
}

/** Keys that only this asks for. */
function keyOfSlot(table: TableInfo, slot: number): string {
  if (isByRange(table)) return `${intervalOf(table, slot).from}!reg`;
  for (let number = 0; ; number++) {
    const key = `reg-of-slot${number}`;
    if (slotOfKey(table, Buffer.from(key)) === slot) return key;
  }
}

function tableNamed({ placement }: World, name: string): TableInfo {
  return placement.topology!.tables.find((table) => table.name === name)!;
}

export async function healed(world: World): Promise<void> {
  world.faults.heal();
  for (const machine of world.machines) world.bootIfDown(machine);
  await world.wait('operators to have what they asked for', HEAL_MS_MAX, () => isOver(world.placement));
  await world.wait('all replicas to be equal', HEAL_MS_MAX, () => world.allEqual());
}

/** Everything acknowledged is there, everywhere, also after the lights went out. Resolves with the number of undecided keys. */
export async function inOrder(world: World, workload: Workload): Promise<number> {
  // Of what may expire nothing is left when its time has certainly come.
  await world.scheduler.runUntil(world.scheduler.nowUs + expiryUs(world.scenario) + world.sleptMs * 1000);
  for (const { number } of world.machines) await readEverything(world, workload, 901, number);
  await world.wait('all replicas to be equal', HEAL_MS_MAX, () => world.allEqual());
  await comesToRest(world);
  const before = await compareReplicas(world);
  for (const { life, node } of world.machines) world.oracles.cutWrites.judgeCounts(life!.ownerId, node!);
  world.oracles.cutWrites.judgeLosses();
  for (const machine of world.machines) world.endMachine(machine, 'drop');
  await healed(world);
  await scanMeets(world, await readEverything(world, workload, 902));
  await world.wait('all replicas to be equal', HEAL_MS_MAX, () => world.allEqual());
  const after = await compareReplicas(world);
  for (const [groupId, rows] of before) {
    if (after.get(groupId)?.size !== rows.size)
      throw new Error(`group ${groupId}: keys came or went while nobody wrote`);
  }
  const verdict = judge(world.history);
  if (verdict.faults.length > 0) throw new Error(verdict.faults.join('\n'));
  world.counted('keys judged', verdict.keys);
  return verdict.undecided.length;
}

function expiryUs({ workload, wallOffsetMsMax }: Scenario): number {
  return (workload.ttlMsMax * 1.5 + 3 * wallOffsetMsMax + 500) * 1000;
}

/** Reads each key through this machine, or any, until it is answered: now nothing may stand in the way. Resolves with those that there are. */
async function readEverything(
  world: World,
  workload: Workload,
  purpose: number,
  machine?: number,
): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  const rng = world.rng(purpose);
  const waiting = new Set(world.history.keys.keys());
  const attempts = new Map<string, number>();
  const queue = [...waiting];
  const again = (key: string): void => {
    const made = (attempts.get(key) ?? 0) + 1;
    attempts.set(key, made);
    if (made > READ_ATTEMPTS_MAX) throw new Error(`GET ${key} is still refused`);
    queue.push(key);
  };
  const next = (session: string): Command | undefined => {
    const key = queue.shift();
    if (key === undefined) return undefined;
    const command = workload.get(key, session);
    return {
      argv: command.argv,
      settle: (fate, reply) => {
        command.settle(fate, reply);
        if (fate !== 'done') return again(key);
        if (key.startsWith('ttl') && reply!.kind !== 'null')
          throw new Error(`${key} is alive after its time`);
        waiting.delete(key);
        if (foundIn(key, reply!) !== null) found.add(key.split('/')[0]!);
      },
    };
  };
  let client: SimClient | undefined;
  await world.wait('every key to be read', HEAL_MS_MAX, () => {
    if (queue.length > 0 && (client === undefined || client.ended)) {
      const through = machine ?? 1 + rng.below(world.machines.length);
      client = new SimClient(purpose + 1000 * (machine ?? 0), through, world, rng, FINAL_CLIENT, next);
      client.start();
    }
    return waiting.size === 0;
  });
  client?.stop();
  return found;
}
