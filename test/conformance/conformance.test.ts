/**
 * Compares replies with those of a real Redis, over a fixed corpus and over seeded random sequences. A
 * failing random run prints its seed.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { commandTable } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { reasonMissing } from '../../testkit/debian.js';
import { show, splitArgs } from '../commands/harness.js';
import { corpus } from './corpus.js';
import { commandExceptions, exceptionFor } from './exceptions.js';
import { Pair } from './pair.js';
import { randomSequence } from './random-sequence.js';
import { randomStreams } from './random-streams.js';

const skip = reasonMissing('redis-server');

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];
const COMMANDS_PER_SEED = 1500;
const STREAM_COMMANDS_PER_SEED = 700;

let pair: Pair;
let resp3Pair: Pair;

before(async () => {
  if (skip) return;
  [pair, resp3Pair] = await Promise.all([Pair.start(2), Pair.start(3)]);
});

after(() => Promise.all([pair?.stop(), resp3Pair?.stop()]));

for (const { title, lines } of corpus) {
  test(`corpus: ${title}`, { skip }, () => compareLines(pair, title, lines));
  test(`corpus in RESP3: ${title}`, { skip }, () => compareLines(resp3Pair, title, lines));
}

async function compareLines(servers: Pair, title: string, lines: readonly string[]): Promise<void> {
  await servers.compare(splitArgs('flushall'), () => title);
  for (const line of lines) {
    if (exceptionFor(line) === undefined) await servers.compare(splitArgs(line), () => title);
    else await servers.both(splitArgs(line));
  }
}

for (const seed of SEEDS) {
  test(`a random command sequence matches Redis (seed ${seed})`, { skip }, async () => {
    await pair.compare(splitArgs('flushall'), () => `seed ${seed}`);
    let number = 0;
    for (const argv of randomSequence(seed, COMMANDS_PER_SEED)) {
      number++;
      await pair.compare(argv, () => `seed ${seed}, command ${number}`);
    }
  });
}

for (const seed of SEEDS) {
  test(`random stream and consumer group commands match Redis (seed ${seed})`, { skip }, async () => {
    // Half of the seeds use RESP3, in which stream replies have different shapes.
    const servers = seed % 2 === 0 ? pair : resp3Pair;
    await servers.compare(splitArgs('flushall'), () => `seed ${seed}`);
    let number = 0;
    for (const argv of randomStreams(seed, STREAM_COMMANDS_PER_SEED)) {
      number++;
      await servers.compare(argv, () => `seed ${seed}, command ${number}`);
    }
  });
}

test('INCRBYFLOAT matches Redis for floats of all magnitudes', { skip }, async () => {
  const random = seededRandom(80);
  const float = () => `${random.below(2) * 2 - 1}${random.u32()}.${random.u32()}e${random.below(60) - 40}`;
  for (let round = 0; round < 500; round++) {
    await pair.compare(splitArgs(`set f ${float()}`), () => '');
    await pair.compare(splitArgs(`incrbyfloat f ${float()}`), () => `round ${round}`);
  }
});

test('GEOSEARCH around random points finds the same members as Redis', { skip }, async () => {
  const random = seededRandom(37);
  const near = (center: number, limit: number) => (center + (random.float() - 0.5) * limit).toFixed(5);
  await pair.compare(splitArgs('flushall'), () => '');
  for (let count = 0; count < 300; count++) {
    const spread = random.below(2) === 0 ? 2 : 160;
    await pair.compare(splitArgs(`geoadd g ${near(13, spread)} ${near(0, spread)} m${count}`), () => '');
  }
  for (let round = 0; round < 300; round++) {
    const from = `fromlonlat ${near(13, 20)} ${near(0, 20)}`;
    const size = (10 ** (1 + random.float() * 6)).toFixed(2);
    const by = random.below(2) === 0 ? `byradius ${size} m` : `bybox ${size} ${size} m`;
    await pair.compare(splitArgs(`geosearch g ${from} ${by} asc withdist`), () => `round ${round}`);
  }
});

test('random glob patterns match the same keys as in Redis', { skip }, async () => {
  const random = seededRandom(92);
  const letters = 'ab*?[]^-\\c';
  const word = (limit: number) =>
    Array.from({ length: random.below(limit) }, () => letters[random.below(letters.length)]!).join('');
  await pair.compare(splitArgs('flushall'), () => '');
  for (let count = 0; count < 200; count++) await pair.compare(splitArgs(`set a${word(5)} x`), () => '');
  for (let round = 0; round < 500; round++) {
    await pair.compare([Buffer.from('keys'), Buffer.from(word(8))], () => `round ${round}`);
  }
});

test('commands have the same arity, flags, categories and key positions as in Redis, except for the listed differences', {
  skip,
}, async () => {
  const specs = commandTable.flatMap((row) => [row, ...(row.subcommands ?? [])]);
  const differing: string[] = [];
  for (const { name } of specs) {
    const argv = splitArgs(`command info ${name}`);
    const theirs = describeCommand(await pair.theirs(argv));
    if (describeCommand(await pair.ours(argv)) !== theirs) differing.push(name);
  }
  assert.deepEqual(
    differing.filter((name) => !commandExceptions.has(name)),
    [],
  );
});

/**
 * Formats a command's name, arity, flags, first key, last key, step, categories and key specs without their
 * notes. Tips are not compared.
 */
function describeCommand(reply: Reply): string {
  assert.ok(reply.kind === 'array', show(reply));
  const [row] = reply.items;
  if (row?.kind !== 'array') return 'unknown';
  const fields = row.items.slice(0, 7).map((field) => {
    return field.kind === 'array' ? field.items.map(show).sort().join(' ') : show(field);
  });
  return [...fields, show(withoutNotes(row.items[8]!))].join(' | ');
}

/** In RESP2, a map is a flat array of names and values. */
function withoutNotes(reply: Reply): Reply {
  if (reply.kind !== 'array') return reply;
  const { items } = reply;
  const isNote = (at: number): boolean => {
    const name = items[at - (at % 2)];
    return name?.kind === 'bulk' && name.bytes.toString() === 'notes';
  };
  return { ...reply, items: items.filter((_, at) => !isNote(at)).map(withoutNotes) };
}
