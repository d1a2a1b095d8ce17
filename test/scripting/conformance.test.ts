/** Checks that scripts return the same replies as on a real Redis, in both protocols. */
import { after, before, test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { Pair } from '../conformance/pair.js';
import { scriptCorpus } from './corpus.js';
import { randomScripts } from './random-scripts.js';

const skip = reasonMissing('redis-server');

/** One Redis and Talus pair per protocol. */
const pairs = new Map<2 | 3, Pair>();

before(async () => {
  if (skip) return;
  for (const protocol of [2, 3] as const) pairs.set(protocol, await Pair.start(protocol));
});

after(async () => {
  for (const pair of pairs.values()) await pair.stop();
});

/** Expands `\\n` to a newline in lines that start with `\\n` or `#!`. */
function textOf(line: string): string {
  return line.startsWith('\\n') || line.startsWith('#!') ? line.replaceAll('\\n', '\n') : line;
}

for (const protocol of [2, 3] as const) {
  for (const { title, lines } of scriptCorpus) {
    test(`${title}, RESP${protocol}`, { skip }, async () => {
      const pair = pairs.get(protocol)!;
      for (const line of lines) {
        await pair.compare(
          ['eval', textOf(line), '0'].map((arg) => Buffer.from(arg)),
          () => title,
        );
      }
    });
  }
}

for (const seed of [1, 2, 3, 4]) {
  test(`scripts with random values match Redis (seed ${seed})`, { skip }, async () => {
    for (const script of randomScripts(seed, 250))
      await pairs.get(2)!.compare(
        ['eval', script, '0'].map((arg) => Buffer.from(arg)),
        () => `seed ${seed}`,
      );
  });
}
