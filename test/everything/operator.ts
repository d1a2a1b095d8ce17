/** Manages the workload's tables and their size limits, and causes the events. */
import type { Random } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';
import type { Client } from './client.js';
import { LIBRARY, SCRIPT } from './operations.js';
import type { Oracle } from './oracle.js';
import { type EventKind, oneIn, type Plan, times } from './plan.js';
import { DATABASES } from './rounds.js';
import type { TableSpec, Target } from './target.js';

/** Starts an event that has been prepared. */
export type Trigger = () => void;

export const POLICIES = ['allkeys-lru', 'allkeys-lfu', 'allkeys-random', 'volatile-ttl', 'noeviction'];
const SPLIT_KEYS = ['b', 'cf:1', 'doc:2', 'h:1', 'j:1', 'l:1', 's:1', 'x', 'z:1', '{idle3', '{idle6'];
const TABLES_MAX = 4;
/** A limit is never closer to the table's size than this, and is raised by `LIMIT_STEP` when it would be. */
const HEADROOM_BYTES = 8000;
const LIMIT_STEP = 1.5;
/** The time after which all nodes know that a table has shrunk. */
export const SIZE_REPORT_MS = 300;

export class Operator {
  tables: TableSpec[] = [];
  /** True from the start of an event until the cluster has settled. */
  isDisturbed = false;
  private hasStoppedNode = false;
  private readonly limits = new Map<string, number>();
  private readonly background: Promise<unknown>[] = [];
  private created = 0;

  constructor(
    private readonly target: Target,
    private readonly plan: Plan,
    private readonly random: Random,
    private readonly client: Client,
    private readonly oracle: Oracle,
  ) {}

  async setUp(): Promise<void> {
    const { features } = this.plan;
    for (const name of DATABASES.slice(0, features.has('databases') ? 2 : 1))
      this.tables.push({ name, slots: 1, isAsync: false, isByRange: false });
    if (features.has('async tables') || features.has('range tables'))
      await this.createTable(features.has('async tables'), features.has('range tables'));
    await this.settle();
    await this.resetUnknownTables();
  }

  async tearDown(): Promise<void> {
    for (const { name } of this.tables)
      await (DATABASES.includes(name) ? this.setLimit(name, 0, 'noeviction') : this.target.dropTable(name));
  }

  async settle(): Promise<void> {
    await Promise.all(this.background.splice(0));
    await this.target.settle();
    this.isDisturbed = false;
    this.hasStoppedNode = false;
  }

  /** Empties the tables that the model does not know, so that they can be checked from now on. */
  async resetUnknownTables(): Promise<void> {
    const { client, oracle } = this;
    const unknown = this.tables.filter(({ name }) => !oracle.knows(name));
    for (const { name } of unknown) {
      await client.query(name, ['flushdb']);
      if (this.limits.has(name)) await this.target.sleep(SIZE_REPORT_MS);
      await client.query(name, ['script', 'load', SCRIPT]);
      await client.query(name, ['function', 'load', 'replace', LIBRARY]);
      await client.query(name, ['wait', '1', '100']);
      for (const state of oracle.states) state.addEmptyTable(name);
    }
    if (unknown.length > 0) await this.settle();
  }

  /** Keeps the table's limit a little above `bytes`, where it must have no effect. */
  async makeRoom(table: string, bytes: number): Promise<void> {
    const needed = bytes + HEADROOM_BYTES;
    if (needed > (this.limits.get(table) ?? 0))
      await this.setLimit(table, Math.ceil(needed * LIMIT_STEP), pick(this.random, POLICIES));
  }

  async setLimit(table: string, bytes: number, policy: string): Promise<void> {
    this.target.log(`the limit of ${table} is set to ${bytes}, ${policy}`);
    this.limits.set(table, bytes);
    await this.target.setLimit(table, bytes, policy);
    await this.settle();
  }

  /** Prepares an event that concerns the table. Events that take PM a while are already under way on return. */
  async prepare(kind: EventKind, table: TableSpec): Promise<Trigger> {
    const { target, random } = this;
    const { name } = table;
    const slots = await target.slotsOf(name);
    const slot = random.below(slots.length);
    const { leader, replicas } = slots[slot]!;
    const node = leader === undefined || oneIn(random, 4) ? pick(random, replicas) : leader;
    const note = (hasHappened = true): void => {
      if (!hasHappened) return;
      target.log(`event: ${kind}, table ${name}, slot ${slot} of ${slots.length}, node ${node}`);
      target.count(`event ${kind}`);
    };
    const inBackground = (work: Promise<unknown>): void => {
      work.catch(() => {});
      this.background.push(work);
    };
    this.isDisturbed = true;
    const spare = times(target.nodes, (at) => at + 1).find((other) => !replicas.includes(other));
    if (kind === 'split') note(await this.split(table, slots.length, slot));
    if (kind === 'merge' && slots.length === 1 && (await this.split(table, 1, 0))) await target.settle();
    if (kind === 'merge') note(await target.merge(name, Math.max(0, slot - 1)));
    if (kind === 'move' && spare !== undefined) note(await target.move(name, slot, node, spare));
    const follower = replicas.find((other) => other !== leader) ?? node;
    const triggers: Partial<Record<EventKind, Trigger>> = {
      transfer: () => inBackground(target.transfer(name, slot, follower).then(note)),
      kill: () => note((oneIn(random, 3) ? replicas : [node]).every((victim) => this.stop('kill', victim))),
      restart: () => note(this.stop('restart', node)),
      compaction: () => note(void target.compact(node)),
      'create table': () => inBackground(this.createRandomTable().then(note)),
      'drop table': () => inBackground(this.dropRandomTable().then(note)),
    };
    return triggers[kind] ?? (() => {});
  }

  private async split({ name, isByRange }: TableSpec, slots: number, slot: number): Promise<boolean> {
    if (!isByRange) return this.target.split(name, slot, undefined);
    const key = pick(this.random, SPLIT_KEYS);
    for (let candidate = 0; candidate < slots; candidate++)
      if (await this.target.split(name, candidate, key)) return true;
    return false;
  }

  private stop(how: 'kill' | 'restart', node: number): true {
    // An async table keeps its latest writes only if its leader can hand over to a healthy majority.
    if (how === 'kill' || this.hasStoppedNode)
      for (const { name, isAsync } of this.tables) if (isAsync) this.oracle.forget(name);
    this.hasStoppedNode = true;
    this.target[how](node);
    return true;
  }

  private async createRandomTable(): Promise<boolean> {
    const { random, plan } = this;
    if (this.tables.length >= TABLES_MAX || this.hasStoppedNode) return false;
    const isAsync = plan.features.has('async tables') && oneIn(random, 2);
    await this.createTable(isAsync, plan.features.has('range tables') && oneIn(random, 2));
    return true;
  }

  private async createTable(isAsync: boolean, isByRange: boolean): Promise<void> {
    const name = `${isAsync ? 'async' : 'quorum'}-${isByRange ? 'range' : 'hash'}-${++this.created}`;
    const table = { name, isAsync, isByRange, slots: isByRange ? 1 : 1 + this.random.below(2) };
    await this.target.createTable(table);
    this.tables.push(table);
  }

  private async dropRandomTable(): Promise<boolean> {
    const named = this.tables.filter(({ name }) => !DATABASES.includes(name));
    if (named.length === 0) return false;
    const table = pick(this.random, named);
    this.tables = this.tables.filter((other) => other !== table);
    this.oracle.forget(table.name);
    await this.target.dropTable(table.name);
    return true;
  }
}
