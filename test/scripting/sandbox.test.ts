/**
 * Tests the invariants of the Lua VM for any script: host exceptions propagate through it, every run
 * terminates, and no state leaks from one run to the next.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { beforeEach, test } from 'node:test';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { PageFault, type Txn } from '../../src/slot/model/txn.js';
import { InvariantError } from '../../src/util/assert.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute, run, show } from '../commands/harness.js';

const NOW_MS = 1_700_000_000_123;
let slot = new FakeSlot(NOW_MS);

beforeEach(() => {
  slot = new FakeSlot(NOW_MS);
});

function evaluate(script: string, ...args: readonly string[]): string {
  return show(
    execute(
      slot,
      ['eval', script, '0', ...args].map((arg) => Buffer.from(arg)),
    ),
  );
}

/** Every way in which Lua can catch an error or call a function from C. */
const WRAPPED: readonly string[] = [
  `redis.call('get', 'k')`,
  `pcall(redis.call, 'get', 'k')`,
  `pcall(function() pcall(redis.pcall, 'get', 'k') end)`,
  `xpcall(function() redis.call('get', 'k') end, function() return 1 end)`,
  `coroutine.wrap(function() pcall(redis.call, 'get', 'k') end)()`,
  `coroutine.resume(coroutine.create(function() redis.call('get', 'k') end))`,
  `table.sort({3, 2, 1}, function() return redis.call('get', 'k') end)`,
  `string.gsub('abc', '%w', function() redis.call('get', 'k') end)`,
  `local t = setmetatable({}, {__index = function() redis.call('get', 'k') end}) local x = t.x`,
  `tostring(setmetatable({}, {__tostring = function() redis.call('get', 'k') return '' end}))`,
  `loadstring("redis.call('get', 'k')")()`,
];

for (const thrown of [new PageFault([]), new InvariantError('broken'), new TypeError('a bug of ours')]) {
  test(`${thrown.constructor.name} propagates through every Lua frame, and the VM stays usable`, () => {
    for (const wrapped of WRAPPED) {
      const txn = slot.begin();
      const broken: Txn = Object.assign(Object.create(txn), {
        shortText: () => {
          throw thrown;
        },
        get: () => {
          throw thrown;
        },
      });
      const argv = ['eval', `${wrapped} return 'went on'`, '0'].map((arg) => Buffer.from(arg));
      const apply = () => stateMachine.apply(broken, argv, slot.context());
      if (thrown instanceof TypeError) assert.equal(show(apply().reply), '-ERR internal error', wrapped);
      else assert.throws(apply, (caught) => caught === thrown, wrapped);
      assert.equal(evaluate(`return {pcall(error, 'x')}`), '[nil, "x"]');
    }
  });
}

test('a script restarts after a page fault, and its effects apply exactly once', () => {
  run(slot, 'rpush list a b c');
  const script = `
    for i = 1, 3 do
      local item = redis.call('lpop', 'list')
      redis.call('incr', 'count')
      redis.call('append', 'all', item)
    end
    return redis.call('get', 'all') .. redis.call('get', 'count')`;
  const argv = ['eval', script, '0'].map((arg) => Buffer.from(arg));
  for (let faultAt = 0; faultAt < 12; faultAt++) {
    run(slot, 'del all count list');
    run(slot, 'rpush list a b c');
    assert.equal(show(execute(slot, argv, faultAt)), '"abc3"');
  }
  assert.equal(slot.faults, 12);
});

/** Scripts that would never terminate, or would use all memory. */
const ENDLESS: readonly string[] = [
  `while true do end`,
  `while true do pcall(function() while true do end end) end`,
  `coroutine.wrap(function() while true do end end)()`,
  `string.find(string.rep('a', 400), string.rep('a*', 30) .. 'b')`,
  `string.find(string.rep('a', 5000), string.rep('a-', 2000))`,
  `local t = {} while true do t[#t + 1] = string.rep('x', 1000) .. #t end`,
  `local s = 'x' while true do s = s .. s end`,
  // The VM stores the string once, but these would copy it 5,000 times.
  ...['cmsgpack.pack(t)', 'do return t end', `redis.call('rpush', 'l', unpack(t))`].map(
    (use) => `local s, t = string.rep('x', 2^22), {} for i = 1, 5000 do t[i] = s end ${use}`,
  ),
];

test('a script that exceeds its limits is aborted with an error and has no effect', () => {
  for (const endless of ENDLESS) {
    const reply = evaluate(`redis.call('set', 'k', 1) ${endless} return 1`);
    assert.match(reply, /^-ERR script exceeded its instruction, memory or recursion limit/, endless);
    assert.equal(run(slot, 'get k'), 'nil', endless);
  }
  assert.equal(evaluate('return 1'), ':1');
});

test('deep recursion raises a Lua error that the script can catch', () => {
  const nested = `local function f(n) return n == 0 and 0 or select(2, pcall(f, n - 1)) + 1 end`;
  assert.equal(evaluate(`${nested} return f(150)`), ':150');
  const stack = evaluate(`local function f() return 1 + f() end return select(2, pcall(f))`);
  assert.match(stack, /stack overflow/);
});

test('no state leaks from one run to the next', () => {
  const seen = `
    local addresses, order = tostring({}) .. tostring(redis.call), {}
    local t = {} for i = 1, 20 do t[{}] = i end
    for _, i in pairs(t) do order[#order + 1] = i end
    return addresses .. table.concat(order, ',') .. math.random() .. collectgarbage('count')`;
  const first = evaluate(seen);
  evaluate(
    `local t = {} for i = 1, 100000 do t[i] = {i} end cjson.encode_sparse_array(true) math.randomseed(7)`,
  );
  evaluate(`error('x')`);
  evaluate(ENDLESS[0]!);
  assert.equal(evaluate(seen), first);
  assert.match(evaluate('return cjson.encode({[1] = 1, [50] = 2})'), /excessively sparse/);
});

test('time and random numbers come from the execution context', () => {
  assert.equal(evaluate(`return redis.call('time')`), '["1700000000", "123000"]');
  assert.equal(evaluate('return tostring(math.random())'), evaluate('return tostring(math.random())'));
});

test('large values are passed in and out unchanged', () => {
  const large = Buffer.alloc(3_000_000, 'abc\0\xff');
  const argv = [
    Buffer.from('eval'),
    Buffer.from(`redis.call('set', 'k', ARGV[1]) return ARGV[1]`),
    Buffer.from('0'),
  ];
  const reply = execute(slot, [...argv, large]);
  assert.ok(reply.kind === 'bulk' && reply.bytes.equals(large));
  const digest = createHash('sha1').update(large).digest('hex');
  assert.equal(evaluate(`return redis.sha1hex(redis.call('get', 'k'))`), JSON.stringify(digest));
});

test('a large library still runs after another script has caused the VM to be replaced', () => {
  const library = `#!lua name=large
    local zones = {} for i = 1, 200000 do zones['zip' .. i] = i end
    redis.register_function('zone', function(_, args) return zones[args[1]] end)`;
  execute(
    slot,
    ['function', 'load', library].map((arg) => Buffer.from(arg)),
  );
  assert.equal(run(slot, 'fcall zone 0 zip7'), ':7');
  const hungry = `local s, t = string.rep('x', 2^20), {} for i = 1, 70 do t[i] = s .. i end return #t`;
  assert.equal(evaluate(hungry), ':70');
  assert.equal(run(slot, 'fcall zone 0 zip200000'), ':200000');
});

test('a read-only script can read but not write', () => {
  run(slot, 'set k v');
  assert.equal(run(slot, `eval_ro return(redis.call('get',KEYS[1])) 1 k`), '"v"');
  assert.match(
    run(slot, `eval_ro return(redis.call('set',KEYS[1],'x')) 1 k`),
    /Write commands are not allowed from read-only/,
  );
});

test('a loaded script is called by its digest', () => {
  const digest = JSON.parse(run(slot, 'script load return(ARGV[1])')) as string;
  assert.equal(run(slot, `evalsha ${digest.toUpperCase()} 0 x`), '"x"');
  assert.equal(run(slot, `script exists ${digest} ${'0'.repeat(40)}`), '[:1, :0]');
  assert.equal(run(slot, 'script flush'), '+OK');
  assert.equal(run(slot, `evalsha ${digest} 0 x`), '-NOSCRIPT No matching script. Please use EVAL.');
  assert.match(run(slot, 'script load return+'), /^-ERR Error compiling script/);
});
