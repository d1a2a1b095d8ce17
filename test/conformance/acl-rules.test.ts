/**
 * Checks that ACL SETUSER accepts and rejects the same rules as a real Redis, including rules for commands
 * that Talus does not implement.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { after, before, test } from 'node:test';
import { applyUserRules, NEW_USER } from '../../src/commands/acl/user.js';
import { CommandError } from '../../src/commands/core/command-spec.js';
import { commandRegistry } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { toArgs } from '../../src/util/bytes.js';
import { reasonMissing } from '../../testkit/debian.js';
import { RealRedis } from '../../testkit/redis-server.js';

const skip = reasonMissing('redis-server');

const tools = {
  registry: commandRegistry,
  sha256: (bytes: Buffer) => createHash('sha256').update(bytes).digest('hex'),
};

const EDGE_CASE_RULES = [
  ...['+SHUTDOWN', '-shutdown|nosave', '+shutdown|nosave', '+shutdown|', '+cluster|meet', '-cluster|meet'],
  ...['+cluster|nosuch', '+nosuch', '-nosuch', '+@nosuch', '+@ALL', '+get|a', '-get|a', '+config|nosuch'],
  ...['+client|kill|x', '+select|0|1', '+', '-', '+@', '+get|', '+config|', '+|', 'nosuch'],
  ...['~a*', '~', '%R~a', '%RW~a', '%X~a', '%~a', '&', '&a', 'allkeys ~a', '~* ~*', '~* resetkeys ~b'],
  ...['&* &a', '(+get ~a) (+set ~b)', '(+get', '+get)', '()', '(on)', 'on off', 'clearselectors', 'reset'],
  ...['sanitize-payload', 'skip-sanitize-payload', 'nopass', 'resetpass', `#${'a'.repeat(64)}`, '#abc'],
];

let redis: RealRedis;

before(async () => {
  if (skip) return;
  redis = await RealRedis.start();
});

after(() => redis?.stop());

function textsOf(reply: Reply): readonly string[] {
  return reply.kind === 'array'
    ? reply.items.map((item) => (item.kind === 'bulk' ? item.bytes.toString() : ''))
    : [];
}

function isAccepted(rules: readonly Buffer[]): boolean {
  try {
    applyUserRules(NEW_USER, rules, tools);
    return true;
  } catch (thrown) {
    if (thrown instanceof CommandError) return false;
    throw thrown;
  }
}

test('ACL rules for all commands, subcommands, categories and edge cases are accepted or rejected as in Redis', {
  skip,
}, async () => {
  const commands = textsOf(await redis.send(toArgs('COMMAND', 'LIST')));
  const categories = textsOf(await redis.send(toArgs('ACL', 'CAT'))).map((name) => `@${name}`);
  const commandsByCategory = await Promise.all(
    categories.map(async (name) => textsOf(await redis.send(toArgs('ACL', 'CAT', name.slice(1))))),
  );
  const names = [...new Set([...commands, ...categories, ...commandsByCategory.flat()])];
  assert.ok(names.includes('shutdown') && names.includes('cluster|meet'));
  const rules = [...names.flatMap((name) => [`+${name}`, `-${name}`, `+@all -${name}`]), ...EDGE_CASE_RULES];
  const wrong: string[] = [];
  for (const rule of rules) {
    const ruleArgs = toArgs(...rule.split(' '));
    await redis.send(toArgs('ACL', 'DELUSER', 'al'));
    const { kind } = await redis.send([...toArgs('ACL', 'SETUSER', 'al'), ...ruleArgs]);
    if (isAccepted(ruleArgs) !== (kind !== 'error'))
      wrong.push(`${rule}: Redis ${kind === 'error' ? 'rejects' : 'accepts'} it`);
  }
  assert.deepEqual(wrong, []);
});
