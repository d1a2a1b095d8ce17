/** A single-member Raft group for tests that count the engine reads and page faults of a slot. */

import assert from 'node:assert/strict';
import type { CommandBatch } from '../../src/slot/model/request-body.js';
import type { SlotSettings } from '../../src/slot/slot.js';
import type { PoolStats } from '../../src/slot/state/pool/pool-stats.js';
import { NOT_READY } from '../../src/storage/engine/engine.js';
import { formatOutcome, GroupHarness, type Member, SETTINGS } from './group-harness.js';
import { argv } from './tiny-machine.js';

/** Approximately the number of small records that fit into the pool. */
export const POOL_KEYS = 1600;
const KEYS_PER_CHECKPOINT = 100;

export function keyNames(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`);
}

export class PoolHarness {
  /** The number of keys in each asynchronous engine read. */
  readonly engineReads: number[] = [];
  /** The time by which each inline read advances the slot's clock. */
  inlineReadMs = 0;
  private sessions = 0;

  private constructor(
    readonly group: GroupHarness,
    readonly member: Member,
  ) {
    const { engine, slot } = member;
    const getMany = engine.getMany.bind(engine);
    const getNow = engine.getNow.bind(engine);
    let blockedMs = 0;
    slot.env.monotonicMs = () => group.nowMs + blockedMs;
    engine.getMany = (keys) => {
      this.engineReads.push(keys.length);
      return getMany(keys);
    };
    engine.getNow = (key) => {
      blockedMs += this.inlineReadMs;
      // The in-memory engine declines inline reads at random.
      for (;;) {
        const value = getNow(key);
        if (value !== NOT_READY) return value;
      }
    };
  }

  static async create(settings: Partial<SlotSettings> = {}): Promise<PoolHarness> {
    const raft = { ...SETTINGS.raft, proposalBytesMax: 1 << 20 };
    const group = new GroupHarness(1, { ...SETTINGS, raft, ...settings });
    return new PoolHarness(group, await group.elect());
  }

  get stats(): PoolStats {
    return this.member.slot.shared.stats;
  }

  countCached(names: readonly string[]): number {
    return names.filter((name) => this.member.slot.state.cachedRecords.has(name)).length;
  }

  /** Sets each key to its own name, and checkpoints the keys in small groups. */
  async insert(names: readonly string[]): Promise<void> {
    for (let at = 0; at < names.length; at += KEYS_PER_CHECKPOINT) {
      const lines = names.slice(at, at + KEYS_PER_CHECKPOINT).map((name) => `set ${name} ${name}`);
      assert.deepEqual(
        await this.run('write', 'pipelined', lines),
        lines.map(() => 'ok'),
      );
      await this.group.clock.settle(this.member.checkpointer.runRound());
    }
  }

  /** Fills the pool, and then inserts keys that the pool does not admit. Returns those that are not cached. */
  async insertCold(count: number): Promise<string[]> {
    await this.insert(keyNames('filler', POOL_KEYS));
    const names = keyNames('cold', count + KEYS_PER_CHECKPOINT);
    await this.insert(names);
    assert.equal(this.countCached(names.slice(0, count)), 0);
    return names.slice(0, count);
  }

  /** Reads the keys in one request, and checks that each has the value that `insert` gave it. */
  async read(names: readonly string[], kind: CommandBatch['kind'] = 'pipelined'): Promise<void> {
    const lines = names.map((name) => `get ${name}`);
    assert.deepEqual(
      await this.run('read', kind, lines),
      names.map((name) => `${name}@never`),
    );
  }

  async readInGroups(names: readonly string[], groupSize: number): Promise<void> {
    for (let at = 0; at < names.length; at += groupSize) await this.read(names.slice(at, at + groupSize));
  }

  /** Submits a request as a node does, and returns its replies. They are empty if the request must wait. */
  async run(
    access: 'read' | 'write',
    kind: CommandBatch['kind'],
    lines: readonly string[],
  ): Promise<readonly string[]> {
    const { slot } = this.member;
    const session = `session${this.sessions++}`;
    const body = { kind, commands: lines.map(argv) };
    let replies = access === 'read' ? slot.admission.tryReadNow(session, body, 0) : undefined;
    if (replies === undefined)
      slot.execute(
        {
          ...{ session, kind: access, body, allowFollowerRead: false, deadlineMs: Number.POSITIVE_INFINITY },
          done: (outcome) => {
            replies = outcome.kind === 'done' ? outcome.replies : [formatOutcome(outcome)];
          },
        },
        0,
      );
    await this.group.clock.pass(0);
    return replies ?? [];
  }
}
