/** Which commands wait for which others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Destination, planRounds, type RoutedWrite } from '../../src/import-export/target/rounds.js';

/** `3 SET a`: for writer 3; what follows the name are keys. */
function directed(line: string): RoutedWrite {
  const [to, ...argv] = line.split(' ');
  const destination = /^\d+$/.test(to!) ? Number(to) : (to as Destination);
  return { database: '0', argv, destination, keys: argv.slice(1).map((key) => Buffer.from(key)) };
}

function rounds(...lines: readonly string[]): string[] {
  const shown = (writes: readonly RoutedWrite[]): string =>
    writes.map(({ argv }) => argv.join(' ')).join(', ');
  return [...planRounds(lines.map(directed))].map(({ singleWriter, crossWriter, barrier }) =>
    barrier === undefined ? `${shown(singleWriter)} | ${shown(crossWriter)}` : `alone ${shown([barrier])}`,
  );
}

test('what shares keys with a command over several slots goes with it, in order; nothing else does', () => {
  assert.deepEqual(rounds('1 PUSH a', '2 INCR b', 'several MOVE a c', '3 INCR d', '1 POP a', '3 TRIM c'), [
    'INCR b, INCR d | PUSH a, MOVE a c, POP a, TRIM c',
  ]);
});

test('a key that comes along brings what else is done to it, also before', () => {
  assert.deepEqual(rounds('1 INCR x', '1 JOIN x a', 'several MOVE a b', '1 INCR y'), [
    'INCR y | INCR x, JOIN x a, MOVE a b',
  ]);
});

test('commands without keys, or with such as nobody can tell, stand alone', () => {
  assert.deepEqual(rounds('1 SET a', 'none FUNCTION', '1 SET a', 'unknown EVAL', '2 SET b'), [
    'SET a | ',
    'alone FUNCTION',
    'SET a | ',
    'alone EVAL',
    'SET b | ',
  ]);
});
