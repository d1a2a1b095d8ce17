/**
 * Compares strings near and far above the inline size limit with a real Redis. Checkpoints and evictions
 * ensure that most reads load the data from storage again.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { BODY_LIMITS } from '../../src/slot/model/value-body.js';
import { reasonMissing } from '../../testkit/debian.js';
import { RealRedis } from '../../testkit/redis-server.js';
import { show } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { CHECKPOINT, StateHarness } from '../slot/state-harness.js';

const skip = reasonMissing('redis-server');

const INLINE_BYTES_MAX = BODY_LIMITS.stringBytesMax;
const CHUNK = BODY_LIMITS.chunkBytes;
const SEEDS = [1, 2, 3, 4];
const COMMANDS_PER_SEED = 150;

const machine = withTextReplies(show);

let redis: RealRedis;
before(async () => {
  if (!skip) redis = await RealRedis.start();
});
after(() => redis?.stop());

/** Runs each command on Talus and on Redis and compares the replies. */
class Comparison {
  private constructor(readonly harness: StateHarness) {}

  static async open(seed: number): Promise<Comparison> {
    const harness = new StateHarness(seededRandom(seed), BODY_LIMITS, machine);
    await harness.open(CHECKPOINT);
    await redis.send([Buffer.from('flushall')]);
    return new Comparison(harness);
  }

  async compare(...args: string[]): Promise<void> {
    const argv = args.map((arg) => Buffer.from(arg, 'latin1'));
    const bodies = [{ kind: 'pipelined' as const, commands: [argv] }];
    const replies = await this.harness.append({
      featureLevel: 1,
      timeMs: 1000,
      seedHigh: 1,
      seedLow: 1,
      bodies,
    });
    const expected = show(await redis.send(argv));
    const line = args.map((arg) => (arg.length > 40 ? `<${arg.length} bytes>` : arg)).join(' ');
    assert.ok(replies[0]![0] === expected, `${line}: ${shorten(replies[0]![0]!)}, not ${shorten(expected)}`);
  }

  /** Checkpoints all data and evicts it from memory. */
  async flushAndEvict(): Promise<void> {
    await this.harness.tasks.until(this.harness.checkpointer.runRound());
    this.harness.state.evict(0);
  }
}

function shorten(reply: string): string {
  return reply.length < 80 ? reply : `${reply.slice(0, 40)}... of ${reply.length}`;
}

test('strings just below, at and just above the inline limit match Redis', { skip }, async () => {
  const comparison = await Comparison.open(1);
  for (const length of [INLINE_BYTES_MAX - 1, INLINE_BYTES_MAX, INLINE_BYTES_MAX + 1]) {
    const value = bytes(length, length);
    for (const cold of [false, true]) {
      await comparison.compare('set', 'k', value);
      if (cold) await comparison.flushAndEvict();
      await comparison.compare('strlen', 'k');
      await comparison.compare('get', 'k');
      await comparison.compare('getrange', 'k', String(CHUNK - 3), String(CHUNK + 3));
      await comparison.compare('getrange', 'k', '-5', '-1');
      await comparison.compare('getrange', 'k', String(length - 1), String(length + 10));
      await comparison.compare('getrange', 'k', String(length), '-1');
      await comparison.compare('append', 'k', 'xy');
      await comparison.compare('get', 'k');
      await comparison.compare('incr', 'k');
      await comparison.compare('incrbyfloat', 'k', '1.5');
      await comparison.compare('hget', 'k', 'f');
      await comparison.compare('type', 'k');
      await comparison.compare('setrange', 'k', String(INLINE_BYTES_MAX + 3 * CHUNK + 5), 'beyond a gap');
      if (cold) await comparison.flushAndEvict();
      await comparison.compare('get', 'k');
      await comparison.compare('setrange', 'k', '0', bytes(length, 7));
      await comparison.compare('copy', 'k', 'c', 'replace');
      await comparison.compare('append', 'c', 'other');
      await comparison.compare('mget', 'k', 'none', 'c');
      await comparison.compare('getset', 'k', 'short again');
      await comparison.compare('append', 'k', '!');
      await comparison.compare('rename', 'c', 'k');
      await comparison.compare('getdel', 'k');
    }
  }
});

for (const seed of SEEDS) {
  test(`random strings on both sides of the inline limit match Redis (seed ${seed})`, { skip }, async () => {
    const comparison = await Comparison.open(seed);
    const random = seededRandom(seed, 3);
    for (let round = 0; round < COMMANDS_PER_SEED; round++) {
      if (random.below(8) === 0) await comparison.flushAndEvict();
      await comparison.compare(...command(random));
    }
  });
}

function command(random: Random): string[] {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const key = (): string => pick(['a', 'b', 'c']);
  const near = (): number =>
    Math.max(
      0,
      pick([0, 1, CHUNK, 3 * CHUNK, INLINE_BYTES_MAX, INLINE_BYTES_MAX + CHUNK, 200_000]) +
        random.below(5) -
        2,
    );
  const index = (): string => String(pick([1, -1]) * near());
  return pick([
    () => ['set', key(), bytes(near(), random.u32())],
    () => ['append', key(), bytes(near(), random.u32())],
    () => ['append', key(), 'few'],
    () => ['setrange', key(), String(near()), bytes(near(), random.u32())],
    () => ['setrange', key(), String(near()), 'few'],
    () => ['getrange', key(), index(), index()],
    () => ['getrange', key(), String(near()), String(near())],
    () => ['get', key()],
    () => ['strlen', key()],
    () => ['mget', 'a', 'b', 'c'],
    () => ['setbit', key(), String(near() * 8 + random.below(8)), String(random.below(2))],
    () => ['getbit', key(), String(near() * 8 + random.below(8))],
    () => ['bitcount', key()],
    () => ['bitcount', key(), index(), index(), pick(['byte', 'bit'])],
    () => ['bitpos', key(), String(random.below(2)), index(), index()],
    () => ['bitpos', key(), String(random.below(2))],
    () => ['bitop', pick(['and', 'or', 'xor']), key(), key(), key()],
    () => ['bitop', 'not', key(), key()],
    () => [
      'bitfield',
      key(),
      'incrby',
      'i33',
      String(near() * 8 - 5),
      '-12345',
      'get',
      'u7',
      String(near() * 8),
    ],
    () => ['set', key(), bytes(near(), random.u32()), 'get'],
    () => ['set', key(), 'v', 'xx', 'get'],
    () => ['mset', key(), bytes(near(), random.u32()), key(), 'v'],
    () => ['copy', key(), key(), 'replace'],
    () => ['renamenx', key(), 'd'],
    () => ['rename', 'd', key()],
    () => ['getex', key(), 'persist'],
    () => ['incrby', key(), '1'],
    () => ['del', key()],
  ])();
}

/** Returns bytes that vary by position, so that misplaced data is detected. */
function bytes(length: number, seed: number): string {
  const out = Buffer.allocUnsafe(length);
  for (let at = 0; at < length; at++) out[at] = (at * 31 + (at >>> 8) * 17 + seed) & 255;
  return out.toString('latin1');
}
