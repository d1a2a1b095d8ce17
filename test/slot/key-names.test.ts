/**
 * Names of keys in memory, which scans read, against what they must equal at any time: the engine's records under what memory knows better.
 * Through writes, expiries, checkpoints half done, evictions, clears, restarts and splits.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { PartedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import {
  nameOf,
  parseRecordKey,
  placeOf,
  positionOf,
  recordRangeEnd,
  recordRangeStart,
} from '../../src/slot/model/key-encoding.js';
import { ALL_HASH_SLOTS, ALL_NAMES, isWithin, positionOfKey } from '../../src/slot/model/position.js';
import type { ScanPosition, Walk, WantedName } from '../../src/slot/model/txn.js';
import { expiryOf, type KeptRecord, kindOf } from '../../src/slot/state/pool/cached-record.js';
import { decodeRecord } from '../../src/slot/state/record-codec.js';
import type { FoundPage } from '../../src/slot/state/scan/scan-index.js';
import { loadRange, RangeCache } from '../../src/slot/state/scan/scan-index-loader.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import type { Engine } from '../../src/storage/engine/engine.js';
import { allRows } from '../../src/storage/engine/rows.js';
import { show } from '../commands/harness.js';
import { shownBy } from '../commands/shown.js';
import { runs } from '../runs.js';
import { CHECKPOINT, Home } from './home.js';

const SEEDS = 12;
const STEPS = 120;
const KEYS = 3000;

interface Row {
  readonly name: string;
  readonly position: ScanPosition;
  readonly kind: string;
  readonly expireAtMs: number | undefined;
}

const machine = shownBy(show);

test('names in memory equal those of the engine merged with memory, whatever happens to both', async () => {
  for (let seed = 1; seed <= runs(SEEDS); seed++) await new Story(seed).run();
});

class Story {
  private readonly random: Random;
  private readonly home: Home;
  private timeMs = 1000;
  private answered = 0;

  constructor(private readonly seed: number) {
    this.random = seededRandom(seed, 5);
    this.home = new Home(seededRandom(seed, 1), undefined, machine);
    this.home.isByRange = seed % 2 === 0;
  }

  async run(): Promise<void> {
    try {
      await this.home.open(CHECKPOINT);
      for (let step = 0; step < STEPS; step++) {
        await this.step();
        if (step % 4 === 0) this.compare(await this.truth());
      }
      assert.ok(this.answered > STEPS, 'names were in memory');
      await this.split();
    } catch (why) {
      throw new Error(`seed ${this.seed}`, { cause: why });
    }
  }

  private async step(): Promise<void> {
    const { home, random } = this;
    const dice = random.below(100);
    if (dice < 50) await this.write();
    else if (dice < 75) await this.scan();
    else if (dice < 83) void home.checkpointer.round();
    else if (dice < 87) await home.bag.until(home.checkpointer.round());
    else if (dice < 93) home.state.evict(random.below(home.state.poolBytes + 1));
    else if (dice < 98) await home.bag.draw();
    else await home.restart(random.below(2) === 0);
  }

  private async write(): Promise<void> {
    const { random } = this;
    this.timeMs += random.below(3) === 0 ? random.below(100) : 0;
    const commands = Array.from({ length: 1 + random.below(20) }, () => this.command());
    await this.home.append({
      rules: 2,
      timeMs: this.timeMs,
      seedHigh: 1,
      seedLow: random.u32(),
      groups: [
        { kind: 'lone', commands: commands.map((words) => words.map((word) => Buffer.from(word, 'latin1'))) },
      ],
    });
  }

  private command(): readonly string[] {
    const { random } = this;
    const key = this.key();
    const dice = random.below(100);
    if (dice < 25) return ['set', key, 'v'];
    if (dice < 45) return ['mset', ...Array.from({ length: 50 }, () => [this.key(), 'v']).flat()];
    if (dice < 55) return ['set', key, 'v', 'pxat', String(this.timeMs + 1 + random.below(500))];
    if (dice < 65) return ['pexpireat', key, String(this.timeMs + random.below(500))];
    if (dice < 80) return ['del', key, this.key(), this.key()];
    if (dice < 85) return ['sadd', key, 'm'];
    if (dice < 90) return ['lpush', key, 'm'];
    if (dice < 99) return ['rename', key, this.key()];
    return random.below(10) === 0 ? ['flushall'] : ['persist', key];
  }

  /** Some in one hash slot, some with zeros in them, some long. */
  private key(): string {
    const number = this.random.below(KEYS);
    if (number % 7 === 0) return `{tag}${number}`;
    if (number % 11 === 0) return `\0${number}${'\xff'.repeat(300)}`;
    return `key:${number}`;
  }

  private walk(): Walk {
    const { random } = this;
    const [one, other] = [this.key(), this.key()].sort();
    const count = 1 + random.below(random.below(2) === 0 ? 10 : 600);
    const wants = random.below(2) === 0 ? undefined : endsWithFive;
    if (!this.home.isByRange) return { from: positionOf(placeOf(Buffer.from(one!, 'latin1'))), count, wants };
    const to = random.below(2) === 0 ? ALL_NAMES.to : other!;
    return { from: one!, to: to === one ? `${to}\0` : to, count, isBackwards: random.below(2) === 0 };
  }

  private async scan(): Promise<void> {
    await pageOf(this.home, this.home.state, this.walk());
  }

  private async truth(): Promise<readonly Row[]> {
    const { home } = this;
    for (;;) {
      const { state } = home;
      const { generation, stateId } = state;
      const range = { from: recordRangeStart(stateId, home.isByRange ? '' : 0), to: recordRangeEnd(stateId) };
      const rows = await home.bag.until(allRows(home.engine, range));
      if (state.generation !== generation || state.stateId !== stateId) continue;
      const found = new Map<string, KeptRecord>();
      for (const [key, value] of rows) found.set(nameOf(parseRecordKey(key).key), decodeRecord(value));
      for (const { name, record } of state.unwritten()) {
        if (record === undefined) found.delete(name);
        else found.set(name, record);
      }
      return [...found].map(([name, record]) => this.row(name, record)).sort(inOrder);
    }
  }

  private row(name: string, record: KeptRecord): Row {
    const position = this.home.isByRange ? name : positionOf(placeOf(Buffer.from(name, 'latin1')));
    return { name, position, kind: kindOf(record), expireAtMs: expiryOf(record) };
  }

  /** Every page that memory can answer. */
  private compare(truth: readonly Row[]): void {
    for (let asked = 0; asked < 20; asked++) {
      const walk = this.walk();
      const page = this.home.state.names.read(walk);
      if ('missing' in page) continue;
      this.answered++;
      assert.deepEqual(shown(page), expected(truth, walk));
    }
  }

  /** The rows stay where they are: the lower part belongs to a new state. */
  private async split(): Promise<void> {
    const { home } = this;
    await home.bag.until(home.checkpointer.round());
    await home.bag.until(home.checkpointer.round());
    const truth = await this.truth();
    const { isByRange } = home;
    const whole = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
    const part = { from: whole.from, to: isByRange ? 'key:2' : 7000 };
    const engine = new PartedEngine(home.engine);
    const stateId = home.state.freshId();
    engine.lay(stateId, [{ ...part, under: home.state.stateId }]);
    const lower = new SlotState(engine, () => 0, stateId, { keys: 1 }, { isByRange });
    const own = truth.filter(({ name }) =>
      isWithin(positionOfKey(Buffer.from(name, 'latin1'), isByRange), part),
    );
    for (let asked = 0; asked < 10; asked++) {
      const walk = this.walk();
      assert.deepEqual(shown(await pageOf(home, lower, walk, engine)), expected(own, walk));
    }
  }
}

/** As a run gets it: after each load it begins anew. */
async function pageOf(
  home: Home,
  state: SlotState,
  walk: Walk,
  engine: Engine = home.engine,
): Promise<FoundPage> {
  const ranges = new RangeCache();
  for (;;) {
    const page = state.names.read(walk);
    if (!('missing' in page)) return page;
    await home.bag.until(loadRange(engine, state, page.missing, ranges));
  }
}

const endsWithFive: WantedName = (bytes, _from, to) => bytes[to - 1] === 0x35;

function inOrder(one: Row, other: Row): number {
  if (one.position !== other.position) return one.position < other.position ? -1 : 1;
  return one.name < other.name ? -1 : 1;
}

function shown({ rows, next }: FoundPage): unknown {
  return {
    rows: rows.map(({ key, position, kind, expireAtMs }) => ({
      name: nameOf(key),
      position,
      kind,
      expireAtMs,
    })),
    next,
  };
}

function expected(truth: readonly Row[], { from, to, count, isBackwards, wants }: Walk): unknown {
  const asked = truth.filter(({ position }) => position >= from && (to === undefined || position < to));
  if (isBackwards) asked.reverse();
  const end = asked.findIndex(({ position }, at) => at >= count && position !== asked[at - 1]!.position);
  const rows = (end < 0 ? asked : asked.slice(0, end)).filter(
    ({ name }) => wants === undefined || name.endsWith('5'),
  );
  return { rows, next: end < 0 ? undefined : asked[isBackwards ? end - 1 : end]!.position };
}
