/** Compares a reply with the expected one, allowing for clocks, random choices and unspecified order. */
import type { Reply } from '../../src/resp/reply.js';
import { show } from '../commands/harness.js';
import { comparable } from '../conformance/pair.js';
import type { Line } from './operations.js';

/** The model's clock stands still, so it is behind by the duration of the run. */
export const CLOCK_SLACK_SECONDS = 3000;
const RETURNS_TIME = /^h?(p?)(ttl|expiretime)$/;
/** The replies of these commands depend on chance or on how the value is stored. Only their type is compared. */
const UNPREDICTABLE = new Set(['randomkey', 'object', 'memory']);
/** Only the dumps of module types are free of timestamps and of unspecified order. */
const RDB_TYPE_MODULE = 7;

export function isSameReply(line: Line, expected: Reply, actual: Reply): boolean {
  const name = line[0]!;
  const isNativeDump = name === 'dump' && expected.kind === 'bulk' && expected.bytes[0] !== RDB_TYPE_MODULE;
  if (UNPREDICTABLE.has(name) || isNativeDump) return expected.kind === actual.kind;
  const time = RETURNS_TIME.exec(name);
  if (time !== null) return isSameTime(expected, actual, CLOCK_SLACK_SECONDS * (time[1] ? 1000 : 1));
  return show(comparable(name, expected)) === show(comparable(name, actual));
}

/** Like `isSameReply`, for a reply that has passed through Lua, which rewords errors and has no 64-bit integers. */
export function isSameInScript(line: Line, expected: Reply, actual: Reply): boolean {
  return isSameReply(line, throughLua(expected), throughLua(actual));
}

function throughLua(reply: Reply): Reply {
  if (reply.kind === 'array') return { kind: 'array', items: reply.items.map(throughLua) };
  if (reply.kind === 'error') return { kind: 'error', text: '' };
  const isHuge = reply.kind === 'integer' && !Number.isSafeInteger(Number(reply.value));
  return isHuge ? { kind: 'simple', text: 'huge' } : reply;
}

function isSameTime(expected: Reply, actual: Reply, slack: number): boolean {
  if (expected.kind === 'array' && actual.kind === 'array' && expected.items.length === actual.items.length)
    return expected.items.every((item, at) => isSameTime(item, actual.items[at]!, slack));
  if (expected.kind !== 'integer' || actual.kind !== 'integer' || expected.value < 0 || actual.value < 0)
    return show(expected) === show(actual);
  return Math.abs(Number(expected.value) - Number(actual.value)) <= slack;
}

export function itemsOf(reply: Reply | undefined): readonly Reply[] {
  if (reply?.kind !== 'array') throw new Error(`expected an array, but got ${reply && show(reply)}`);
  return reply.items;
}

export function textOf(reply: Reply): string {
  if (reply.kind === 'bulk') return reply.bytes.toString('latin1');
  if (reply.kind === 'integer') return `${reply.value}`;
  return reply.kind === 'simple' || reply.kind === 'error' ? reply.text : show(reply);
}
