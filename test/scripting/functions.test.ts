/** Checks that function libraries behave as on a real Redis, and that their dumps are interchangeable. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Reply } from '../../src/resp/reply.js';
import { reasonMissing } from '../../testkit/debian.js';
import { show } from '../commands/harness.js';
import { Pair } from '../conformance/pair.js';

const skip = reasonMissing('redis-server');

let pair: Pair;
before(async () => {
  if (!skip) pair = await Pair.start(3);
});
after(() => pair?.stop());

const argv = (args: readonly (string | Buffer)[]): readonly Buffer[] =>
  args.map((arg) => (typeof arg === 'string' ? Buffer.from(arg) : arg));
const compare = (...args: readonly string[]): Promise<void> => pair.compare(argv(args), () => 'functions');
const load = (body: string, ...options: readonly string[]): Promise<void> =>
  compare('function', 'load', ...options, body);

const ECHO = `redis.register_function('f', function(keys, args) return {keys[1], args[1], #keys, #args} end)`;
const LIBRARY = `#!lua name=lib
local count, register = 0, redis.register_function
redis.register_function{function_name='ro', description='reads', flags={'no-writes', 'allow-stale'},
  callback=function(keys) return redis.call('get', keys[1]) end}
redis.register_function{function_name='sly', flags={'no-writes'}, callback=function(keys) return redis.call('del', keys[1]) end}
redis.register_function('fails', function() error('x') end)
redis.register_function('missing', function() return foo end)
redis.register_function('keys', function() return KEYS end)
redis.register_function('global', function() x = 1 end)
redis.register_function('register', function() return redis.register_function end)
redis.register_function('call', function(keys, args) return redis.call(unpack(args)) end)
redis.register_function('late', function() register('again', function() end) end)
redis.register_function('own', function() count = count + 1 return count end)
redis.register_function('globals', function() return type(_G) .. string.format('%d', 5) .. type(cjson.encode) end)`;

test('a library is loaded, replaced and called', { skip }, async () => {
  await load(`#!lua name=a\n${ECHO}`);
  await load(`#!lua name=a\n${ECHO}`);
  await load(`#!lua name=b\n${ECHO}`);
  await load(`#!lua name="a"\n${ECHO}`, 'replace');
  for (const call of ['f 1 k x', 'F 0', 'g 0', 'f x', 'f -1', 'f 3 a'])
    await compare('fcall', ...call.split(' '));
  await compare('fcall_ro', 'f', '0');
  for (const options of ['', ' withcode', ' libraryname A*', ' libraryname b', ' libraryname', ' x'])
    await compare('function', ...`list${options}`.split(' '));
  await compare('function', 'stats');
  await compare('function', 'kill');
});

test('functions have the environment of Redis', { skip }, async () => {
  await load(LIBRARY);
  await compare('set', 'k', 'v');
  for (const call of [
    'ro 1 k',
    'sly 1 k',
    'fails 0',
    'missing 0',
    'keys 0',
    'global 0',
    'register 0',
    'call 0 nosuch',
    'call 0 set k w',
    'late 0',
    'own 0',
    'globals 0',
  ])
    await compare('fcall', ...call.split(' '));
  await compare('fcall_ro', 'ro', '1', 'k');
  await compare('fcall_ro', 'fails', '0');
});

test("a call from the log starts with the initial values of the library's variables", { skip }, async () => {
  for (let round = 0; round < 3; round++)
    assert.equal(show(await pair.ours(argv(['fcall', 'own', '0']))), ':1');
});

const BROKEN: readonly string[] = [
  'x',
  '#!lua name=x',
  '#!lua\n',
  '#!js name=x\n',
  '#!lua name=x name=y\n',
  '#!lua name=x-y\n',
  '#!lua foo=x\n',
  ...[
    '',
    `error('x')`,
    'foo = 1',
    'return foo',
    `redis.call('get', 'a')`,
    'local x = math.random()',
    'x = =',
    'redis.register_function()',
    'redis.register_function(1, 2, 3)',
    `redis.register_function('x')`,
    `redis.register_function('x', 1)`,
    'redis.register_function({}, function() end)',
    `redis.register_function('x-y', function() end)`,
    `redis.register_function('x', function() end) redis.register_function('x', function() end)`,
    `redis.register_function{function_name='x'}`,
    'redis.register_function{callback=function() end}',
    `redis.register_function{function_name='x', callback=1}`,
    `redis.register_function{function_name='x', callback=function() end, foo=1}`,
    `redis.register_function{function_name='x', callback=function() end, flags=1}`,
    `redis.register_function{function_name='x', callback=function() end, flags={'bad'}}`,
    'redis.register_function{function_name={}, callback=function() end}',
    `redis.register_function{[1]='x'}`,
  ].map((body) => `#!lua name=broken\n${body}`),
];

test('an invalid library is rejected with the same error as in Redis', { skip }, async () => {
  for (const code of BROKEN) await load(code);
  await load('#!lua name=x\n', 'foo');
  for (const args of ['delete none', 'flush x', 'flush sync x', 'restore x', 'restore x y', 'bogus'])
    await compare('function', ...args.split(' '));
});

test('library dumps are interchangeable with Redis', { skip }, async () => {
  const dump = argv(['function', 'dump']);
  const payloads = [await pair.theirs(dump), await pair.ours(dump)];
  await compare('function', 'delete', 'lib');
  for (const payload of payloads) {
    for (const policy of ['flush', 'replace']) {
      const restore = argv(['function', 'restore', bytesOf(payload), policy]);
      await pair.compare(restore, () => policy);
      await compare('fcall', 'f', '0');
    }
  }
  await compare('function', 'flush');
  await compare('function', 'list');
});

function bytesOf(reply: Reply): Buffer {
  assert.ok(reply.kind === 'bulk', show(reply));
  return reply.bytes;
}
