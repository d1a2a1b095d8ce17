/**
 * Model-based test of paged strings and collections. The real commands run on a state with tiny pages,
 * through page faults, partial checkpoints, evictions, clears and restarts. They must give the same replies
 * as on unpaged records in memory, which the conformance tests compare with Redis. Deleted keys must leave no
 * rows behind.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { array, type Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import type { CheckpointSettings } from '../../src/slot/checkpoint/checkpointer.js';
import { decodeEntry } from '../../src/slot/model/log-entry.js';
import type { CommandBatch } from '../../src/slot/model/request-body.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { BodyLimits } from '../../src/slot/model/value-body.js';
import { generationOf, toKeyRecord } from '../../src/slot/state/pool/cached-record.js';
import { LoadProgress } from '../../src/slot/state/scan/scan-index-loader.js';
import { ReadView } from '../../src/slot/state/view.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { show } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { runs } from '../property-runs.js';
import { assertNoLeakedRows } from './leak-check.js';
import { CHECKPOINT, runOrFault, StateHarness } from './state-harness.js';

/** Set TALUS_COLLECTION_SEED to run other seeds. */
const FIRST_SEED = Number(process.env.TALUS_COLLECTION_SEED ?? 1);
const SEEDS = 20;
const STEPS = 150;
/** Limits that give pages of two or three entries, and trees of four or more levels. */
const TINY: BodyLimits = {
  inlineEntriesMax: 3,
  inlineBytesMax: 60,
  pageBytesTarget: 64,
  stringBytesMax: 20,
  chunkBytes: 7,
};
const SMALL: BodyLimits = {
  inlineEntriesMax: 8,
  inlineBytesMax: 200,
  pageBytesTarget: 200,
  stringBytesMax: 60,
  chunkBytes: 32,
};

/**
 * The real state machine. A command prefixed with `boom` runs and then fails, so its changes must be
 * discarded.
 */
const testMachine: StateMachine<string> = {
  ...withTextReplies(show),
  read: (view, argv, ctx) =>
    show(isHashScan(argv) ? scanToEnd(view, argv, ctx) : stateMachine.read(view, argv, ctx)),
  apply(txn, argv, ctx) {
    if (isHashScan(argv)) return { reply: show(scanToEnd(txn, argv, ctx)), failed: false };
    const broken = argv[0]!.toString() === 'boom';
    const { reply, failed } = stateMachine.apply(txn, broken ? argv.slice(1) : argv, ctx);
    return { reply: show(reply), failed: failed || broken };
  },
  keys: (argv) => stateMachine.keys(argv[0]!.toString() === 'boom' ? argv.slice(1) : argv),
};

const isHashScan = (argv: readonly Buffer[]): boolean => argv[0]!.toString() === 'hscan';

/** Follows the cursor. Where one call ends depends on the expired fields that have not been removed yet. */
const scanToEnd: typeof stateMachine.read = (view, [name, key, start, ...options], ctx) => {
  const elements: Reply[] = [];
  let cursor = start!;
  do {
    const reply = stateMachine.read(view, [name!, key!, cursor, ...options], ctx);
    if (reply.kind !== 'array') return reply;
    const [next, page] = reply.items;
    assert.ok(page?.kind === 'array');
    elements.push(...page.items);
    cursor = Buffer.from(JSON.parse(show(next!)));
  } while (cursor.toString() !== '0');
  return array(elements);
};

test('paged collections reply like unpaged ones across checkpoints, evictions and restarts', async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + runs(SEEDS); seed++) await new Scenario(seed).run();
});

class Scenario {
  private readonly random: Random;
  private readonly harness: StateHarness;
  private readonly model = new FakeSlot(1000);
  private readonly settings: CheckpointSettings;

  constructor(private readonly seed: number) {
    // Every third seed uses batches so small that nearly all pages are written ahead of the final batch.
    this.settings =
      seed % 3 === 0 ? { ...CHECKPOINT, checkpointBytesMax: 900, slotDirtyBytesMax: 900 } : CHECKPOINT;
    this.random = seededRandom(seed, 9);
    this.harness = new StateHarness(seededRandom(seed, 1), seed % 2 === 0 ? TINY : SMALL, testMachine);
    if (seed % 3 !== 0) this.harness.expiryWindowSize = 1;
  }

  async run(): Promise<void> {
    try {
      await this.harness.open(this.settings);
      for (let step = 0; step < STEPS; step++) await this.step();
      await this.compare();
      await assertNoLeakedRows(this.harness);
    } catch (error) {
      throw new Error(`seed ${this.seed}: ${String(error)}`, { cause: error });
    }
  }

  private async step(): Promise<void> {
    const { harness, random } = this;
    const roll = random.below(100);
    if (roll < 62) await this.append();
    else if (roll < 70) await this.read();
    else if (roll < 78) void harness.checkpointer.runRound();
    else if (roll < 82) await harness.tasks.until(harness.checkpointer.runRound());
    else if (roll < 90) harness.state.evict(random.below(harness.state.poolBytes + 1));
    else if (roll < 96) await harness.tasks.runOne();
    else if (roll < 99) await harness.restart(random.below(2) === 0, this.settings);
    else await this.compare();
    assert.equal(harness.state.keys, this.model.contents().length, 'keys');
  }

  private async append(): Promise<void> {
    const { random } = this;
    this.model.nowMs += random.below(3) === 0 ? random.below(40) : 0;
    const entry = {
      featureLevel: 1,
      timeMs: this.model.nowMs,
      seedHigh: random.u32(),
      seedLow: random.u32(),
      bodies: Array.from({ length: 1 + random.below(3) }, () => this.randomBody()),
    };
    const position = { at: 0 };
    const expected = entry.bodies.map((randomBody) =>
      this.modelReplies(randomBody, () => seededRandom(entry.seedHigh, entry.seedLow, position.at++)),
    );
    assert.deepEqual(await this.harness.append(entry), expected, JSON.stringify(entry.bodies.map(toStrings)));
  }

  private randomBody(): CommandBatch {
    const { random } = this;
    const kind = random.below(3) === 0 ? 'atomic' : 'pipelined';
    if (random.below(10) === 0) return { kind, commands: shortLivedKeyCommands(random).map(bytes) };
    return { kind, commands: Array.from({ length: 1 + random.below(4) }, () => bytes(command(random))) };
  }

  /** Returns the model's replies to the batch. */
  private modelReplies({ kind, commands }: CommandBatch, nextRng: () => Random): string[] {
    const { model } = this;
    return commands.map((argv) => {
      const txn = model.begin();
      const ctx = { nowMs: model.nowMs, index: 1, featureLevel: 1, random: nextRng() };
      const { reply, failed } = testMachine.apply(txn, argv, ctx);
      assert.ok(kind === 'atomic' || kind === 'pipelined');
      if (!failed) model.commit(txn);
      assert.notEqual(reply, '-ERR internal error', toStrings({ kind, commands }).join());
      return reply;
    });
  }

  private async read(): Promise<void> {
    const argv = bytes(this.random.below(2) === 0 ? fullRead(this.random) : command(this.random, true));
    await this.assertSameReply(argv);
  }

  private async assertSameReply(argv: readonly Buffer[]): Promise<void> {
    const { harness, model } = this;
    // Read at the time of the last entry. A key that expired after that time would first require a clock
    // entry.
    const nowMs = harness.lastStampMs || model.nowMs;
    const ctx = { nowMs, index: 1, random: seededRandom(1) };
    const expected = testMachine.read(model.begin(), argv, ctx);
    assert.equal(await harness.readArgv(argv, nowMs), expected, argv.join(' '));
  }

  private async compare(): Promise<void> {
    for (const [kind, command] of FULL_READS) {
      for (let number = 0; number < KEYS; number++)
        await this.assertSameReply(bytes([...command(`${kind}${number}`)]));
    }
  }
}

const KEYS = 3;

function toStrings({ kind, commands }: CommandBatch): string[] {
  return [kind, ...commands.map((argv) => argv.join(' '))];
}

function bytes(args: readonly string[]): Buffer[] {
  return args.map((arg) => Buffer.from(arg, 'latin1'));
}

const FULL_READS: readonly (readonly [
  'h' | 's' | 'z' | 'l' | 't' | 'x',
  (key: string) => readonly string[],
])[] = [
  ['h', (key) => ['hgetall', key]],
  ['s', (key) => ['smembers', key]],
  ['z', (key) => ['zrange', key, '0', '-1', 'withscores']],
  ['z', (key) => ['zscan', key, '0', 'count', '1000']],
  ['l', (key) => ['lrange', key, '0', '-1']],
  ['t', (key) => ['get', key]],
  ['x', (key) => ['xinfo', 'stream', key, 'full', 'count', '0']],
];

function fullRead(random: Random): readonly string[] {
  const [kind, command] = FULL_READS[random.below(FULL_READS.length)]!;
  return command(`${kind}${random.below(KEYS)}`);
}

/** Returns a random command. Collections tend to grow until a command deletes them. */
function command(random: Random, readOnly = false): string[] {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const number = (): string => String(random.below(70));
  // Occasionally generate more elements than the tree of tiny pages holds.
  const many = <Item>(generate: () => Item): Item[] =>
    Array.from({ length: 1 + random.below(random.below(12) === 0 ? 150 : 12) }, generate);
  const key = (kind: string): string => `${kind}${random.below(KEYS)}`;
  const element = (): string =>
    pick([`e${number()}`, `e${number()}`, `${'long'.repeat(random.below(40))}${number()}`, '']);
  const rank = (): string => String(random.below(90) - 30);
  const letters = (maxLength: number): string =>
    String.fromCharCode(97 + random.below(26)).repeat(random.below(2) * random.below(maxLength));
  const offset = (): string => String(random.below(260));
  // Stream IDs are timestamps, and the time advances slowly.
  const id = (): string => `${1000 + random.below(800)}-${random.below(2)}`;
  const group = (): string => pick(['g', 'group']);
  const consumer = (): string => pick(['c1', 'consumer 2']);
  const scored = (): string[] => many(() => [String(random.below(20) / 2 - 3), element()]).flat();
  const counted = (fields: readonly string[]): string[] => ['fields', String(fields.length), ...fields];
  const allElements = (): string[] => Array.from({ length: 70 }, (_, at) => [`e${at}`, `n${at}`]).flat();
  const reads: (() => string[])[] = [
    () => ['hget', key('h'), element()],
    () => ['hmget', key('h'), ...many(element)],
    () => ['hlen', key('h')],
    () => [pick(['hpttl', 'hpexpiretime']), key('h'), ...counted(many(element))],
    () => ['hscan', key('h'), '0', 'count', '500'],
    () => ['hrandfield', key('h'), pick(['5', '-5', '40']), 'withvalues'],
    () => ['smismember', key('s'), ...many(element)],
    () => ['srandmember', key('s'), pick(['1', '5', '-7'])],
    () => ['zrank', key('z'), element()],
    () => ['zrevrank', key('z'), element()],
    () => ['zmscore', key('z'), ...many(element)],
    () => ['zrange', key('z'), rank(), rank(), 'withscores', ...pick([['rev'], []])],
    () => ['zrangebyscore', key('z'), '(-1', '2', 'limit', '1', '7'],
    () => ['zcount', key('z'), '0', '(3'],
    () => ['lindex', key('l'), rank()],
    () => ['lrange', key('l'), rank(), rank()],
    () => ['llen', key('l')],
    () => ['type', key(pick(['h', 's', 'z', 'l', 't', 'x']))],
    () => ['getrange', key('t'), rank(), rank()],
    () => ['substr', key('t'), offset(), offset()],
    () => ['strlen', key('t')],
    () => ['mget', key('t'), key('h'), key('t')],
    () => ['xrange', key('x'), id(), '+', 'count', '9'],
    () => ['xpending', key('x'), group(), '-', '+', '20', ...pick([[], ['c1']])],
  ];
  const writes: (() => string[])[] = [
    () => ['hset', key('h'), ...many(() => [element(), element()]).flat()],
    () => ['hset', key('h'), ...many(() => [element(), element()]).flat()],
    () => ['hdel', key('h'), ...many(element)],
    () => ['hincrby', key('h'), `n${number()}`, '5'],
    () => [
      'hpexpire',
      key('h'),
      pick(['30', '90', '400', '0']),
      ...pick([[], ['gt'], ['nx']]),
      ...counted(many(element)),
    ],
    () => ['hpexpire', key('h'), pick(['30', '90', '400']), ...counted(allElements())],
    () => [pick(['hpersist', 'hgetdel']), key('h'), ...counted(many(element))],
    () => ['hgetex', key('h'), ...pick([['persist'], ['px', '50'], []]), ...counted(many(element))],
    () => ['hsetex', key('h'), 'px', '70', 'fields', '2', element(), 'v', `n${number()}`, '7'],
    () => ['sadd', key('s'), ...many(element)],
    () => ['sadd', key('s'), ...many(element)],
    () => ['srem', key('s'), ...many(element)],
    () => ['spop', key('s'), pick(['1', '3', '1000'])],
    () => ['zadd', key('z'), ...scored()],
    () => ['zadd', key('z'), ...pick([['gt'], ['nx'], ['ch']]), ...scored()],
    () => ['zincrby', key('z'), '0.5', element()],
    () => ['zrem', key('z'), ...many(element)],
    () => ['zpopmin', key('z'), '3'],
    () => ['zremrangebyrank', key('z'), rank(), rank()],
    () => ['zremrangebyscore', key('z'), '0', '(1'],
    () => ['rpush', key('l'), ...many(element)],
    () => ['lpush', key('l'), ...many(element)],
    () => [pick(['lpop', 'rpop']), key('l'), '2'],
    () => ['lset', key('l'), rank(), element()],
    () => ['ltrim', key('l'), rank(), rank()],
    () => ['lrem', key('l'), pick(['0', '2', '-1']), element()],
    () => ['linsert', key('l'), 'before', element(), element()],
    () => ['append', key('t'), letters(30)],
    () => ['append', key('t'), letters(200)],
    () => ['setrange', key('t'), offset(), letters(40)],
    () => ['setrange', key('t'), String(random.below(60)), letters(300)],
    () => ['set', key('t'), letters(300), ...pick([[], ['get'], ['keepttl'], ['xx', 'get'], ['px', '50']])],
    () =>
      pick([
        ['getset', key('t'), letters(90)],
        ['getdel', key('t')],
        ['getex', key('t'), 'px', '40'],
      ]),
    () =>
      pick([
        ['incr', key('t')],
        ['incrbyfloat', key('t'), '1.5'],
        ['setnx', key('t'), letters(100)],
      ]),
    () => ['mset', key('t'), letters(200), key('t'), letters(200)],
    () => ['xadd', key('x'), '*', ...many(() => [element(), letters(30)]).flat()],
    () => ['xadd', key('x'), ...pick([[], ['maxlen', '30'], ['nomkstream']]), '*', 'f', letters(60)],
    () => ['xdel', key('x'), ...many(id)],
    () => ['xgroup', 'create', key('x'), group(), pick(['0', '$']), 'mkstream'],
    () => ['xreadgroup', 'group', group(), consumer(), 'count', '12', 'streams', key('x'), '>'],
    () => ['xack', key('x'), group(), ...many(id)],
    () => ['xautoclaim', key('x'), group(), consumer(), '0', '0', 'count', '15'],
    () =>
      pick([
        ['xtrim', key('x'), 'maxlen', '20'],
        ['xgroup', 'destroy', key('x'), group()],
        ['xgroup', 'delconsumer', key('x'), group(), consumer()],
      ]),
    () => {
      const kind = pick(['h', 's', 'z', 'l', 't', 'x']);
      return pick([
        ['rename', key(kind), key(kind)],
        ['copy', key(kind), key(kind), 'replace'],
        ['del', key(kind), key(kind)],
        ['pexpire', key(kind), '60'],
        ['persist', key(kind)],
        ['set', key(kind), 'v'],
        ['del', key(kind)],
      ]);
    },
    () => (random.below(6) === 0 ? ['flushdb'] : ['hset', key('h'), element(), element()]),
    // This command fails after making changes, all of which must be discarded.
    () => ['zadd', key('z'), 'incr', 'inf', element()],
  ];
  if (readOnly || random.below(4) === 0) return pick(reads)();
  const args = pick(writes)();
  return random.below(12) === 0 ? ['boom', ...args] : args;
}

/** Returns commands that grow a key and then delete or rename it within one batch. */
function shortLivedKeyCommands(random: Random): string[][] {
  const names = Array.from({ length: 12 }, () => `e${random.below(70)}`);
  const removals = [
    ['del', 's0'],
    ['set', 's0', 'v'],
    ['rename', 's0', 's1'],
    ['flushdb'],
    ['spop', 's0', '1000'],
  ];
  return [
    ['del', 's0'],
    ['sadd', 's0', ...names],
    ['sadd', 's0', ...names.map((name) => `${name}x`)],
    removals[random.below(removals.length)]!,
  ];
}

test('an entry gives the same replies on cold pages and on replay', async () => {
  const harness = new StateHarness(seededRandom(5), TINY, testMachine);
  await harness.open(CHECKPOINT);
  const entry = (...lines: string[]) =>
    harness.append({
      featureLevel: 1,
      timeMs: 1000,
      seedHigh: 1,
      seedLow: 1,
      bodies: [{ kind: 'atomic' as const, commands: lines.map((line) => bytes(line.split(' '))) }],
    });
  const pairs = Array.from({ length: 200 }, (_, i) => `${i} m${i}`).join(' ');
  await entry(`zadd z ${pairs}`);
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
  harness.faults = 0;
  const [replies] = await entry('zrank z m150', 'zrange z 100 101', 'zadd z 100.5 new', 'zrank z m150');
  assert.deepEqual(replies, [':150', '["m100", "m101"]', ':1', ':151']);
  assert.ok(harness.faults > 4, 'pages were cold');
  const replayed = await harness.restart(true, CHECKPOINT);
  assert.deepEqual(replayed, [[replies]]);
  assert.equal(decodeEntry(harness.log[0]!).timeMs, 1000);
});

test('a delayed page load does not replace a newer version that was written and evicted meanwhile', async () => {
  const harness = new StateHarness(seededRandom(6), TINY, testMachine);
  await harness.open(CHECKPOINT);
  const entry = (line: string) =>
    harness.append({
      featureLevel: 1,
      timeMs: 1000,
      seedHigh: 1,
      seedLow: 1,
      bodies: [{ kind: 'pipelined' as const, commands: [bytes(line.split(' '))] }],
    });
  await entry(`rpush l ${Array.from({ length: 8 }, (_, i) => `old${i}`).join(' ')}`);
  await harness.tasks.until(harness.checkpointer.runRound());
  const record = harness.state.find('l');
  assert.ok(record !== undefined && record !== 'absent');
  const generation = generationOf(record.record)!;
  const all = Array.from({ length: 20 }, (_, i) => ({ generation, page: i + 1 }));
  harness.state.evict(0);
  await harness.readArgv(bytes(['lrange', 'l', '0', '-1']));
  const known = all.filter((at) => harness.state.pages.find(at) !== undefined);
  harness.state.evict(0);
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
  const reading = harness.state.loadPages(known);
  for (let draws = 0; draws < 5; draws++) await harness.tasks.runOne();
  await entry('lset l 3 new');
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
  arrive();
  await harness.tasks.until(reading);
  assert.match(await harness.read('lindex l 3'), /new/);
});

test('a command on cold pages reruns once per tree level, not once per page', async () => {
  const harness = new StateHarness(seededRandom(7), SMALL, testMachine);
  await harness.open(CHECKPOINT);
  const run = async (...lines: string[]): Promise<number> => {
    await harness.tasks.until(harness.checkpointer.runRound());
    harness.state.evict(0);
    harness.faults = 0;
    const commands = lines.map((line) => bytes(line.split(' ')));
    const bodies = [{ kind: 'pipelined' as const, commands }];
    await harness.append({ featureLevel: 1, timeMs: 1000, seedHigh: 1, seedLow: 1, bodies });
    return harness.faults;
  };
  const names = Array.from({ length: 2000 }, (_, i) => `m${i}`);
  await run(`zadd z ${names.map((name, i) => `${i} ${name}`).join(' ')}`, `rpush l ${names.join(' ')}`);
  const cached = harness.state.find('z');
  assert.ok(cached !== undefined && cached !== 'absent' && cached.record !== undefined);
  const record = toKeyRecord(cached.record);
  assert.ok(record.kind === 'zset' && record.body.form === 'paged');
  const [members, scores] = record.body.roots;
  const depth = Math.max(members!.height, scores!.height);
  const some = names.filter((_, i) => i % 40 === 7);
  // Allow one load for the key's record, and one per level of each of the two trees.
  for (const [line, maxPages] of [
    ['zrank z m1000', 2 * depth + 1],
    ['zcount z 100 (1500', 2 * depth + 1],
    ['zrange z 1000 1009', depth + 3],
    [`zmscore z ${some.join(' ')}`, depth + 1],
    ['zrandmember z 50', depth + 1],
    // A page that becomes underfull also loads its sibling.
    [`zrem z ${some.slice(0, 20).join(' ')}`, 2 * depth + 20],
    [
      `zadd z ${some
        .slice(20)
        .map((name, i) => `${i * 61} ${name}`)
        .join(' ')}`,
      2 * depth + 30,
    ],
    ['zrange z 0 -1', depth + 3],
    ['lindex l 1000', depth + 2],
    ['lrange l 0 -1', depth + 3],
    ['del z', 1],
  ] as const) {
    const faults = await run(line);
    assert.ok(faults <= maxPages, `${line.slice(0, 20)}: ${faults} loads, ${depth} levels`);
  }
});

test('a huge key is deleted at once and can be recreated while its pages are collected in steps, across power losses', async () => {
  const harness = new StateHarness(seededRandom(8), TINY, testMachine);
  await harness.open();
  const entry = (line: string) =>
    harness.append({
      featureLevel: 1,
      timeMs: 1000,
      seedHigh: 1,
      seedLow: 1,
      bodies: [{ kind: 'pipelined' as const, commands: [bytes(line.split(' '))] }],
    });
  const pagesLeft = async (): Promise<number> =>
    (await harness.rows()).filter(([key]) => key.readUInt16BE(4) >= 0x4000 && key.readUInt16BE(4) < 0x8000)
      .length;
  const items = Array.from({ length: 18_000 }, (_, i) => `item${i}`).join(' ');
  await entry(`rpush l ${items}`);
  await harness.tasks.until(harness.checkpointer.runRound());
  const maxPages = await pagesLeft();
  assert.ok(maxPages > 2500, `${maxPages} pages`);
  await entry('del l');
  await entry('rpush l a b c d e f');
  const own = '["a", "b", "c", "d", "e", "f"]';
  let rounds = 0;
  for (; harness.state.pages.mayHaveGarbage || harness.state.hasUnwritten; rounds++) {
    assert.ok(rounds < 50, 'garbage collection does not finish');
    await harness.tasks.until(harness.checkpointer.runRound());
    const { stats } = harness.env.jobs.queues.get('page-gc')!;
    const lastStep = stats.steps + 1;
    while (harness.state.pages.isBeingReclaimed && stats.steps <= lastStep) await harness.tasks.runOne();
    assert.equal(await harness.read('lrange l 0 -1'), own);
    if (rounds % 2 === 0) await harness.restart(true);
  }
  assert.ok(rounds > 2, 'garbage collection did not run in steps');
  harness.state.evict(0);
  assert.equal(await harness.read('lrange l 0 -1'), own);
  assert.ok((await pagesLeft()) < 20);
});

test('fields that expire together are hidden at once and removed over several entries, and the key goes with its last field', async () => {
  const harness = new StateHarness(seededRandom(8), SMALL, testMachine);
  await harness.open(CHECKPOINT);
  const at = (timeMs: number, ...lines: string[]) =>
    harness.append({
      featureLevel: 2,
      timeMs,
      seedHigh: 1,
      seedLow: 1,
      bodies: lines.map((line) => ({ kind: 'pipelined' as const, commands: [bytes(line.split(' '))] })),
    });
  const names = Array.from({ length: 2500 }, (_, i) => `f${i}`);
  await at(1000, `hset h ${names.map((name) => `${name} v`).join(' ')} stays v`);
  await at(1000, `hpexpire h 500 fields ${names.length} ${names.join(' ')}`);
  await harness.tasks.until(harness.checkpointer.runRound());
  harness.state.evict(0);
  assert.deepEqual(await at(1500, 'hlen h', 'hget h f7', 'hrandfield h 5'), [[':1'], ['nil'], ['["stays"]']]);
  assert.equal(await harness.read('hgetall h'), '{"stays": "v"}');
  assert.equal(await harness.read('dbsize'), ':1', 'DBSIZE does not wait for expired fields');
  let entries = 0;
  for (; harness.state.expiry.nextMs <= 1500; entries++) await at(1500);
  assert.equal(entries, 3);
  await at(1500, 'hpexpire h 10 fields 1 stays');
  assert.equal(harness.state.keys, 1);
  await at(1510);
  assert.equal(harness.state.keys, 0);
  await assertNoLeakedRows(harness);
});

test('a read requests a clock entry when it finds a newly expired field', async () => {
  const harness = new StateHarness(seededRandom(9), SMALL, testMachine);
  await harness.open(CHECKPOINT);
  const line = (text: string) => ({ kind: 'pipelined' as const, commands: [bytes(text.split(' '))] });
  const bodies = [line('hset h a 1 b 2'), line('hpexpire h 10 fields 1 a')];
  await harness.append({ featureLevel: 2, timeMs: 1000, seedHigh: 1, seedLow: 1, bodies });
  const readAt = (nowMs: number, stampedMs: number) =>
    runOrFault(() => {
      const view = new ReadView(harness.state, nowMs, new LoadProgress(), stampedMs);
      return testMachine.read(view, bytes(['hlen', 'h']), { nowMs, random: seededRandom(1) });
    });
  assert.equal(readAt(1009, 1000), ':2');
  assert.deepEqual(readAt(1010, 1000), [{ kind: 'clock', untilMs: 1010 }]);
  assert.equal(readAt(1011, 1010), ':1');
});

test('a read of a very large collection announces a stall once, unless it stops early', async () => {
  const harness = new StateHarness(seededRandom(9), undefined, testMachine);
  await harness.open({ ...CHECKPOINT, slotDirtyBytesMax: 1 << 28, checkpointBytesMax: 1 << 28 });
  const members = Array.from({ length: 60_000 }, (_, at) => `m${at}`);
  const bodies = [{ kind: 'pipelined' as const, commands: [bytes(['rpush', 'l', ...members])] }];
  await harness.append({ featureLevel: 1, timeMs: 1000, seedHigh: 1, seedLow: 1, bodies });
  const read = (toStrings: readonly string[], ranges: LoadProgress) =>
    runOrFault(() => {
      const view = new ReadView(harness.state, 1000, ranges, 1000);
      return testMachine.read(view, bytes(toStrings), { nowMs: 1000, random: seededRandom(1) });
    });
  const ranges = new LoadProgress();
  assert.deepEqual(read(['lrange', 'l', '0', '-1'], ranges), [{ kind: 'announceStall', entries: 60_000 }]);
  ranges.announcedEntries = 60_000;
  assert.equal(typeof read(['lrange', 'l', '0', '-1'], ranges), 'string');
  assert.equal(typeof read(['lpos', 'l', 'm10'], new LoadProgress()), 'string');
});
