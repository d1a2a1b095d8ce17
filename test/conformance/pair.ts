/**
 * Sends the same commands to a real Redis and to the Talus state machine on one slot, and compares the
 * replies.
 *
 * Replies are encoded and decoded first, so the comparison covers exactly what a client sees. In RESP3 that
 * includes the types: a map differs from an array, and a score from a string. Replies that depend on the
 * clock may differ by the time between the two calls. Unordered replies are sorted.
 */
import assert from 'node:assert/strict';
import { isLocal, resolveCommand, validateRequest } from '../../src/commands/core/command-table.js';
import { runLocal } from '../../src/commands/server/local.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { encodeReply, type Protocol } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { RealRedis } from '../../testkit/redis-server.js';
import { FakeSession } from '../commands/fake-node.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { type Argv, execute, show } from '../commands/harness.js';

/** Allows for a second boundary and a busy machine between the two calls. */
const CLOCK_SLACK: Readonly<Record<string, number>> = {
  ttl: 3,
  expiretime: 3,
  pttl: 3000,
  pexpiretime: 3000,
};
const UNORDERED = new Set([
  'keys',
  'scan',
  'command',
  'hkeys',
  'hvals',
  'smembers',
  'sinter',
  'sunion',
  'sdiff',
  'sscan',
  'spop',
  'srandmember',
  'hrandfield',
  'zrandmember',
]);
/** Commands that return pairs in no particular order. */
const UNORDERED_PAIRS = new Set(['hgetall', 'hscan', 'zscan']);
/** Redis 7.0 prints doubles with 17 digits. Redis 7.2 and Talus use the shortest form that round-trips. */
const DOUBLES = /^b?z/;

/** Executes the commands that need a slot. */
export interface TalusSlot {
  reply(argv: Argv, nowMs: number): Reply | Promise<Reply>;
}

/** Returns a slot that keeps plain values in memory. */
function plainSlot(): TalusSlot {
  const slot = new FakeSlot(0);
  return {
    reply(argv, nowMs) {
      slot.nowMs = nowMs;
      return execute(slot, argv);
    },
  };
}

export class Pair {
  private constructor(
    private readonly redis: RealRedis,
    private readonly session: FakeSession,
    private readonly slot: TalusSlot,
  ) {}

  static async start(protocol: Protocol = 2, slot = plainSlot()): Promise<Pair> {
    return Pair.with(await RealRedis.start(), new FakeSession(), protocol, slot);
  }

  static async with(
    redis: RealRedis,
    session: FakeSession,
    protocol: Protocol,
    slot = plainSlot(),
  ): Promise<Pair> {
    const pair = new Pair(redis, session, slot);
    await pair.both(['hello', String(protocol)].map((arg) => Buffer.from(arg)));
    return pair;
  }

  stop(): Promise<void> {
    return this.redis.stop();
  }

  /**
   * Runs the command on both servers and fails unless the replies match. `scenario` is included in the
   * failure message.
   */
  async compare(argv: Argv, scenario: () => string): Promise<void> {
    const { theirs, ours } = await this.both(argv);
    assertEquivalent(this.session.protocol, argv, theirs, ours, scenario);
  }

  async both(argv: Argv): Promise<{ readonly theirs: Reply; readonly ours: Reply }> {
    return { theirs: await this.theirs(argv), ours: await this.ours(argv) };
  }

  /** Returns the reply of the real Redis, for tests that compare only part of it. */
  theirs(argv: Argv): Promise<Reply> {
    return this.redis.send(argv);
  }

  async ours(argv: Argv): Promise<Reply> {
    const reply = await this.reply(argv);
    return overTheWire(reply, this.session.protocol);
  }

  private reply(argv: Argv): Reply | Promise<Reply> {
    const resolved = resolveCommand(argv);
    if (resolved.kind === 'rejected' || !isLocal(resolved.spec)) return this.slot.reply(argv, Date.now());
    return validateRequest(resolved) ?? runLocal(resolved.spec, this.session, argv);
  }
}

/**
 * Asserts that the replies match, allowing for clock differences. `scenario` is included in the failure
 * message.
 */
export function assertEquivalent(
  protocol: Protocol,
  argv: Argv,
  theirs: Reply,
  ours: Reply,
  scenario: () => string,
): void {
  if (!withinSlack(nameOf(argv), theirs, ours)) assertSame(protocol, argv, theirs, ours, scenario);
}

function nameOf(argv: Argv): string {
  return argv[0]!.toString().toLowerCase();
}

/** Like `assertEquivalent`, but for two sides that share a clock. */
export function assertSame(
  protocol: Protocol,
  argv: Argv,
  theirs: Reply,
  ours: Reply,
  scenario: () => string,
): void {
  const name = nameOf(argv);
  const showOne = protocol === 3 ? showShape : show;
  const expected = showOne(comparable(name, theirs));
  const replied = showOne(comparable(name, ours));
  if (replied === expected) return;
  assert.equal(replied, expected, `${argv.map((arg) => arg.toString('latin1')).join(' ')}\n${scenario()}`);
}

const writer = new ReplyWriter();

export function overTheWire(reply: Reply, protocol: Protocol): Reply {
  encodeReply(reply, protocol, writer);
  const decoder = new ReplyDecoder();
  decoder.feed(writer.take());
  const decoded = decoder.next();
  assert.ok(decoded !== undefined, 'the reply is complete');
  return decoded;
}

function withinSlack(name: string, theirs: Reply, ours: Reply): boolean {
  const slack = CLOCK_SLACK[name];
  if (slack === undefined || theirs.kind !== 'integer' || ours.kind !== 'integer') return false;
  if (theirs.value < 0 || ours.value < 0) return false;
  return Math.abs(Number(theirs.value) - Number(ours.value)) <= slack;
}

/** Redis 7.2 changed the wording of this error. */
const REWORDED = /^ERR Unbalanced .*/;

/** Removes what may differ between correct servers, such as the order of a set. */
export function comparable(name: string, reply: Reply): Reply {
  if (reply.kind === 'error') return { ...reply, text: reply.text.replace(REWORDED, 'ERR Unbalanced') };
  if (name === 'xpending' || name === 'xinfo') return withoutTimes(reply);
  const read = DOUBLES.test(name) ? parseDoubles(reply) : reply;
  return UNORDERED.has(name) ? sorted(read) : UNORDERED_PAIRS.has(name) ? pairsSorted(read) : read;
}

/**
 * Formats a reply with its RESP3 types. Scores that are text on both sides are compared as numbers (see
 * `DOUBLES`).
 */
function showShape(reply: Reply): string {
  switch (reply.kind) {
    case 'map':
      return `map(${reply.entries.map((entry) => entry.map(showShape).join(': ')).join(', ')})`;
    case 'array':
    case 'set':
      return `${reply.kind}(${reply.items.map(showShape).join(', ')})`;
    default:
      return `${reply.kind} ${show(reply)}`;
  }
}

/** Integers above this are treated as timestamps in milliseconds. */
const TIMESTAMP_MIN = 1e12;
/** Fields that hold times, some of which Redis 7.0 lacks, or that describe Redis's internal radix tree. */
const SERVER_SPECIFIC = new Set([
  'idle',
  'inactive',
  'seen-time',
  'active-time',
  'radix-tree-keys',
  'radix-tree-nodes',
]);
/**
 * Redis 7.0 miscounts these after a trim or a deletion. newer-writes.long.ts compares them with Redis 8, on
 * the same commands.
 */
const MISCOUNTED = new Set(['entries-read', 'lag']);

/** Removes the clock-dependent values from XINFO and XPENDING replies. */
function withoutTimes(reply: Reply): Reply {
  if (reply.kind === 'integer') return { ...reply, value: reply.value > TIMESTAMP_MIN ? 0 : reply.value };
  if (reply.kind === 'map') {
    const entries = reply.entries.filter(([name]) => !isIgnored(name));
    return { ...reply, entries: entries.map(([name, value]) => [name, withoutTimes(value)] as const) };
  }
  if (reply.kind !== 'array') return reply;
  const { items } = reply;
  // An XPENDING entry has an ID, a consumer, an idle time and a delivery count.
  if (items.length === 4 && items[0]?.kind === 'bulk' && items[2]?.kind === 'integer') {
    return { ...reply, items: [items[0], items[1]!, items[3]!] };
  }
  const isCompared = (_: Reply, at: number): boolean => !isIgnored(items[at - (at % 2)]);
  return { ...reply, items: items.filter(isCompared).map(withoutTimes) };
}

function isIgnored(name: Reply | undefined): boolean {
  return (
    name?.kind === 'bulk' && [SERVER_SPECIFIC, MISCOUNTED].some((names) => names.has(name.bytes.toString()))
  );
}

function parseDoubles(reply: Reply): Reply {
  if (reply.kind === 'array') return { ...reply, items: reply.items.map(parseDoubles) };
  if (reply.kind !== 'bulk' || !/^-?\d+\.?\d*(e[+-]?\d+)?$/.test(reply.bytes.toString('latin1')))
    return reply;
  return { kind: 'double', value: Number(reply.bytes.toString()) };
}

/** Sorts the pairs of a reply. In a scan reply, the cursor stays first. */
function pairsSorted(reply: Reply): Reply {
  if (reply.kind === 'map') return { ...reply, entries: [...reply.entries].sort(byText) };
  if (reply.kind !== 'array') return reply;
  const [cursor, elements] = reply.items;
  if (elements?.kind === 'array') return { ...reply, items: [cursor!, pairsSorted(elements)] };
  const pairs: Reply[] = [];
  for (let at = 0; at < reply.items.length; at += 2) {
    pairs.push({ kind: 'array', items: reply.items.slice(at, at + 2) });
  }
  return { kind: 'array', items: pairs.sort((one, other) => (show(one) < show(other) ? -1 : 1)) };
}

function sorted(reply: Reply): Reply {
  if (reply.kind !== 'array' && reply.kind !== 'set') return reply;
  const items = reply.items.map(sorted).sort((one, other) => (show(one) < show(other) ? -1 : 1));
  return { kind: reply.kind, items };
}

function byText([one]: readonly [Reply, Reply], [other]: readonly [Reply, Reply]): number {
  return show(one) < show(other) ? -1 : 1;
}
