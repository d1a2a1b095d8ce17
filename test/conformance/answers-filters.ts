/** Runs the corpus of filters and sketches (corpus-filters.ts), and says of each case whether the answer is Redis 8's. */
import assert from 'node:assert/strict';
import type { Protocol } from '../../src/resp/encoder.js';
import { formatDouble } from '../../src/resp/number.js';
import type { Reply } from '../../src/resp/reply.js';
import { type Argv, words } from '../commands/harness.js';
import type { Verdict } from './answers-documents.js';
import { FILTER_CASES } from './corpus-filters.js';
import { overTheWire } from './pair.js';
import { WholeSlot } from './whole-slot.js';

export function filterVerdicts(): readonly Verdict[] {
  return Object.values(FILTER_CASES).flatMap((text) => {
    const slot = new WholeSlot(1_700_000_000_000);
    const lines = text.split('\n').map((line) => line.trim());
    return lines.filter((line) => line !== '').flatMap((line) => runLine(slot, line));
  });
}

/** A line that is repeated is one case, and all its answers must be right. A line without an answer only prepares others. */
function runLine(slot: WholeSlot, line: string): readonly Verdict[] {
  const [call = '', wanted] = line.split(' => ');
  const [first, from, to] = call.split(' ');
  if (first === 'chunks') {
    copyChunks(slot, from!, to!);
    return [];
  }
  const [, times = '1', isNewer, text = ''] = /^(?:(\d+) )?(3> )?(.*)$/.exec(call)!;
  const replies = Array.from({ length: Number(times) }, (_, i) =>
    plain(ask(slot, words(text.replaceAll('$', String(i))), isNewer === undefined ? 2 : 3)),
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

export function ask(slot: WholeSlot, argv: Argv, protocol: Protocol = 2): Reply {
  return overTheWire(slot.execute(argv), protocol);
}

/** What is wrong with it. */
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
function copyChunks(slot: WholeSlot, from: string, to: string): void {
  const family = slot.execute(words(`type ${from}`));
  const start = plain(family) === 'MBbloom--' ? 'bf' : 'cf';
  for (let at = '0'; ; ) {
    const reply = slot.execute(words(`${start}.scandump ${from} ${at}`));
    assert.ok(reply.kind === 'array');
    const [next, data] = reply.items;
    at = plain(next!);
    if (at === '0') return;
    assert.ok(data?.kind === 'bulk');
    assert.equal(plain(slot.execute([...words(`${start}.loadchunk ${to} ${at}`), data.bytes])), 'OK');
  }
}
