/**
 * Replies equal to a real Redis', over a corpus and over seeded random sequences. A failing random run prints its seed.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { commandTable } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { show, words } from '../commands/harness.js';
import { corpus } from './corpus.js';
import { exceptionFor, rowExceptions } from './exceptions.js';
import { Pair } from './pair.js';
import { randomSequence } from './random-sequence.js';
import { randomStreams } from './random-streams.js';

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];
const COMMANDS_PER_SEED = 1500;
const STREAM_COMMANDS_PER_SEED = 700;

let pair: Pair;
let three: Pair;

before(async () => {
  [pair, three] = await Promise.all([Pair.start(2), Pair.start(3)]);
});

after(() => Promise.all([pair.stop(), three.stop()]));

for (const { title, lines } of corpus) {
  test(`corpus: ${title}`, () => compareLines(pair, title, lines));
  test(`corpus in RESP3: ${title}`, () => compareLines(three, title, lines));
}

async function compareLines(machines: Pair, title: string, lines: readonly string[]): Promise<void> {
  await machines.compare(words('flushall'), () => title);
  for (const line of lines) {
    if (exceptionFor(line) === undefined) await machines.compare(words(line), () => title);
    else await machines.both(words(line));
  }
}

for (const seed of SEEDS) {
  test(`random sequence, seed ${seed}`, async () => {
    await pair.compare(words('flushall'), () => `seed ${seed}`);
    let number = 0;
    for (const argv of randomSequence(seed, COMMANDS_PER_SEED)) {
      number++;
      await pair.compare(argv, () => `seed ${seed}, command ${number}`);
    }
  });
}

for (const seed of SEEDS) {
  test(`random streams and groups, seed ${seed}`, async () => {
    // Half of them in RESP3, where a stream's replies have other shapes.
    const machines = seed % 2 === 0 ? pair : three;
    await machines.compare(words('flushall'), () => `seed ${seed}`);
    let number = 0;
    for (const argv of randomStreams(seed, STREAM_COMMANDS_PER_SEED)) {
      number++;
      await machines.compare(argv, () => `seed ${seed}, command ${number}`);
    }
  });
}

test('floats of all magnitudes add up as in Redis', async () => {
  const random = seededRandom(80);
  const float = () => `${random.below(2) * 2 - 1}${random.u32()}.${random.u32()}e${random.below(60) - 40}`;
  for (let round = 0; round < 500; round++) {
    await pair.compare(words(`set f ${float()}`), () => '');
    await pair.compare(words(`incrbyfloat f ${float()}`), () => `round ${round}`);
  }
});

test('searches around any place find the same members', async () => {
  const random = seededRandom(37);
  const near = (center: number, most: number) => (center + (random.float() - 0.5) * most).toFixed(5);
  await pair.compare(words('flushall'), () => '');
  for (let made = 0; made < 300; made++) {
    const spread = random.below(2) === 0 ? 2 : 160;
    await pair.compare(words(`geoadd g ${near(13, spread)} ${near(0, spread)} m${made}`), () => '');
  }
  for (let round = 0; round < 300; round++) {
    const from = `fromlonlat ${near(13, 20)} ${near(0, 20)}`;
    const size = (10 ** (1 + random.float() * 6)).toFixed(2);
    const by = random.below(2) === 0 ? `byradius ${size} m` : `bybox ${size} ${size} m`;
    await pair.compare(words(`geosearch g ${from} ${by} asc withdist`), () => `round ${round}`);
  }
});

test('patterns of all shapes match the same keys', async () => {
  const random = seededRandom(92);
  const letters = 'ab*?[]^-\\c';
  const word = (most: number) =>
    Array.from({ length: random.below(most) }, () => letters[random.below(letters.length)]!).join('');
  await pair.compare(words('flushall'), () => '');
  for (let made = 0; made < 200; made++) await pair.compare(words(`set a${word(5)} x`), () => '');
  for (let round = 0; round < 500; round++) {
    await pair.compare([Buffer.from('keys'), Buffer.from(word(8))], () => `round ${round}`);
  }
});

test('rows have the arity, flags, categories and key positions of Redis, but for the exceptions', async () => {
  const rows = commandTable.flatMap((row) => [row, ...(row.subcommands ?? [])]);
  const differing: string[] = [];
  for (const { name } of rows) {
    const argv = words(`command info ${name}`);
    const theirs = described(await pair.theirs(argv));
    if (described(await pair.ours(argv)) !== theirs) differing.push(name);
  }
  assert.deepEqual(
    differing.filter((name) => !rowExceptions.has(name)),
    [],
  );
});

/** Name, arity, flags, first, last, step, categories, and key specs without their notes; tips are told in fewer words here. */
function described(reply: Reply): string {
  assert.ok(reply.kind === 'array', show(reply));
  const [row] = reply.items;
  if (row?.kind !== 'array') return 'unknown';
  const fields = row.items.slice(0, 7).map((field) => {
    return field.kind === 'array' ? field.items.map(show).sort().join(' ') : show(field);
  });
  return [...fields, show(withoutNotes(row.items[8]!))].join(' | ');
}

/** In RESP2 a map is its names and values in one array. */
function withoutNotes(reply: Reply): Reply {
  if (reply.kind !== 'array') return reply;
  const { items } = reply;
  const isNote = (at: number): boolean => {
    const name = items[at - (at % 2)];
    return name?.kind === 'bulk' && name.bytes.toString() === 'notes';
  };
  return { ...reply, items: items.filter((_, at) => !isNote(at)).map(withoutNotes) };
}
