/** Tests of the strict serializability checker on handwritten histories. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findViolation } from '../../jepsen-style/checkers/serializable.js';
import type { Access, Transaction } from '../../jepsen-style/checkers/versions.js';

/**
 * Parses a line such as `A 1 9 x:1 y+2 z=3,4`: the connection, the start, the end (`?` if unknown), and accesses that
 * set, append and read. `x-` deletes, `x<y` copies, and `fails` marks a rejection.
 */
function parse(line: string): Transaction {
  const [session, start, end, ...words] = line.split(' ') as [string, string, string, ...string[]];
  return {
    label: line,
    session,
    start: Number(start),
    end: end === '?' ? Infinity : Number(end),
    accesses: words.filter((word) => word !== 'fails').map(parseAccess),
    isRejected: words.includes('fails'),
  };
}

function parseAccess(word: string): Access {
  const [key, sign, value] = [word[0]!, word[1], word.slice(2)];
  if (word === 'flush') return { kind: 'flush' };
  if (sign === '=') return { kind: 'read', key, values: value.split(',').filter(Boolean) };
  if (sign === '<') return { kind: 'copy', key, from: value };
  return sign === '-' ? { kind: 'delete', key } : { kind: sign === '+' ? 'append' : 'set', key, value };
}

const accepts = (...lines: string[]) => assert.equal(findViolation(lines.map(parse)), undefined);
const rejects = (why: RegExp, ...lines: string[]) => assert.match(findViolation(lines.map(parse)) ?? '', why);
const CYCLE = /no order explains/;

test('concurrent MSETs may win in either order, but not on one key each', () => {
  const msets = ['A 1 8 x:1 y:1', 'B 2 9 x:2 y:2'];
  accepts(...msets, 'C 10 11 x=1 y=1');
  accepts(...msets, 'C 3 4 x=2 y=2', 'C 10 11 x=1 y=1');
  rejects(CYCLE, ...msets, 'C 10 11 x=1 y=2');
  rejects(CYCLE, ...msets, 'C 3 4 x=1 y=2');
  rejects(CYCLE, ...msets, 'C 10 11 x=1', 'D 12 13 y=2');
});

test('a read must not see half of an MSET, a DEL or a flush', () => {
  rejects(CYCLE, 'A 1 9 x:1 y:1', 'B 2 3 x=1 y=');
  rejects(CYCLE, 'A 1 2 x:1 y:1', 'A 3 9 x:2 y:2', 'B 4 5 x=2 y=1');
  for (const deletion of ['x- y-', 'flush']) {
    accepts('A 1 2 x:1 y:1', `A 3 9 ${deletion}`, 'B 4 5 x=1 y=1', 'B 6 7 x= y=');
    rejects(/did not find x/, 'A 1 2 x:1 y:1', `A 3 9 ${deletion}`, 'B 4 5 x= y=1');
  }
});

test('pipelined writes take effect in order, and other clients may come between them', () => {
  accepts('A 1 8 x:1', 'A 2 9 y+1', 'B 3 4 x=1 y=');
  accepts('A 1 8 x:1', 'C 2 9 y+1', 'B 3 4 y=1', 'B 5 6 x=');
  rejects(/its connection then sent/, 'A 1 8 x:1', 'A 2 9 y+1', 'B 3 4 y=1', 'B 5 6 x=');
  rejects(CYCLE, 'A 1 8 x:1', 'A 2 9 x:2', 'B 10 11 x=1');
});

test('pipelined reads take effect in order', () => {
  accepts('A 1 9 x:1', 'B 2 7 x=', 'B 3 8 x=1');
  rejects(CYCLE, 'A 1 9 x:1', 'B 2 7 x=1', 'B 3 8 x=');
  rejects(CYCLE, 'A 1 9 x:1 y:1', 'B 2 7 x=1', 'B 3 8 y=');
  rejects(CYCLE, 'A 1 8 x=1', 'A 2 9 x:1');
});

test('stale reads and lost writes are rejected', () => {
  rejects(/had ended before/, 'A 1 2 x:1', 'B 3 4 x:2', 'C 5 6 x=1');
  rejects(CYCLE, 'A 1 2 x+1', 'B 3 4 x=');
  rejects(CYCLE, 'A 1 4 x+1', 'B 2 3 x+2', 'C 5 6 x=2');
  rejects(/did not find x/, 'A 1 2 x-', 'A 3 4 x:1', 'B 5 6 x=');
  rejects(CYCLE, 'A 1 2 x:1', 'A 3 4 x-', 'B 5 6 x=1');
});

test('write skew and lost updates are rejected', () => {
  rejects(CYCLE, 'A 1 2 x:0 y:0', 'A 3 8 x=0 y=0 x:1', 'B 4 9 x=0 y=0 y:1');
  rejects(/lost update/, 'A 1 2 x:0', 'A 3 8 x=0 x:1', 'B 4 9 x=0 x:2');
});

test('a command that was reported as failed must have no effect', () => {
  accepts('A 1 2 x:1', 'A 3 4 x:2 fails', 'B 5 6 x=1');
  rejects(/reported as failed/, 'A 1 2 x:1 fails', 'B 3 4 x=1');
  for (const deletion of ['x-', 'flush']) rejects(CYCLE, 'A 1 2 x:1', `A 3 4 ${deletion} fails`, 'B 5 6 x=');
});

test('an operation with an unknown outcome takes effect at most once, at any later time, and completely', () => {
  accepts('A 1 ? x:1 y:1', 'B 2 3 x= y=');
  accepts('A 1 ? x:1', 'A 2 3 x:2', 'B 4 5 x=2', 'B 6 7 x=1');
  accepts('A 1 2 x:1', 'A 3 ? flush', 'B 4 5 x=1', 'B 6 7 x=');
  rejects(CYCLE, 'A 1 2 x:0 y:0', 'A 3 ? x:1 y:1', 'B 4 5 x=1', 'C 6 7 y=0');
  rejects(CYCLE, 'A 1 2 x:0 y:0', 'A 3 ? flush', 'B 4 5 x=', 'C 6 7 y=0');
  rejects(CYCLE, 'A 1 8 x:1', 'A 2 ? y:1', 'B 3 4 y=1 x=');
  rejects(/also follows/, 'A 1 ? x+1', 'B 2 3 x=1,1');
});

test('a transaction sees its own writes, and others see only its last', () => {
  accepts('A 1 2 x= x:1 x+2 x=1,2 x- x= x+3', 'B 3 4 x=3');
  rejects(/directly after/, 'A 1 2 x:1 x=');
  rejects(/wrote later/, 'A 1 2 x=1 x:1');
  rejects(CYCLE, 'A 1 9 x:1 x:2', 'B 3 4 x=1');
});

test('a copy holds what its source held at that instant', () => {
  accepts('A 1 2 x+1', 'A 3 6 y<x', 'B 4 5 x+2', 'C 7 8 x=1,2 y=1');
  rejects(CYCLE, 'A 1 2 x+1', 'B 3 4 x+2', 'A 5 6 y<x', 'C 7 8 x=1,2 y=1');
  rejects(CYCLE, 'A 1 2 x:1', 'A 3 9 y<x x-', 'B 4 5 x=1 y=1');
  accepts('A 1 ? y<x z:1', 'B 2 3 z=1 y=');
  rejects(/never sent/, 'A 1 2 y<x', 'B 3 4 y=7');
});
