/**
 * Replays the model's history on a real Redis 8. The model shares its command handlers with Talus, so this is what
 * detects a wrong handler. If Redis cannot run a command, the keys that it changed are copied from the model.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Reply } from '../../src/resp/reply.js';
import type { RealRedis } from '../../testkit/redis-server.js';
import { show } from '../commands/harness.js';
import { RESET_ERRNO } from '../conformance/references.js';
import type { Keyspace } from './keyspace.js';
import type { Model, Step } from './model.js';
import { abbreviate, describeLine, keysOf, type Line, toArgv } from './operations.js';
import { isSameReply, itemsOf, textOf } from './replies.js';

const NATIVE_KINDS = ['string', 'hash', 'set', 'zset', 'list', 'stream'];
/** The commands of modules and of other servers, one with more fields in Redis, and one that counts expired keys. */
const NOT_COMPARED = /^(\w+\.\w+|ca[sd]|pk\w+|hscanx|delifeq|xinfo stream|dbsize)\b/;
/** Redis counts expired hash fields until its next expiry cycle has removed them. */
const EXPIRY_CYCLE_MS = 120;

/** Returns the number of replies that were compared. Throws at the first difference. */
export async function replayOnRedis(redis: RealRedis, model: Model): Promise<number> {
  let compared = 0;
  for (const { latest } of model.tables.values()) {
    const steps: Step[] = [];
    for (let step = latest; step.previous !== undefined; step = step.previous) steps.push(step);
    await send(redis, ['flushall']);
    for (const step of steps.reverse()) if (await replay(redis, step)) compared++;
  }
  return compared;
}

async function replay(redis: RealRedis, { previous, keyspace, command }: Step): Promise<boolean> {
  const before = previous!.keyspace;
  if (keyspace.nowMs > before.nowMs) return sleep(keyspace.nowMs - before.nowMs + EXPIRY_CYCLE_MS, false);
  if (command !== undefined && isComparable(command.line, before, keyspace)) {
    const { line, reply } = command;
    if (line[0]!.startsWith('sort')) await redis.send(RESET_ERRNO);
    const theirs = await send(redis, line);
    // Redis 8 prints coordinates with fewer digits than Redis 7.4, so they are compared as numbers, like scores.
    if (isSameReply(line[0]!.startsWith('geo') ? ['zscore'] : line, theirs, reply)) return true;
    const [ours, expected] = [reply, theirs].map((one) => abbreviate(show(one)));
    if (!isKnownDifference(ours!, expected!))
      throw new Error(`differs from Redis: ${describeLine(line)} => ${ours}, expected ${expected}`);
  }
  for (const key of keyspace.differences(before)) await copyKey(redis, keyspace, key);
  return false;
}

/**
 * Talus gives LCS less memory, its SORT reads an empty string as 0, as Redis 7 does, and it rejects a negative expiry time
 * of a field before it reads the key.
 */
function isKnownDifference(ours: string, theirs: string): boolean {
  return (
    ours.startsWith('-ERR Insufficient memory') ||
    theirs.startsWith('-ERR One or more scores') ||
    (ours === '-ERR invalid expire time, must be >= 0' && theirs.startsWith('-WRONGTYPE'))
  );
}

function isComparable(line: Line, ...keyspaces: readonly Keyspace[]): boolean {
  const areNative = keysOf(line).every((key) => keyspaces.every((keyspace) => isNative(keyspace, key)));
  return areNative && !NOT_COMPARED.test(line.slice(0, 2).join(' '));
}

function isNative({ records }: Keyspace, key: string): boolean {
  return NATIVE_KINDS.includes(records.get(key)?.kind ?? 'string');
}

/** A list stands in for a value of a module type. */
async function copyKey(redis: RealRedis, keyspace: Keyspace, key: string): Promise<void> {
  const record = keyspace.records.get(key);
  await send(redis, ['del', key]);
  if (record === undefined) return;
  const dump = (): string => textOf(keyspace.run(['dump', key]).reply);
  await send(redis, isNative(keyspace, key) ? ['restore', key, '0', dump()] : ['rpush', key, '']);
  if (record.expireAtMs !== undefined) await send(redis, ['pexpireat', key, `${record.expireAtMs}`]);
}

/** Inside MULTI, blocking commands return at once, as they do in the model. */
async function send(redis: RealRedis, line: Line): Promise<Reply> {
  const [, queued, replies] = await redis.sendAll([['multi'], line, ['exec']].map(toArgv));
  return queued!.kind === 'error' ? queued! : itemsOf(replies)[0]!;
}
