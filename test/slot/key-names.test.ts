/**
 * Names of keys in memory, which scans read, against what they must equal at any time: the engine's records under what memory knows better.
 * Through writes, expiries, checkpoints half done, evictions, clears, restarts and splits.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { RangeMappedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import {
  hashPosition,
  keyHashesOf,
  parseRecordKey,
  recordRangeEnd,
  recordRangeStart,
  toKeyName,
} from '../../src/slot/model/key-encoding.js';
import { ALL_HASH_SLOTS, ALL_NAMES, isWithin, positionOfKey } from '../../src/slot/model/position.js';
import type { KeyFilter, ScanPosition, ScanRange } from '../../src/slot/model/txn.js';
import { type CompactRecord, expiryOf, recordKind } from '../../src/slot/state/pool/cached-record.js';
import { decodeRecord } from '../../src/slot/state/record-codec.js';
import type { ScanIndexPage } from '../../src/slot/state/scan/scan-index.js';
import { LoadProgress, loadScanRange } from '../../src/slot/state/scan/scan-index-loader.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import type { Engine } from '../../src/storage/engine/engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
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
  for (let seed = 1; seed <= runs(SEEDS); seed++) await new Scenario(seed).run();
});

class Scenario {
  private readonly random: Random;
  private readonly home: Home;
  private timeMs = 1000;
  private replied = 0;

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
      assert.ok(this.replied > STEPS, 'names were in memory');
      await this.split();
    } catch (error) {
      throw new Error(`seed ${this.seed}`, { cause: error });
    }
  }

  private async step(): Promise<void> {
    const { home, random } = this;
    const rng = random.below(100);
    if (rng < 50) await this.write();
    else if (rng < 75) await this.scan();
    else if (rng < 83) void home.checkpointer.runRound();
    else if (rng < 87) await home.bag.until(home.checkpointer.runRound());
    else if (rng < 93) home.state.evict(random.below(home.state.poolBytes + 1));
    else if (rng < 98) await home.bag.draw();
    else await home.restart(random.below(2) === 0);
  }

  private async write(): Promise<void> {
    const { random } = this;
    this.timeMs += random.below(3) === 0 ? random.below(100) : 0;
    const commands = Array.from({ length: 1 + random.below(20) }, () => this.command());
    await this.home.append({
      featureLevel: 2,
      timeMs: this.timeMs,
      seedHigh: 1,
      seedLow: random.u32(),
      bodies: [
        {
          kind: 'pipelined',
          commands: commands.map((words) => words.map((word) => Buffer.from(word, 'latin1'))),
        },
      ],
    });
  }

  private command(): readonly string[] {
    const { random } = this;
    const key = this.key();
    const rng = random.below(100);
    if (rng < 25) return ['set', key, 'v'];
    if (rng < 45) return ['mset', ...Array.from({ length: 50 }, () => [this.key(), 'v']).flat()];
    if (rng < 55) return ['set', key, 'v', 'pxat', String(this.timeMs + 1 + random.below(500))];
    if (rng < 65) return ['pexpireat', key, String(this.timeMs + random.below(500))];
    if (rng < 80) return ['del', key, this.key(), this.key()];
    if (rng < 85) return ['sadd', key, 'm'];
    if (rng < 90) return ['lpush', key, 'm'];
    if (rng < 99) return ['rename', key, this.key()];
    return random.below(10) === 0 ? ['flushall'] : ['persist', key];
  }

  /** Some in one hash slot, some with zeros in them, some long. */
  private key(): string {
    const number = this.random.below(KEYS);
    if (number % 7 === 0) return `{tag}${number}`;
    if (number % 11 === 0) return `\0${number}${'\xff'.repeat(300)}`;
    return `key:${number}`;
  }

  private walk(): ScanRange {
    const { random } = this;
    const [one, other] = [this.key(), this.key()].sort();
    const count = 1 + random.below(random.below(2) === 0 ? 10 : 600);
    const filter = random.below(2) === 0 ? undefined : endsWithFive;
    if (!this.home.isByRange)
      return { from: hashPosition(keyHashesOf(Buffer.from(one!, 'latin1'))), count, filter };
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
      const { engineVersion, stateId } = state;
      const range = { from: recordRangeStart(stateId, home.isByRange ? '' : 0), to: recordRangeEnd(stateId) };
      const rows = await home.bag.until(readAllRows(home.engine, range));
      if (state.engineVersion !== engineVersion || state.stateId !== stateId) continue;
      const found = new Map<string, CompactRecord>();
      for (const [key, value] of rows) found.set(toKeyName(parseRecordKey(key).key), decodeRecord(value));
      for (const { name, record } of state.unwritten()) {
        if (record === undefined) found.delete(name);
        else found.set(name, record);
      }
      return [...found].map(([name, record]) => this.row(name, record)).sort(inOrder);
    }
  }

  private row(name: string, record: CompactRecord): Row {
    const position = this.home.isByRange ? name : hashPosition(keyHashesOf(Buffer.from(name, 'latin1')));
    return { name, position, kind: recordKind(record), expireAtMs: expiryOf(record) };
  }

  /** Every page that memory can answer. */
  private compare(truth: readonly Row[]): void {
    for (let asked = 0; asked < 20; asked++) {
      const walk = this.walk();
      const page = this.home.state.scanIndex.read(walk);
      if ('missing' in page) continue;
      this.replied++;
      assert.deepEqual(shown(page), expected(truth, walk));
    }
  }

  /** The rows stay where they are: the lower part belongs to a new state. */
  private async split(): Promise<void> {
    const { home } = this;
    await home.bag.until(home.checkpointer.runRound());
    await home.bag.until(home.checkpointer.runRound());
    const truth = await this.truth();
    const { isByRange } = home;
    const whole = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
    const part = { from: whole.from, to: isByRange ? 'key:2' : 7000 };
    const engine = new RangeMappedEngine(home.engine);
    const stateId = home.state.allocateStateId();
    engine.setMappings(stateId, [{ ...part, physicalId: home.state.stateId }]);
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
  walk: ScanRange,
  engine: Engine = home.engine,
): Promise<ScanIndexPage> {
  const ranges = new LoadProgress();
  for (;;) {
    const page = state.scanIndex.read(walk);
    if (!('missing' in page)) return page;
    await home.bag.until(loadScanRange(engine, state, page.missing, ranges));
  }
}

const endsWithFive: KeyFilter = (bytes, _from, to) => bytes[to - 1] === 0x35;

function inOrder(one: Row, other: Row): number {
  if (one.position !== other.position) return one.position < other.position ? -1 : 1;
  return one.name < other.name ? -1 : 1;
}

function shown({ rows, next }: ScanIndexPage): unknown {
  return {
    rows: rows.map(({ key, position, kind, expireAtMs }) => ({
      name: toKeyName(key),
      position,
      kind,
      expireAtMs,
    })),
    next,
  };
}

function expected(truth: readonly Row[], { from, to, count, isBackwards, filter }: ScanRange): unknown {
  const asked = truth.filter(({ position }) => position >= from && (to === undefined || position < to));
  if (isBackwards) asked.reverse();
  const end = asked.findIndex(({ position }, at) => at >= count && position !== asked[at - 1]!.position);
  const rows = (end < 0 ? asked : asked.slice(0, end)).filter(
    ({ name }) => filter === undefined || name.endsWith('5'),
  );
  return { rows, next: end < 0 ? undefined : asked[isBackwards ? end - 1 : end]!.position };
}
