/**
 * Runs the corpus of filters and sketches (corpus-filters.ts) and reports for each case whether the reply
 * matches Redis 8.
 */
import assert from 'node:assert/strict';
import type { Protocol } from '../../src/resp/encoder.js';
import { formatDouble } from '../../src/resp/number.js';
import type { Reply } from '../../src/resp/reply.js';
import { type Argv, splitArgs } from '../commands/harness.js';
import type { Verdict } from './check-documents.js';
import { FILTER_CASES } from './corpus-filters.js';
import { InMemorySlot } from './in-memory-slot.js';
import { overTheWire } from './pair.js';

export function filterVerdicts(): readonly Verdict[] {
  return Object.values(FILTER_CASES).flatMap((text) => {
    const slot = new InMemorySlot(1_700_000_000_000);
    const lines = text.split('\n').map((line) => line.trim());
    return lines.filter((line) => line !== '').flatMap((line) => runLine(slot, line));
  });
}

/**
 * Runs one line. A repeated line is one case, and all its replies must be correct. A line without an expected
 * reply is a setup command.
 */
function runLine(slot: InMemorySlot, line: string): readonly Verdict[] {
  const [call = '', wanted] = line.split(' => ');
  const [first, from, to] = call.split(' ');
  if (first === 'chunks') {
    copyChunks(slot, from!, to!);
    return [];
  }
  const [, times = '1', resp3Marker, text = ''] = /^(?:(\d+) )?(3> )?(.*)$/.exec(call)!;
  const replies = Array.from({ length: Number(times) }, (_, i) =>
    plain(sendCommand(slot, splitArgs(text.replaceAll('$', String(i))), resp3Marker === undefined ? 2 : 3)),
  );
  if (wanted === undefined) return [];
  const wrong = replies.find((found) => difference(found, wanted) !== undefined);
  const fault = wrong === undefined ? undefined : `${text}\n  wanted ${wanted}\n  got    ${wrong}`;
  return [{ command: text.split(' ')[0]!.toLowerCase(), fault }];
}

export function plain(reply: Reply): string {
  switch (reply.kind) {
    case 'error':
      return `error:${reply.text}`;
    case 'simple':
    case 'latin1':
      return reply.text;
    case 'bulk':
      return reply.bytes.toString('latin1');
    case 'integer':
    case 'boolean':
      return String(reply.value);
    case 'double':
      return formatDouble(reply.value);
    case 'null':
      return 'nil';
    case 'array':
      return `[${reply.items.map(plain).join(' ')}]`;
    case 'map':
      return `{${reply.entries.flat().map(plain).join(' ')}}`;
    default:
      throw new Error(`a reply that no filter has: ${reply.kind}`);
  }
}

export function sendCommand(slot: InMemorySlot, argv: Argv, protocol: Protocol = 2): Reply {
  return overTheWire(slot.execute(argv), protocol);
}

/** Returns the actual reply if it does not match, and undefined if it does. */
function difference(found: string, wanted: string): string | undefined {
  const [, isRelative, list] = /^~(1%)? (.*)$/.exec(wanted) ?? [];
  if (list !== undefined) {
    const numbers = found.replace(/[[\]]/g, '').split(' ').map(Number);
    const isNear = list
      .split(' ')
      .map(Number)
      .every((one, i) => Math.abs(numbers[i]! - one) <= (isRelative ? one / 100 : 0.01));
    return isNear ? undefined : found;
  }
  const isRight = wanted.startsWith('error')
    ? found.startsWith('error') && found.includes(wanted.slice('error '.length))
    : found === wanted;
  return isRight ? undefined : found;
}

/** Copies a filter in chunks, as clients do. */
function copyChunks(slot: InMemorySlot, from: string, to: string): void {
  const family = slot.execute(splitArgs(`type ${from}`));
  const start = plain(family) === 'MBbloom--' ? 'bf' : 'cf';
  for (let at = '0'; ;) {
    const reply = slot.execute(splitArgs(`${start}.scandump ${from} ${at}`));
    assert.ok(reply.kind === 'array');
    const [next, data] = reply.items;
    at = plain(next!);
    if (at === '0') return;
    assert.ok(data?.kind === 'bulk');
    assert.equal(plain(slot.execute([...splitArgs(`${start}.loadchunk ${to} ${at}`), data.bytes])), 'OK');
  }
}
