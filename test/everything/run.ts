/**
 * One run of the randomized test of all features (docs/internals/everything.md). It alternates between playing a
 * round of concurrent operations, often during an event, and checking the replies against the model.
 */
import assert from 'node:assert/strict';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { show } from '../commands/harness.js';
import { pick } from '../sim/scenario.js';
import { CREATE_USER } from './acl.js';
import { Audit } from './audit.js';
import { describe } from './checker.js';
import { Client } from './client.js';
import type { Keyspace } from './keyspace.js';
import { type Model, otherDatabaseOf } from './model.js';
import { type Command, commandsOf, keysOf, type Observation, type Operation } from './operations.js';
import { Operator, POLICIES, SIZE_REPORT_MS, type Trigger } from './operator.js';
import { Oracle } from './oracle.js';
import { describePlan, type Feature, oneIn, type Plan, times, uses } from './plan.js';
import { itemsOf, textOf } from './replies.js';
import { CLIENTS, type Round, type RoundContext, RoundGenerator, SHORT_TTL_MS } from './rounds.js';
import type { TableSpec, Target } from './target.js';

/** How far the clocks of two slots may be apart. */
const CLOCK_MARGIN_MS = 150;
/** Long enough for the periodic work of a node, such as eviction, to run a few times. */
const IDLE_MS = 350;

/** For each table, the largest value that each key may have had during a round. */
type Peaks = ReadonlyMap<string, Keyspace>;

export interface RunObserver {
  /** Called while no client writes. The model knows the tables, and no event is about to undo their writes. */
  betweenRounds(tables: readonly TableSpec[], states: readonly Model[]): Promise<void>;
}

export class EverythingRun {
  private readonly random: Random;
  private readonly oracle: Oracle;
  private readonly clients: readonly Client[];
  private readonly admin: Client;
  private readonly operator: Operator;
  private readonly audit: Audit;
  private readonly rounds: RoundGenerator;
  private position = 0;
  /** Deleted data counts toward a limit until its slot has reported its new size. */
  private recentPeaks: { readonly peaks: Peaks; readonly untilMs: number }[] = [];

  constructor(
    private readonly target: Target,
    private readonly plan: Plan,
  ) {
    const random = seededRandom(plan.seed, 0xa12);
    const isRestricted = (at: number): boolean => at === CLIENTS - 1 && plan.features.has('acl');
    this.random = random;
    this.oracle = new Oracle(target);
    this.clients = times(CLIENTS, (at) => new Client(target, random, at + 1, isRestricted(at)));
    this.admin = new Client(target, random, 0);
    this.operator = new Operator(target, plan, random, this.admin, this.oracle);
    this.audit = new Audit(target, this.admin, this.oracle);
    this.rounds = new RoundGenerator(plan, seededRandom(plan.seed, 0xa13));
  }

  /** Resolves with the model, which the final contents have matched. */
  async run(observer?: RunObserver): Promise<Model> {
    const { operator, audit, plan, oracle } = this;
    this.target.log(describePlan(plan));
    if (plan.features.has('acl')) await this.admin.query('default', CREATE_USER);
    await operator.setUp();
    for (let round = 0; round < plan.rounds; round++) {
      await this.step(pick(this.random, operator.tables));
      await audit.resolve();
      if (operator.isDisturbed && oneIn(this.random, plan.roundsPerEvent)) await operator.settle();
      if (!operator.isDisturbed) await operator.resetUnknownTables();
      const isDurable = ({ name, isAsync }: TableSpec) =>
        oracle.knows(name) && !(isAsync && operator.isDisturbed);
      await observer?.betweenRounds(operator.tables.filter(isDurable), oracle.states);
    }
    await operator.settle();
    await operator.resetUnknownTables();
    for (const table of operator.tables) {
      await audit.checkContents(table.name);
      await audit.checkScans(table);
    }
    const { name } = pick(this.random, operator.tables);
    if (plan.features.has('scripts')) await audit.checkStoredCode(name);
    if (plan.features.has('indexes')) await audit.checkAlteredIndex(name);
    for (const client of [this.admin, ...this.clients]) client.close();
    return this.oracle.model;
  }

  /** Leaves the cluster ready for another run. */
  tearDown(): Promise<void> {
    return this.operator.tearDown();
  }

  private uses(feature: Feature, odds: number): boolean {
    return uses(this.plan, this.random, feature, odds);
  }

  private async step(table: TableSpec): Promise<void> {
    const { rounds, oracle } = this;
    const tables = this.operator.tables.map(({ name }) => name);
    const context: RoundContext = { model: oracle.model, table: table.name, tables };
    if (!oracle.knows(table.name)) return this.play(table, rounds.mixed(context));
    if (this.uses('idle keys', 8)) return this.play(table, rounds.idleKeys(context));
    if (this.uses('size limits', 30)) return this.evict(table);
    if (this.uses('expiry', 12)) return this.expire(table, rounds.expiring(context));
    if (this.uses('indexes', 4)) {
      await this.play(table, oneIn(this.random, 2) ? rounds.redefining(context) : rounds.loading(context));
      return this.audit.checkIndexes(table.name);
    }
    if (oracle.model.indexes(table.name).size > 0 && this.uses('indexes', 10)) {
      (await this.prepareEvents(table))();
      return this.audit.checkIndexes(table.name);
    }
    if (!oneIn(this.random, 20)) return this.play(table, rounds.mixed(context));
    (await this.prepareEvents(table))();
    if (oracle.knows(table.name)) await this.audit.checkScans(table);
  }

  /** Prepares up to two events. */
  private async prepareEvents(table: TableSpec): Promise<Trigger> {
    const triggers: Trigger[] = [];
    // A kill is over in an instant, so it needs more attempts than the other events to hit a narrow window.
    const events = this.plan.events.flatMap((kind) => (kind === 'kill' ? [kind, kind] : [kind]));
    const count = oneIn(this.random, this.plan.roundsPerEvent) ? pick(this.random, [1, 1, 2]) : 0;
    while (triggers.length < count)
      triggers.push(await this.operator.prepare(pick(this.random, events), table));
    return () => {
      for (const trigger of triggers.splice(0)) trigger();
    };
  }

  private async play(table: TableSpec, round: Round): Promise<void> {
    const { target, random, operator } = this;
    const operations = round.flat(2);
    const peaks = this.plan.features.has('size limits') && (await this.makeRoom(operations));
    // A follower of an async table may lack acknowledged writes.
    const select = (client: Client) =>
      client.select(table.name, !table.isAsync && this.uses('follower reads', 3));
    const clients = this.clients.slice(0, round.length);
    await Promise.all(clients.map(select));
    const trigger = await this.prepareEvents(table);
    // The events start when a random operation is sent or completes, or when the most complex one completes.
    const triggerAt = oneIn(random, 3) ? this.position + random.below(2 * operations.length) : undefined;
    const [mostComplex] = operations.toSorted((one, other) => complexityOf(other) - complexityOf(one));
    const tick = (completed?: Operation): number => {
      if (triggerAt === undefined ? completed === mostComplex : this.position === triggerAt) trigger();
      return this.position++;
    };
    const observations: Observation[] = [];
    const observe = async (caller: Client, operation: Operation): Promise<void> => {
      const start = tick();
      const result = await caller.perform(operation);
      observations.push({ caller, operation, result, start, end: tick(operation) });
      target.log(describe(observations.at(-1)!));
    };
    const runClient = async (client: Client, at: number): Promise<void> => {
      for (const pipeline of round[at]!) {
        await target.sleep(random.float() ** 2 * 3);
        if (client.isConnected) await Promise.all(pipeline.map((operation) => observe(client, operation)));
      }
      if (oneIn(random, 10)) client.close();
    };
    await Promise.all(clients.map(runClient));
    if (peaks) this.recentPeaks.push({ peaks, untilMs: target.wallMs() + SIZE_REPORT_MS });
    this.oracle.check(observations, target.isPunctual && !operator.isDisturbed);
    if (observations.some(({ result }) => result.kind === 'unknown')) await operator.settle();
    if (oneIn(random, 4 * this.plan.roundsPerEvent)) await target.sleep(IDLE_MS);
  }

  /** Raises the limits above any size that the operations can lead to. */
  private async makeRoom(operations: readonly Operation[]): Promise<Peaks> {
    const { oracle, operator } = this;
    const peaks = new Map(operator.tables.map(({ name }) => [name, oracle.model.keyspace(name)]));
    const commands = operations.flatMap(commandsOf);
    // The order of the commands is not known yet, so several are tried.
    for (const order of [[...commands, ...commands], commands.toReversed(), ...operations.map(commandsOf)]) {
      const trial = oracle.model.fork();
      for (const one of order) {
        trial.run(this.admin, one);
        for (const [table, peak] of peaks) peaks.set(table, peak.withLargerValuesOf(trial.keyspace(table)));
      }
    }
    for (const one of [...commands, ...commands]) carryPeak(peaks, one);
    this.recentPeaks = this.recentPeaks.filter(({ untilMs }) => untilMs > this.target.wallMs());
    for (const [table, peak] of peaks) {
      const recent = this.recentPeaks.flatMap((round) => round.peaks.get(table) ?? []);
      await operator.makeRoom(table, recent.reduce((all, one) => all.withLargerValuesOf(one), peak).bytesMax);
    }
    return peaks;
  }

  private async expire(table: TableSpec, round: Round): Promise<void> {
    await this.play(table, round);
    await this.whileWatching(table.name, () => this.target.sleep(SHORT_TTL_MS + CLOCK_MARGIN_MS));
    for (const state of this.oracle.states) state.advance(SHORT_TTL_MS + 1);
  }

  /** Lowers the limit for a while. Keys may disappear as the policy allows, and nothing else may change. */
  private async evict(table: TableSpec): Promise<void> {
    const { target, oracle, operator } = this;
    const { name } = table;
    await this.audit.checkContents(name);
    const { records, bytesMax } = oracle.model.keyspace(name);
    const policy = pick(this.random, POLICIES);
    await this.whileWatching(name, async () => {
      await operator.setLimit(name, 1 + Math.floor(bytesMax / 5), policy);
      (await this.prepareEvents(table))();
      await target.sleep(IDLE_MS);
      if (operator.tables.includes(table)) await operator.makeRoom(name, bytesMax);
    });
    if (!oracle.knows(name)) return;
    const remaining = itemsOf(await this.admin.query(name, ['keys', '*'])).map(textOf);
    const evicted = [...records.keys()].filter((key) => !remaining.includes(key));
    for (const key of evicted) {
      const isVolatile = records.get(key)!.expireAtMs !== undefined;
      const isAllowed = policy.startsWith('allkeys') || (policy.startsWith('volatile') && isVolatile);
      assert.ok(isAllowed, `differs from the model: ${policy} evicted ${key} from ${name}`);
      target.count('keys evicted');
      if ([...oracle.model.indexes(name).keys()].some((index) => key.startsWith(index)))
        target.count('indexed keys evicted');
    }
    for (const state of oracle.states) state.remove(name, evicted);
    await this.audit.checkIndexes(name);
  }

  /** Checks that EXEC aborts if a watched key disappears during `action`. */
  private async whileWatching(table: string, action: () => Promise<void>): Promise<void> {
    const keys = [...this.oracle.model.keyspace(table).records.keys()];
    if (keys.length === 0 || !this.uses('watch', 1)) return action();
    const [client, count] = [this.clients[0]!, ['exists', ...keys]];
    await client.select(table);
    const [, before] = await client.send([['watch', ...keys], count]);
    await action();
    const [, , after] = await client.send([['multi'], count, ['exec']]);
    if (before?.kind === 'integer' && after?.kind === 'array' && this.oracle.knows(table))
      assert.equal(show(after.items[0]!), show(before), 'differs from the model: WATCH missed a removed key');
  }
}

/** In an order that was not tried, a command may copy or move its source while that is at its largest. */
function carryPeak(peaks: Map<string, Keyspace>, { table, line }: Command): void {
  if (!/^(copy|move|rename)/.test(line[0]!)) return;
  const record = peaks.get(table)?.records.get(line[1]!);
  const destination = otherDatabaseOf(line) ?? table;
  const peak = peaks.get(destination);
  if (record && peak)
    peaks.set(destination, peak.withLargerValuesOf(peak.with(keysOf(line).at(-1)!, record)));
}

function complexityOf(operation: Operation): number {
  const commands = commandsOf(operation);
  return commands.length * new Set(commands.map(({ table }) => table)).size ** 2;
}
