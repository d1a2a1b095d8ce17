/**
 * Exchanges values between a real Redis and Talus with DUMP and RESTORE: in both directions, in all
 * encodings, and with corrupt payloads.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { decodeDumpPayload, encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { Input, ShortInput } from '../../src/rdb/input.js';
import { readValue } from '../../src/rdb/read-value.js';
import type { ValuePart } from '../../src/rdb/value.js';
import { parseDouble } from '../../src/resp/number.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { reasonMissing } from '../../testkit/debian.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute, show, splitArgs } from '../commands/harness.js';
import { type Elements, encodeLegacyValue } from '../rdb/old-layouts.js';
import { Pair } from './pair.js';
import { randomStreams } from './random-streams.js';

const skip = reasonMissing('redis-server');

const KINDS = ['string', 'list', 'set', 'intset', 'hash', 'zset'] as const;
type Kind = (typeof KINDS)[number];
const COUNTS = [1, 2, 17, 130, 600, 3000];
/** Lengths around every threshold at which an encoding changes. */
const LENGTHS = [
  0, 1, 20, 62, 63, 64, 65, 125, 126, 127, 128, 253, 254, 4095, 4096, 16377, 16378, 16379, 16380, 16383,
  16384,
];
const INTEGER_BITS = [3, 4, 7, 8, 12, 13, 15, 16, 23, 24, 31, 32, 62, 63];
const READ_COMMANDS: Readonly<Record<Kind, string>> = {
  string: 'get copy',
  list: 'lrange copy 0 -1',
  set: 'smembers copy',
  intset: 'smembers copy',
  hash: 'hgetall copy',
  zset: 'zrange copy 0 -1 withscores',
};

let pair: Pair;
before(async () => {
  if (!skip) pair = await Pair.start(2);
});
after(() => pair?.stop());

class Values {
  constructor(private readonly random: Random) {}

  /** Returns a command that creates a value of this kind at the key `made`. */
  command(kind: Kind, count: number): Buffer[] {
    switch (kind) {
      case 'string':
        return command('set', [this.element(1)]);
      case 'list':
        return command('rpush', this.elements(count));
      case 'set':
        return command('sadd', this.elements(count));
      case 'intset':
        return command(
          'sadd',
          this.elements(count, () => this.integer()),
        );
      case 'hash':
        return command('hset', this.elements(2 * count));
      case 'zset':
        return command(
          'zadd',
          this.elements(count).flatMap((member) => [this.score(), member]),
        );
    }
  }

  elements(count: number, make = () => this.element(count)): Buffer[] {
    return Array.from({ length: count }, make);
  }

  score(): Buffer {
    const odd = ['inf', '-inf', '0', '5', '-17', '1e300', '5e-324', '3.0000000000000004'];
    const at = this.random.below(2 * odd.length);
    return Buffer.from(odd[at] ?? String((this.random.float() - 0.5) * 10 ** this.random.below(20)));
  }

  private element(among: number): Buffer {
    const choice = this.random.below(4);
    if (choice === 0) return this.integer();
    const length = LENGTHS[this.random.below(among > 200 ? 6 : LENGTHS.length)]!;
    const bytes = Buffer.alloc(length, 'talus');
    // Mix compressible and incompressible values.
    const changed = choice === 1 ? length : Math.min(length, 4);
    for (let at = 0; at < changed; at++) bytes[at] = this.random.below(256);
    return bytes;
  }

  private integer(): Buffer {
    const bits = BigInt(INTEGER_BITS[this.random.below(INTEGER_BITS.length)]!);
    const near = (1n << bits) - 1n - BigInt(this.random.below(3)) + BigInt(this.random.below(4));
    const value = this.random.below(2) === 0 ? near : -near;
    return Buffer.from(String(BigInt.asIntN(64, value)));
  }
}

function command(name: string, args: Elements): Buffer[] {
  return [...splitArgs(`${name} made`), ...args];
}

async function clear(): Promise<void> {
  await pair.both(splitArgs('flushall'));
}

async function restoreOnBoth(payload: Buffer): Promise<void> {
  const argv = [...splitArgs('restore copy 0'), payload, ...splitArgs('replace')];
  const { theirs, ours } = await pair.both(argv);
  assert.deepEqual([show(theirs), show(ours)], ['+OK', '+OK'], payload.subarray(0, 60).toString('hex'));
}

async function dumps(): Promise<{ readonly theirs: Buffer; readonly ours: Buffer }> {
  const { theirs, ours } = await pair.both(splitArgs('dump made'));
  assert.ok(theirs.kind === 'bulk' && ours.kind === 'bulk');
  return { theirs: theirs.bytes, ours: ours.bytes };
}

for (const kind of KINDS) {
  test(`${kind}: Redis and Talus restore each other's dumps identically`, { skip }, async () => {
    const values = new Values(seededRandom(KINDS.indexOf(kind), 5));
    for (const count of kind === 'string' ? Array(60).fill(1) : [...COUNTS, ...COUNTS]) {
      await clear();
      await pair.compare(values.command(kind, count), () => '');
      const { theirs, ours } = await dumps();
      for (const payload of [theirs, ours]) {
        await restoreOnBoth(payload);
        await pair.compare(splitArgs(READ_COMMANDS[kind]), () => `${count} elements`);
      }
    }
  });
}

async function makeStream(seed: number): Promise<void> {
  await clear();
  for (const argv of randomStreams(seed, 250)) await pair.both(argv);
  const { ours } = await pair.both(splitArgs('exists x'));
  if (show(ours) === ':0') await pair.both(splitArgs('xadd x 1 a b'));
  await pair.both(splitArgs('rename x made'));
}

test("streams with groups: Redis and Talus restore each other's dumps identically", { skip }, async () => {
  for (const seed of [21, 22, 23, 24]) {
    await makeStream(seed);
    const { theirs, ours } = await dumps();
    for (const payload of [theirs, ours]) {
      await restoreOnBoth(payload);
      const reading = ['xrange copy - +', 'xinfo stream copy full count 0', 'xinfo groups copy'];
      for (const line of reading) await pair.compare(splitArgs(line), () => `seed ${seed}`);
    }
  }
});

test('a Redis 5 stream is restored with derived counters', { skip }, async () => {
  const lines = [
    'xadd made 1 a b',
    'xadd made 2 a b',
    'xadd made 3 a b',
    'xgroup create made g 3 entriesread 1',
  ];
  await clear();
  for (const line of lines) await pair.both(splitArgs(line));
  const value = decodeDumpPayload((await dumps()).ours)!.value;
  // Remove the counters between the last ID and the group count, and the group's entries-read field near the
  // end.
  const counters = 2 + 2 + 1;
  const end = value.length - 'entries read, pending, consumers'.split(', ').length;
  const groups = end - 2 - 'g'.length - 1 - 1;
  const old = [value.subarray(1, groups - counters), value.subarray(groups, end), value.subarray(end + 1)];
  await restoreOnBoth(encodeDumpPayload([Buffer.of(15), ...old]));
  await pair.compare(splitArgs('xinfo stream copy full'), () => '');
});

const OLD_ENCODINGS: readonly (readonly [type: number, reading: Kind])[] = [
  [1, 'list'],
  [3, 'zset'],
  [9, 'hash'],
  [10, 'list'],
  [12, 'zset'],
  [13, 'hash'],
  [14, 'list'],
];

function oldElements(values: Values, kind: Kind): Buffer[] {
  if (kind === 'list') return values.elements(40);
  const names = new Set(values.elements(40).map((name) => name.toString('latin1')));
  const pairs = [...names].map((name) => {
    const value = kind === 'zset' ? values.score() : values.elements(1)[0]!;
    return [Buffer.from(name, 'latin1'), value] as const;
  });
  // Redis assumes that a compact sorted set is already ordered.
  return (kind === 'zset' ? pairs.sort(byScore) : pairs).flat();
}

type ScoredText = readonly [member: Buffer, score: Buffer];

function byScore([member, score]: ScoredText, [otherMember, otherScore]: ScoredText): number {
  const [one, other] = [score, otherScore].map((text) => parseDouble(text.toString())!);
  return one === other ? Buffer.compare(member, otherMember) : one! < other! ? -1 : 1;
}

test('encodings of older Redis versions are restored as Redis restores them', { skip }, async () => {
  const values = new Values(seededRandom(11));
  await clear();
  for (const [type, kind] of OLD_ENCODINGS) {
    for (let round = 0; round < 8; round++) {
      await restoreOnBoth(encodeDumpPayload([encodeLegacyValue(type, oldElements(values, kind))]));
      await pair.compare(splitArgs(READ_COMMANDS[kind]), () => `type ${type}`);
    }
  }
});

/** Returns values in every encoding, without version and checksum. */
async function samples(): Promise<Buffer[]> {
  const values = new Values(seededRandom(12));
  const found = OLD_ENCODINGS.map(([type, kind]) => encodeLegacyValue(type, oldElements(values, kind)));
  for (const kind of KINDS) {
    for (const count of [3, 150, 700]) {
      await clear();
      await pair.both(values.command(kind, count));
      const { theirs, ours } = await dumps();
      found.push(decodeDumpPayload(theirs)!.value, decodeDumpPayload(ours)!.value);
    }
  }
  for (const seed of [25, 26, 27]) {
    await makeStream(seed);
    const { theirs, ours } = await dumps();
    found.push(decodeDumpPayload(theirs)!.value, decodeDumpPayload(ours)!.value);
  }
  return found;
}

test('a corrupt value is either rejected or restored as some other value', { skip }, async () => {
  const random = seededRandom(13);
  const outcomes = new Map<string, number>();
  const encodedValues = await samples();
  for (let round = 0; round < 6000; round++) {
    const value = corrupt(encodedValues[random.below(encodedValues.length)]!, random);
    const slot = new FakeSlot(1000);
    const reply = show(execute(slot, [...splitArgs('restore k 0'), encodeDumpPayload([value])]));
    assert.equal(slot.contents().length, reply === '+OK' ? 1 : 0, reply);
    outcomes.set(reply, (outcomes.get(reply) ?? 0) + 1);
  }
  const allowed = ['+OK', '-ERR Bad data format', '-ERR the value is larger than one request may make it'];
  assert.deepEqual(
    [...outcomes.keys()].filter((reply) => !allowed.includes(reply)),
    [],
  );
  assert.ok(outcomes.get('+OK')! > 100 && outcomes.get('-ERR Bad data format')! > 1000);
});

/** Corrupts a value, often near its start, where the lengths are stored. */
function corrupt(value: Buffer, random: Random): Buffer {
  const bytes = Buffer.from(value);
  const at = random.below(random.below(2) === 0 ? Math.min(24, bytes.length) : bytes.length);
  switch (random.below(4)) {
    case 0:
      return bytes.subarray(0, at);
    case 1:
      return Buffer.concat([bytes.subarray(0, at), bytes.subarray(at + 1 + random.below(4))]);
    case 2:
      bytes.fill(255, at, Math.min(bytes.length, at + 1 + random.below(8)));
      return bytes;
    default:
      bytes[at] = random.below(256);
      return bytes;
  }
}

test('changing any byte of a payload fails its checksum', { skip }, async () => {
  await clear();
  await pair.both(splitArgs('rpush made a b 1000'));
  const { theirs } = await dumps();
  const rejected = '-ERR DUMP payload version or checksum are wrong';
  for (let at = 0; at < theirs.length; at++) {
    const payload = Buffer.from(theirs);
    payload[at]! ^= 1 << (at % 8);
    const replies = await pair.both([...splitArgs('restore copy 0'), payload]);
    assert.deepEqual([show(replies.theirs), show(replies.ours)], [rejected, rejected], `byte ${at}`);
  }
});

test('a value that arrives incrementally is read in parts and yields the same elements', {
  skip,
}, async () => {
  const random = seededRandom(14);
  for (const value of await samples()) {
    const input = new Input();
    let from = 0;
    const feedMore = (atLeast: number): void => {
      const to = Math.min(value.length, from + atLeast + random.below(3000));
      input.feed(value.subarray(from, to));
      from = to;
    };
    const next = readWithRetry(() => readValue(input), feedMore);
    const parts: ValuePart[] = [];
    for (let part = readWithRetry(next, feedMore); part !== undefined; part = readWithRetry(next, feedMore))
      parts.push(part);
    assert.deepEqual(elementsOf(parts), elementsOf(partsAtOnce(value)));
  }
});

function readWithRetry<Result>(read: () => Result, feedMore: (atLeast: number) => void): Result {
  for (;;) {
    try {
      return read();
    } catch (thrown) {
      if (!(thrown instanceof ShortInput)) throw thrown;
      feedMore(thrown.missingBytes);
    }
  }
}

function partsAtOnce(value: Buffer): ValuePart[] {
  const next = readValue(new Input(value));
  const parts: ValuePart[] = [];
  for (let part = next(); part !== undefined; part = next()) parts.push(part);
  return parts;
}

function elementsOf(parts: readonly ValuePart[]): unknown[] {
  return parts.flatMap((part): unknown[] => {
    if (part.kind === 'string') return [part.bytes];
    if (part.kind === 'stream') return [...part.entries, part.metadata];
    if (part.kind === 'hash') return [...part.fields];
    return part.kind === 'zset' ? [...part.members] : [...part.elements];
  });
}
