/**
 * Model-based test of the slot state against a plain Map. Partial checkpoints, evictions, clears, process
 * kills and power losses between entries must never affect the replies.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { hash32 } from '../../src/slot/model/key-encoding.js';
import type { CommandEntry } from '../../src/slot/model/log-entry.js';
import { decodeEntry } from '../../src/slot/model/log-entry.js';
import type { CommandBatch } from '../../src/slot/model/request-body.js';
import type { Layer } from '../../src/slot/state/buffer/layer.js';
import { cachedBytes, toKeyRecord } from '../../src/slot/state/pool/cached-record.js';
import type { CachePolicy } from '../../src/slot/state/pool/record-cache.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { runs } from '../property-runs.js';
import { StateHarness } from './state-harness.js';
import { argv, Model, show } from './tiny-machine.js';

const KEYS = 24;
const SEEDS = 60;
const STEPS = 60;

test('replies match the model in any history of entries, checkpoints, evictions, clears and restarts', async () => {
  for (let seed = 1; seed <= runs(SEEDS); seed++) await new Scenario(seed).run();
});

test('overwriting a string changes neither a snapshot nor a frozen layer', async () => {
  const harness = new StateHarness(seededRandom(1));
  await harness.open();
  const { state } = harness;
  const set = (text: string) =>
    state.publish('key', { kind: 'string', value: Buffer.from(text), expireAtMs: undefined });
  const valuesOf = ({ records }: Layer) => [...records].map(({ record }) => record);
  for (const text of ['first', 'in the snapshot']) set(text);
  const [snapshot] = state.buffer.snapshot().layers();
  for (const text of ['second', 'frozen']) set(text);
  const frozen = state.buffer.freeze();
  set('active');
  assert.deepEqual([snapshot!, frozen, state.buffer.active].flatMap(valuesOf), [
    'in the snapshot',
    'frozen',
    'active',
  ]);
  state.thaw();
  state.buffer.freeze();
  state.thaw();
  for (const text of ['after a checkpoint', 'last']) set(text);
  assert.deepEqual(valuesOf(state.buffer.active), ['last']);
  const bytes = cachedBytes(state.cachedRecords.get('key')!);
  assert.deepEqual([state.buffer.bytes, state.cachedRecords.recordBytes], [bytes, bytes]);
});

class Scenario {
  private readonly random: Random;
  private readonly harness: StateHarness;
  private readonly model: Model;
  private readonly replies: string[][][] = [];
  private timeMs = 1000;

  constructor(private readonly seed: number) {
    this.random = seededRandom(seed);
    this.harness = new StateHarness(seededRandom(seed, 1));
    if (seed % 2 === 0) this.harness.expiryWindowSize = 2;
    this.harness.isByRange = seed % 4 > 1;
    this.model = new Model(this.harness.isByRange);
  }

  async run(): Promise<void> {
    try {
      await this.harness.open();
      for (let step = 0; step < STEPS; step++) await this.step();
      await this.compare();
      await this.assertNoLeakedRows();
    } catch (error) {
      throw new Error(`seed ${this.seed}`, { cause: error });
    }
  }

  private async step(): Promise<void> {
    const { harness, random } = this;
    const roll = random.below(100);
    if (roll < 70) await this.append();
    else if (roll < 80) void harness.checkpointer.runRound();
    else if (roll < 84) await harness.tasks.until(harness.checkpointer.runRound());
    else if (roll < 90) harness.state.evict(random.below(harness.state.poolBytes + 1));
    else if (roll < 95) await harness.tasks.runOne();
    else if (roll < 97) await this.restart();
    else await this.compare();
    if (this.seed % 3 > 0) harness.state.cachedRecords.policy = this.randomPolicy();
    assert.equal(harness.state.keys, this.model.records.size, 'keys');
  }

  /** A record that is not admitted is packed when it is written, and transient when it is loaded. */
  private randomPolicy(): CachePolicy {
    const { random, harness } = this;
    harness.state.cachedRecords.dropTransients(() => random.below(4) === 0);
    return { admits: () => random.below(4) === 0, filterBytesMax: this.seed % 3 === 1 ? 1 << 20 : 0 };
  }

  private async append(): Promise<void> {
    this.timeMs += this.random.below(4) === 0 ? this.random.below(60) : 0;
    const entry: CommandEntry = {
      featureLevel: 1,
      timeMs: this.timeMs,
      seedHigh: this.random.u32(),
      seedLow: this.random.u32(),
      bodies: Array.from({ length: this.random.below(4) }, () => this.randomBody()),
    };
    const expected = this.model.apply(entry, this.harness.log.length + 1);
    this.replies.push(expected);
    assert.deepEqual(await this.harness.append(entry), expected);
  }

  private randomBody(): CommandBatch {
    const kind = this.random.below(3) === 0 ? 'atomic' : 'pipelined';
    return { kind, commands: Array.from({ length: 1 + this.random.below(3) }, () => argv(this.command())) };
  }

  private command(): string {
    const { random } = this;
    const key = this.key();
    const roll = random.below(64);
    if (roll >= 60) return `note n${random.below(4)} ${random.below(3) === 0 ? '' : random.u32()}`;
    if (roll < 18) return `set ${key} ${random.u32()}`;
    if (roll < 28) return `expire ${key} ${this.timeMs + random.below(120) - 10}`;
    if (roll < 36) return `del ${key}`;
    if (roll < 40) return `both ${key} ${this.key()} ${random.u32()}`;
    if (roll < 44) return `roll ${key}`;
    if (roll < 48) return `boom ${key}`;
    if (roll < 52) return `get ${key}`;
    if (roll < 56) return 'size';
    // Request everything in one page, because page boundaries may depend on what is in memory.
    if (roll < 59) return 'scan 0 1000';
    return random.below(3) === 0 ? 'clear' : 'size';
  }

  /** Returns one of a few keys. Some share a hash slot, and the others contain a zero byte. */
  private key(): string {
    const number = this.random.below(KEYS);
    return number % 3 === 0 ? `{tag}${number}` : `k\0${number}`;
  }

  private async restart(): Promise<void> {
    const from = this.harness.durableIndex;
    const replayed = await this.harness.restart(this.random.below(2) === 0);
    const first = this.harness.log.length - replayed.length;
    assert.ok(first >= from, 'a completed checkpoint survives the restart');
    assert.deepEqual(
      replayed,
      this.replies.slice(first),
      'replay gives the same replies as the first execution',
    );
    this.timeMs = Math.max(
      this.timeMs,
      ...this.harness.log.slice(-1).map((data) => decodeEntry(data).timeMs),
    );
  }

  private async compare(): Promise<void> {
    const { harness, model } = this;
    for (let number = 0; number < KEYS; number++) {
      const key = number % 3 === 0 ? `{tag}${number}` : `k\0${number}`;
      assert.equal(await harness.read(`get ${key}`), show(model.records.get(key)));
    }
    assert.equal(await harness.read('size'), String(model.records.size));
    const notes = [...model.internals].map(([name, value]) => `${name}=${value}`).sort();
    assert.equal(await harness.read('notes'), notes.join(' '));
    for (const count of [1, 3, 1000]) {
      assert.deepEqual(await scanAll(harness, count), model.names);
      if (harness.isByRange)
        assert.deepEqual(await scanAll(harness, count, ' back'), model.names.toReversed());
    }
  }

  /**
   * Asserts that the engine holds only the current state, once checkpoints and garbage collection have
   * finished.
   */
  private async assertNoLeakedRows(): Promise<void> {
    const { harness, model } = this;
    for (let round = 0; round < 10; round++) await harness.collectGarbage();
    const range = { from: Buffer.alloc(0), to: Buffer.alloc(4, 0xff) };
    const found = await harness.tasks.until(readAllRows(harness.engine, range));
    const own = found.filter(([key]) => key.readUInt32BE() !== 0);
    assert.ok(
      own.every(([key]) => key.readUInt32BE() === harness.state.stateId),
      'only the newest state',
    );
    assert.equal(
      own.length,
      harness.log.length === 0 ? 0 : model.records.size + model.expiring + model.internals.size + 1,
    );
    assert.ok(found.length - own.length <= 2, 'one pointer, one counter');
  }
}

async function scanAll(harness: StateHarness, count: number, order = ''): Promise<string[]> {
  const names: string[] = [];
  for (let from = '0'; from !== 'end';) {
    const page = await harness.read(`scan ${from} ${count}${order}`);
    const [next, ...keys] = page.split(/: | /);
    names.push(...keys.filter((name) => name !== ''));
    from = next!;
  }
  return names;
}

test('a scan returns every key that exists throughout, despite concurrent changes to other keys', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = seededRandom(seed);
    const harness = new StateHarness(seededRandom(seed, 1));
    await harness.open();
    const entry = (...lines: string[]): Promise<string[][]> =>
      harness.append({
        featureLevel: 1,
        timeMs: 1000,
        seedHigh: 1,
        seedLow: 1,
        bodies: [{ kind: 'pipelined', commands: lines.map(argv) }],
      });
    const stays = Array.from({ length: 40 }, (_, i) => `stays${i}`);
    for (const name of stays) await entry(`set ${name} v`, `set goes${name} v`);
    await harness.tasks.until(harness.checkpointer.runRound());
    const seen = new Set<string>();
    for (let from = '0'; from !== 'end';) {
      const [next, ...keys] = (await harness.read(`scan ${from} 3`)).split(/: | /);
      for (const name of keys) seen.add(name);
      from = next!;
      const victim = `goes${stays[random.below(stays.length)]}`;
      await entry(
        random.below(2) === 0 ? `del ${victim}` : `set ${victim} again`,
        `set ${stays[random.below(40)]} w`,
      );
      if (random.below(3) === 0) harness.state.evict(0);
      if (random.below(3) === 0) await harness.tasks.until(harness.checkpointer.runRound());
    }
    for (const name of stays) assert.ok(seen.has(name), `${name}, seed ${seed}`);
  }
});

test('keys with the same scan position are returned in one page, even beyond the requested count', async () => {
  // Short keys do not collide by chance, so a hash tag fixes the hash slot and a search finds the 32-bit
  // collision.
  const [one, other] = findHashCollision();
  const harness = new StateHarness(seededRandom(3));
  await harness.open();
  for (const key of [one, other, `{${TAG}}x`, `{${TAG}}y`]) {
    await harness.append({
      featureLevel: 1,
      timeMs: 1,
      seedHigh: 0,
      seedLow: 0,
      bodies: [{ kind: 'pipelined', commands: [argv(`set ${key} v`)] }],
    });
  }
  for (const written of [false, true]) {
    if (written) await harness.tasks.until(harness.checkpointer.runRound());
    harness.state.evict(0);
    const pages: string[][] = [];
    for (let from = '0'; from !== 'end';) {
      const [next, ...keys] = (await harness.read(`scan ${from} 1`)).split(/: | /);
      pages.push(keys.filter((name) => name !== ''));
      from = next!;
    }
    const together = pages.find((keys) => keys.includes(one));
    assert.ok(together?.includes(other), JSON.stringify(pages));
    assert.equal(pages.flat().length, 4);
  }
});

const TAG = 'tag';

function findHashCollision(): [string, string] {
  const seen = new Map<number, string>();
  for (let number = 0; ; number++) {
    const key = `{${TAG}}${number.toString(36)}`;
    const hash = hash32(Buffer.from(key));
    const before = seen.get(hash);
    if (before !== undefined) return [before, key];
    seen.set(hash, key);
  }
}

test('an entry with client commands expires at most as many keys as it has arguments, except at feature level 1', async () => {
  const harness = new StateHarness(seededRandom(5));
  await harness.open();
  const entry = { seedHigh: 0, seedLow: 0 };
  const commands = Array.from({ length: 400 }, (_, i) => [
    argv(`set k${i} v`),
    argv(`expire k${i} 50`),
  ]).flat();
  await harness.append({ ...entry, featureLevel: 2, timeMs: 1, bodies: [{ kind: 'pipelined', commands }] });
  const one = [{ kind: 'pipelined', commands: [argv('set other v')] }] as const;
  await harness.append({ ...entry, featureLevel: 2, timeMs: 60, bodies: one });
  assert.equal(harness.state.keys, 398);
  await harness.append({ ...entry, featureLevel: 1, timeMs: 60, bodies: one });
  assert.equal(harness.state.keys, 1);
});

test('expired keys beyond the limit of one entry are hidden immediately and removed by later entries', async () => {
  const harness = new StateHarness(seededRandom(9));
  harness.expiryWindowSize = 50;
  await harness.open();
  const toBodies = (lines: string[]): CommandBatch[] =>
    lines.map((line) => ({ kind: 'pipelined', commands: [argv(line)] }));
  const at = (timeMs: number, lines: string[]): Promise<string[][]> =>
    harness.append({ featureLevel: 1, timeMs, seedHigh: 0, seedLow: 0, bodies: toBodies(lines) });
  const names = Array.from({ length: 1500 }, (_, i) => `k${i}`);
  await at(
    1,
    names.flatMap((name) => [`set ${name} v`, `expire ${name} 100`]),
  );
  assert.equal(harness.state.keys, 1500);
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
  // Commands see the keys as expired immediately, even though they are not removed yet.
  const replies = await at(100, ['get k1499', 'del k1499', 'set k1498 new']);
  assert.deepEqual(replies, [['(none)'], ['0'], ['ok']]);
  assert.ok(harness.state.keys > 400);
  await at(100, []);
  assert.equal(harness.state.keys, 1);
  assert.equal(harness.state.expiry.nextMs, Infinity);
});

test('garbage collection runs in steps, reports its backlog, and resumes after a crash', async () => {
  const harness = new StateHarness(seededRandom(11));
  await harness.open();
  const commands = Array.from({ length: 2500 }, (_, i) => argv(`set k${i} v`));
  const append = (lines: Buffer[][]): Promise<string[][]> =>
    harness.append({
      featureLevel: 1,
      timeMs: 1,
      seedHigh: 0,
      seedLow: 0,
      bodies: [{ kind: 'pipelined', commands: lines }],
    });
  const round = (): Promise<void> => harness.tasks.until(harness.checkpointer.runRound());
  const left = async (): Promise<number> => {
    const range = { from: Buffer.from([0, 0, 0, 1]), to: Buffer.alloc(4, 0xff) };
    return (await harness.tasks.until(readAllRows(harness.engine, range))).length;
  };
  await append(commands);
  await round();
  assert.equal(await left(), 2501);
  await append([argv('clear')]);
  await round();
  const { engine } = harness;
  const write = engine.write.bind(engine);
  await harness.tasks.until(
    new Promise<void>((resolve) => {
      engine.write = (batch, options) => write(batch, options).then(resolve);
    }),
  );
  assert.ok(harness.checkpointer.garbageBytes > 0);
  await harness.restart(true);
  assert.equal(await left(), 1502);
  await harness.collectGarbage();
  assert.equal(harness.checkpointer.garbageBytes, 0);
  assert.equal(await left(), 1);
});

test('a delayed record load does not replace a newer version that was written and evicted meanwhile', async () => {
  const harness = new StateHarness(seededRandom(5));
  await harness.open();
  const set = (value: string): Promise<string[][]> =>
    harness.append({
      featureLevel: 1,
      timeMs: 1,
      seedHigh: 0,
      seedLow: 0,
      bodies: [{ kind: 'pipelined', commands: [argv(`set a ${value}`)] }],
    });
  const written = async (): Promise<void> => {
    await harness.tasks.until(harness.checkpointer.runRound());
    harness.state.evict(0);
  };
  await set('old');
  await written();
  // Delay the result of an engine read that has already completed.
  const getMany = harness.engine.getMany.bind(harness.engine);
  let arrive = (): void => {};
  const late = new Promise<void>((resolve) => {
    arrive = resolve;
  });
  harness.engine.getMany = async (keys) => {
    harness.engine.getMany = getMany;
    const values = await getMany(keys);
    await late;
    return values;
  };
  const loading = harness.state.load([Buffer.from('a')]);
  for (let draws = 0; draws < 5; draws++) await harness.tasks.runOne();
  await set('new');
  await written();
  arrive();
  await harness.tasks.until(loading);
  assert.equal(await harness.read('get a'), 'new@never');
});

test('an empty string is counted, stored and loaded like any other value', async () => {
  const harness = new StateHarness(seededRandom(1));
  await harness.open();
  const empty = { kind: 'string', value: Buffer.alloc(0), expireAtMs: undefined } as const;
  for (let times = 0; times < 2; times++) harness.state.publish('k', empty);
  assert.equal(harness.state.keys, 1);
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
  assert.equal(harness.state.find('k'), undefined, 'the key is not in memory');
  await harness.tasks.until(harness.state.load([Buffer.from('k')]));
  const cached = harness.state.find('k');
  assert.ok(cached !== undefined && cached !== 'absent' && cached.record !== undefined);
  assert.deepEqual(toKeyRecord(cached.record), empty);
  harness.state.publish('k', undefined);
  assert.equal(harness.state.keys, 0);
});
