/** Keyspace events have the names and the order that they have in Redis. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandTable, isWrite, lookupCommand } from '../../src/commands/core/command-table.js';
import { reasonMissing } from '../../testkit/debian.js';
import { startRedis } from '../../testkit/redis-server.js';
import { splitArgs } from '../commands/harness.js';
import { COMMON_LINES, eventScenarios, unverifiedEventScenarios } from './corpus-events.js';
import { casesOf } from './corpus-redis-8.js';
import { differingEvents, SlotEvents } from './event-sources.js';

const skip = reasonMissing('redis-server');

const scenarios = [...eventScenarios, ...unverifiedEventScenarios];

test('events have the names and the order that they have in Redis', { skip }, async (context) => {
  const redis = await startRedis(context);
  assert.deepEqual(await differingEvents(redis, COMMON_LINES), []);
});

for (const scenario of scenarios) {
  test(`events of Redis 8: ${scenario.title}`, () => {
    const slot = new SlotEvents();
    for (const { line, expected } of casesOf(scenario)) assert.equal(slot.of(line), expected, line);
  });
}

/**
 * RedisBloom sends no events, and these have the command's name (test/cluster/module-values.long.ts). Scripts
 * send those of their calls.
 */
const OTHER_GROUPS = ['bloom', 'cuckoo', 'cms', 'topk', 'tdigest', 'suggestion', 'scripting', 'pubsub'];
/** These need several databases. */
const OTHER_COMMANDS = ['move', 'swapdb'];

test('the events of every write command are compared with Redis', () => {
  const lines = [...COMMON_LINES, ...scenarios.flatMap(casesOf).map(({ line }) => line)];
  const compared = new Set([...lines.map((line) => lookupCommand(splitArgs(line))?.name), ...OTHER_COMMANDS]);
  const missing = commandTable
    .flatMap((spec) => spec.subcommands ?? [spec])
    .filter((spec) => isWrite(spec) && !OTHER_GROUPS.includes(spec.group) && !compared.has(spec.name));
  assert.deepEqual(
    missing.map(({ name }) => name),
    [],
    'add these commands to corpus-events.ts',
  );
});

test('an expired field sends hexpired, and the last one del as well', () => {
  const slot = new SlotEvents();
  slot.apply('hset h a 1 b 2 c 3', 'hpexpire h 10 fields 2 a b', 'hpexpire h 20 fields 1 c');
  slot.apply('hsetex k px 40 fields 1 a 1', 'pexpire k 30');
  for (const expected of ['hexpired h', 'hexpired h, del h', 'expired k', 'none']) {
    slot.nowMs += 10;
    assert.equal(slot.of(undefined), expected);
  }
  assert.equal(slot.expiredFields, 3);
});

/**
 * An entry removes no more expired keys than it has arguments, so these keep it from reaching the keys that
 * expire later.
 */
function withBacklog(slot: SlotEvents, ...lines: readonly string[]): void {
  slot.apply(...Array.from({ length: 20 }, (_, at) => `set backlog${at} 1 px 1`), ...lines);
  slot.nowMs += 10;
}

test('a command that finds all fields of a hash expired sends hexpired first', () => {
  const slot = new SlotEvents();
  withBacklog(slot, 'hsetex h px 5 fields 1 a 1');
  assert.equal(slot.of('hset h b 1', 'hgn'), 'hexpired h, del h, new h, hset h');
});

test('a replica that publishes events removes the same expired keys as one that does not', () => {
  const counts = [true, false].map((keyspaceEventsEnabled) => {
    const slot = new SlotEvents(keyspaceEventsEnabled);
    withBacklog(slot, 'set live 1', 'set expired 1 px 5');
    slot.apply('msetex 2 live 1 expired 1 nx');
    return slot.state.keys;
  });
  assert.equal(counts[0], counts[1]);
});

test('a change without an event still invalidates the caches of tracking clients', () => {
  const slot = new SlotEvents();
  slot.apply('xadd x 1-1 a b', 'xgroup create x g 0', 'xreadgroup group g c streams x >', 'xdel x 1-1');
  const events = slot.apply('xackdel x g ids 1 1-1').map(({ eventClass, key }) => `${eventClass} ${key}`);
  assert.deepEqual(events, ['- x']);
});

test('commands in a script send their events', () => {
  const script = "eval return(redis.call('hsetex',KEYS[1],'ex',9,'fields',1,'a',1)) 1 h";
  assert.equal(new SlotEvents().of(script), 'new h, hset h, hexpire h');
});
