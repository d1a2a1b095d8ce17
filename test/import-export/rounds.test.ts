/** Tests how an import orders its writes into rounds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Destination, planRounds, type RoutedWrite } from '../../src/import-export/target/rounds.js';

/** Parses a line such as `3 SET a`: the destination writer, the command name and its keys. */
function parseWrite(line: string): RoutedWrite {
  const [to, ...argv] = line.split(' ');
  const destination = /^\d+$/.test(to!) ? Number(to) : (to as Destination);
  return { database: '0', argv, destination, keys: argv.slice(1).map((key) => Buffer.from(key)) };
}

function rounds(...lines: readonly string[]): string[] {
  const format = (writes: readonly RoutedWrite[]): string =>
    writes.map(({ argv }) => argv.join(' ')).join(', ');
  return [...planRounds(lines.map(parseWrite))].map(({ singleWriter, crossWriter, barrier }) =>
    barrier === undefined ? `${format(singleWriter)} | ${format(crossWriter)}` : `alone ${format([barrier])}`,
  );
}

test('only commands that share keys with a cross-slot command are grouped with it, in order', () => {
  assert.deepEqual(rounds('1 PUSH a', '2 INCR b', 'several MOVE a c', '3 INCR d', '1 POP a', '3 TRIM c'), [
    'INCR b, INCR d | PUSH a, MOVE a c, POP a, TRIM c',
  ]);
});

test('a grouped key pulls in all other commands on that key, including earlier ones', () => {
  assert.deepEqual(rounds('1 INCR x', '1 JOIN x a', 'several MOVE a b', '1 INCR y'), [
    'INCR y | INCR x, JOIN x a, MOVE a b',
  ]);
});

test('commands without keys or with unknown keys run alone', () => {
  assert.deepEqual(rounds('1 SET a', 'none FUNCTION', '1 SET a', 'unknown EVAL', '2 SET b'), [
    'SET a | ',
    'alone FUNCTION',
    'SET a | ',
    'alone EVAL',
    'SET b | ',
  ]);
});
