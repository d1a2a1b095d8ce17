/**
 * Model-based test of the scan index. At all times the index must equal the engine's records merged with the
 * unwritten ones, through writes, expiries, partial checkpoints, evictions, clears, restarts and splits.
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
import { readAllRows } from '../../src/storage/engine/rows.js';
import { show } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { runs } from '../property-runs.js';
import { CHECKPOINT, StateHarness } from './state-harness.js';

const SEEDS = 12;
const STEPS = 120;
const KEYS = 3000;

interface Row {
  readonly name: string;
  readonly position: ScanPosition;
  readonly kind: string;
  readonly expireAtMs: number | undefined;
}

const testMachine = withTextReplies(show);

test('the scan index equals the stored keys merged with the unwritten ones, in any history', async () => {
  for (let seed = 1; seed <= runs(SEEDS); seed++) await new Scenario(seed).run();
});

class Scenario {
  private readonly random: Random;
  private readonly harness: StateHarness;
  private timeMs = 1000;
  private cachedPages = 0;

  constructor(private readonly seed: number) {
    this.random = seededRandom(seed, 5);
    this.harness = new StateHarness(seededRandom(seed, 1), undefined, testMachine);
    this.harness.isByRange = seed % 2 === 0;
  }

  async run(): Promise<void> {
    try {
      await this.harness.open(CHECKPOINT);
      for (let step = 0; step < STEPS; step++) {
        await this.step();
        if (step % 4 === 0) this.compare(await this.allRows());
      }
      assert.ok(this.cachedPages > STEPS, 'enough pages were served from memory');
      await this.split();
    } catch (error) {
      throw new Error(`seed ${this.seed}`, { cause: error });
    }
  }

  private async step(): Promise<void> {
    const { harness, random } = this;
    const roll = random.below(100);
    if (roll < 50) await this.write();
    else if (roll < 75) await this.scan();
    else if (roll < 83) void harness.checkpointer.runRound();
    else if (roll < 87) await harness.tasks.until(harness.checkpointer.runRound());
    else if (roll < 93) harness.state.evict(random.below(harness.state.poolBytes + 1));
    else if (roll < 98) await harness.tasks.runOne();
    else await harness.restart(random.below(2) === 0);
  }

  private async write(): Promise<void> {
    const { random } = this;
    this.timeMs += random.below(3) === 0 ? random.below(100) : 0;
    const commands = Array.from({ length: 1 + random.below(20) }, () => this.command());
    await this.harness.append({
      featureLevel: 2,
      timeMs: this.timeMs,
      seedHigh: 1,
      seedLow: random.u32(),
      bodies: [
        {
          kind: 'pipelined',
          commands: commands.map((args) => args.map((arg) => Buffer.from(arg, 'latin1'))),
        },
      ],
    });
  }

  private command(): readonly string[] {
    const { random } = this;
    const key = this.key();
    const roll = random.below(100);
    if (roll < 25) return ['set', key, 'v'];
    if (roll < 45) return ['mset', ...Array.from({ length: 50 }, () => [this.key(), 'v']).flat()];
    if (roll < 55) return ['set', key, 'v', 'pxat', String(this.timeMs + 1 + random.below(500))];
    if (roll < 65) return ['pexpireat', key, String(this.timeMs + random.below(500))];
    if (roll < 80) return ['del', key, this.key(), this.key()];
    if (roll < 85) return ['sadd', key, 'm'];
    if (roll < 90) return ['lpush', key, 'm'];
    if (roll < 99) return ['rename', key, this.key()];
    return random.below(10) === 0 ? ['flushall'] : ['persist', key];
  }

  /** Returns a random key. Some keys share a hash slot, and some are long and contain zero bytes. */
  private key(): string {
    const number = this.random.below(KEYS);
    if (number % 7 === 0) return `{tag}${number}`;
    if (number % 11 === 0) return `\0${number}${'\xff'.repeat(300)}`;
    return `key:${number}`;
  }

  private scanRange(): ScanRange {
    const { random } = this;
    const [one, other] = [this.key(), this.key()].sort();
    const count = 1 + random.below(random.below(2) === 0 ? 10 : 600);
    const filter = random.below(2) === 0 ? undefined : endsWithFive;
    if (!this.harness.isByRange)
      return { from: hashPosition(keyHashesOf(Buffer.from(one!, 'latin1'))), count, filter };
    const to = random.below(2) === 0 ? ALL_NAMES.to : other!;
    return { from: one!, to: to === one ? `${to}\0` : to, count, isBackwards: random.below(2) === 0 };
  }

  private async scan(): Promise<void> {
    await readPage(this.harness, this.harness.state, this.scanRange());
  }

  private async allRows(): Promise<readonly Row[]> {
    const { harness } = this;
    for (;;) {
      const { state } = harness;
      const { buffer, stateId } = state;
      const isCurrent = buffer.guard();
      const range = {
        from: recordRangeStart(stateId, harness.isByRange ? '' : 0),
        to: recordRangeEnd(stateId),
      };
      const rows = await harness.tasks.until(readAllRows(harness.engine, range));
      if (!isCurrent()) continue;
      const found = new Map<string, CompactRecord>();
      for (const [key, value] of rows) found.set(toKeyName(parseRecordKey(key).key), decodeRecord(value));
      for (const { name, record } of buffer.layers().flatMap(({ records }) => [...records])) {
        if (record === undefined) found.delete(name);
        else found.set(name, record);
      }
      return [...found].map(([name, record]) => this.row(name, record)).sort(compareRows);
    }
  }

  private row(name: string, record: CompactRecord): Row {
    const position = this.harness.isByRange ? name : hashPosition(keyHashesOf(Buffer.from(name, 'latin1')));
    return { name, position, kind: recordKind(record), expireAtMs: expiryOf(record) };
  }

  /** Compares random scan pages with the expected rows, skipping pages that are not in memory. */
  private compare(allRows: readonly Row[]): void {
    for (let attempt = 0; attempt < 20; attempt++) {
      const scanRange = this.scanRange();
      const page = this.harness.state.scanIndex.read(scanRange);
      if ('missing' in page) continue;
      this.cachedPages++;
      assert.deepEqual(comparable(page), expected(allRows, scanRange));
    }
  }

  /** Simulates a split: the rows stay in place, and a new state owns the lower part of the range. */
  private async split(): Promise<void> {
    const { harness } = this;
    await harness.tasks.until(harness.checkpointer.runRound());
    await harness.tasks.until(harness.checkpointer.runRound());
    const allRows = await this.allRows();
    const { isByRange } = harness;
    const allKeys = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
    const part = { from: allKeys.from, to: isByRange ? 'key:2' : 7000 };
    const engine = new RangeMappedEngine(harness.engine);
    const stateId = harness.state.allocateStateId();
    engine.setMappings(stateId, [{ ...part, physicalId: harness.state.stateId }]);
    const lower = new SlotState(engine, () => 0, stateId, { keys: 1 }, { isByRange });
    const own = allRows.filter(({ name }) =>
      isWithin(positionOfKey(Buffer.from(name, 'latin1'), isByRange), part),
    );
    for (let attempt = 0; attempt < 10; attempt++) {
      const scanRange = this.scanRange();
      assert.deepEqual(comparable(await readPage(harness, lower, scanRange)), expected(own, scanRange));
    }
  }
}

/** Reads a page as a command does, retrying after each load. */
async function readPage(
  harness: StateHarness,
  state: SlotState,
  scanRange: ScanRange,
): Promise<ScanIndexPage> {
  const ranges = new LoadProgress();
  for (;;) {
    const page = state.scanIndex.read(scanRange);
    if (!('missing' in page)) return page;
    await harness.tasks.until(loadScanRange(state, page.missing, ranges));
  }
}

const endsWithFive: KeyFilter = (bytes, _from, to) => bytes[to - 1] === 0x35;

function compareRows(one: Row, other: Row): number {
  if (one.position !== other.position) return one.position < other.position ? -1 : 1;
  return one.name < other.name ? -1 : 1;
}

function comparable({ rows, next }: ScanIndexPage): unknown {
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

function expected(allRows: readonly Row[], { from, to, count, isBackwards, filter }: ScanRange): unknown {
  const matching = allRows.filter(({ position }) => position >= from && (to === undefined || position < to));
  if (isBackwards) matching.reverse();
  const end = matching.findIndex(
    ({ position }, at) => at >= count && position !== matching[at - 1]!.position,
  );
  const rows = (end < 0 ? matching : matching.slice(0, end)).filter(
    ({ name }) => filter === undefined || name.endsWith('5'),
  );
  return { rows, next: end < 0 ? undefined : matching[isBackwards ? end - 1 : end]!.position };
}
