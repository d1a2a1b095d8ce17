/**
 * Two machines given the same commands: a real Redis, and this project's state machine over one slot.
 *
 * Replies are compared after a trip through the wire format, so that what is compared is what a client of that protocol sees. In
 * RESP3 that is the shape as well: a map is no array, a score no string. Answers that hold a clock may differ by the time between the two calls; lists of keys have no order to agree on.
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

/** Between the two calls a second boundary, and a busy machine, may lie. */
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
/** Elements of two words, in no order. */
const UNORDERED_PAIRS = new Set(['hgetall', 'hscan', 'zscan']);
/** Redis 7.0 prints doubles with 17 digits, 7.2 with the fewest that give the same double back, as we do. */
const DOUBLES = /^b?z/;

/** Who answers what needs a slot. */
export interface OwnSlot {
  reply(argv: Argv, nowMs: number): Reply | Promise<Reply>;
}

/** Whole values in memory. */
function plainSlot(): OwnSlot {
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
    private readonly slot: OwnSlot,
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
    await pair.both(['hello', String(protocol)].map((word) => Buffer.from(word)));
    return pair;
  }

  stop(): Promise<void> {
    return this.redis.stop();
  }

  /** Runs the command on both and fails unless they answer alike. `story` goes into the message. */
  async compare(argv: Argv, scenario: () => string): Promise<void> {
    const { theirs, ours } = await this.both(argv);
    assertAlike(this.session.protocol, argv, theirs, ours, scenario);
  }

  async both(argv: Argv): Promise<{ readonly theirs: Reply; readonly ours: Reply }> {
    return { theirs: await this.theirs(argv), ours: await this.ours(argv) };
  }

  /** What the real one answers, for tests that compare less than whole replies. */
  theirs(argv: Argv): Promise<Reply> {
    return this.redis.send(argv);
  }

  async ours(argv: Argv): Promise<Reply> {
    const reply = await this.reply(argv);
    return overTheWire(reply, this.session.protocol);
  }

  private reply(argv: Argv): Reply | Promise<Reply> {
    const gated = resolveCommand(argv);
    if (gated.kind === 'rejected' || !isLocal(gated.spec)) return this.slot.reply(argv, Date.now());
    return validateRequest(gated) ?? runLocal(gated.spec, this.session, argv);
  }
}

/** `story` goes into the message. */
export function assertAlike(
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

/** As `assertAlike`, of two sides with one clock. */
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
  assert.equal(replied, expected, `${argv.map((word) => word.toString('latin1')).join(' ')}\n${scenario()}`);
}

const writer = new ReplyWriter();

export function overTheWire(reply: Reply, protocol: Protocol): Reply {
  encodeReply(reply, protocol, writer);
  const decoder = new ReplyDecoder();
  decoder.feed(writer.take());
  const decoded = decoder.next();
  assert.ok(decoded !== undefined, 'a reply is whole');
  return decoded;
}

function withinSlack(name: string, theirs: Reply, ours: Reply): boolean {
  const slack = CLOCK_SLACK[name];
  if (slack === undefined || theirs.kind !== 'integer' || ours.kind !== 'integer') return false;
  if (theirs.value < 0 || ours.value < 0) return false;
  return Math.abs(Number(theirs.value) - Number(ours.value)) <= slack;
}

/** Redis 7.2 words it anew. */
const REWORDED = /^ERR Unbalanced .*/;

function comparable(name: string, reply: Reply): Reply {
  if (reply.kind === 'error') return { ...reply, text: reply.text.replace(REWORDED, 'ERR Unbalanced') };
  if (name === 'xpending' || name === 'xinfo') return timeless(reply);
  const read = DOUBLES.test(name) ? doublesRead(reply) : reply;
  return UNORDERED.has(name) ? sorted(read) : UNORDERED_PAIRS.has(name) ? pairsSorted(read) : read;
}

/** With the kind of everything, as RESP3 tells it. Scores that are text in both are compared as numbers, see DOUBLES. */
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

/** Milliseconds since the epoch. */
const MOMENT_MIN = 1e12;
/** Names whose values tell times, of which Redis 7.0 lacks some, or what nodes Redis has. */
const OWN = new Set(['idle', 'inactive', 'seen-time', 'active-time', 'radix-tree-keys', 'radix-tree-nodes']);
/** Redis 7.0 miscounts these after a trim or a deletion. newer-writes.long.ts compares them with Redis 8, on the same commands. */
const MISCOUNTED = new Set(['entries-read', 'lag']);

/** Streams' reports: without what the clocks say. */
function timeless(reply: Reply): Reply {
  if (reply.kind === 'integer') return { ...reply, value: reply.value > MOMENT_MIN ? 0 : reply.value };
  if (reply.kind === 'map') {
    const entries = reply.entries.filter(([name]) => !isOwn(name));
    return { ...reply, entries: entries.map(([name, value]) => [name, timeless(value)] as const) };
  }
  if (reply.kind !== 'array') return reply;
  const { items } = reply;
  // Of XPENDING: id, consumer, how long ago, how often.
  if (items.length === 4 && items[0]?.kind === 'bulk' && items[2]?.kind === 'integer') {
    return { ...reply, items: [items[0], items[1]!, items[3]!] };
  }
  const isLeft = (_: Reply, at: number): boolean => !isOwn(items[at - (at % 2)]);
  return { ...reply, items: items.filter(isLeft).map(timeless) };
}

function isOwn(name: Reply | undefined): boolean {
  return name?.kind === 'bulk' && [OWN, MISCOUNTED].some((names) => names.has(name.bytes.toString()));
}

function doublesRead(reply: Reply): Reply {
  if (reply.kind === 'array') return { ...reply, items: reply.items.map(doublesRead) };
  if (reply.kind !== 'bulk' || !/^-?\d+\.?\d*(e[+-]?\d+)?$/.test(reply.bytes.toString('latin1')))
    return reply;
  return { kind: 'double', value: Number(reply.bytes.toString()) };
}

/** Of a walk the cursor stays in front. */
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
