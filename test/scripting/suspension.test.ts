/** Tests scripts that wait for data and yield, through `applySuspendable`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { CommandError } from '../../src/commands/core/command-spec.js';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SUSPENDED_SCRIPTS_MAX } from '../../src/scripting/sandbox-pool.js';
import { chargeScriptsTo, scriptMemoryBytes, stateMachine } from '../../src/scripting/state-machine.js';
import type { Suspension } from '../../src/slot/model/state-machine.js';
import { PageFault, type ScriptUser } from '../../src/slot/model/txn.js';
import { BODY_LIMITS } from '../../src/slot/model/value-body.js';
import { LoadProgress } from '../../src/slot/state/scan/scan-index-loader.js';
import { WriteTxn } from '../../src/slot/state/write-txn.js';
import { ColdSlot, NOW_MS } from '../commands/cold-slot.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { type Argv, execute, show, splitArgs } from '../commands/harness.js';
import { randomSequence } from '../conformance/random-sequence.js';
import { scriptCorpus } from './corpus.js';

const MIB = 1_048_576;
const LIMIT_EXCEEDED = /^failed -ERR script exceeded/;
/** The first fault restarts the script, so it is suspended from the second on. */
const START = `redis.call('get', 'cold:start') `;

const toArgv = (...args: readonly string[]): Argv => args.map((arg) => Buffer.from(arg));
const evalOf = (script: string): Argv => toArgv('eval', script, '0');

class ClaimFault extends PageFault {}

/** Runs commands in one transaction on a real slot. Keys named `cold:*` also fault until they have been loaded. */
class Executor implements Suspension {
  readonly txn: WriteTxn;
  readonly faults: PageFault[] = [];
  claims = 0;
  yields = 0;
  user: ScriptUser | undefined;
  shouldYield = (): boolean => false;
  onWait = (): Promise<void> => turn();
  private readonly loaded = new Set<string>();
  private readonly progress = new LoadProgress(Number.POSITIVE_INFINITY);

  constructor(private readonly slot: ColdSlot) {
    const { state, appliedIndex } = slot.harness;
    this.txn = new WriteTxn(state, NOW_MS, this.progress, { index: appliedIndex + 1, allocated: 0 });
    this.txn.claimKeys = (keys) => {
      this.claims++;
      for (const key of keys === 'all' ? [] : keys)
        if (String(key).startsWith('cold:') && !this.loaded.has(String(key)))
          throw new ClaimFault([{ kind: 'record', key }]);
    };
  }

  static async open(): Promise<Executor> {
    return new Executor(await ColdSlot.open(1, BODY_LIMITS));
  }

  async load(fault: PageFault): Promise<void> {
    this.faults.push(fault);
    if (fault instanceof ClaimFault) {
      for (const need of fault.needs) if (need.kind === 'record') this.loaded.add(String(need.key));
    } else await this.slot.harness.load(fault.needs, this.progress);
    await this.onWait();
  }

  yield(): Promise<void> {
    this.yields++;
    return this.onWait();
  }

  start(argv: Argv) {
    const context = {
      nowMs: NOW_MS,
      random: seededRandom(7, 7),
      index: 42,
      featureLevel: FEATURE_LEVEL,
      user: this.user,
    };
    return stateMachine.applySuspendable(this.txn, argv, context, this);
  }

  async run(argv: Argv | string): Promise<string> {
    const { reply, failed } = await this.start(typeof argv === 'string' ? evalOf(argv) : argv);
    return `${failed ? 'failed ' : ''}${show(reply)}`;
  }
}

const memory = new MemoryTree();
chargeScriptsTo(memory);

/** Every way in which Lua can call code from C. `%` stands for the code. */
const CONTEXTS: readonly string[] = [
  '%',
  'pcall(function() % end)',
  'pcall(pcall, function() pcall(error, "x") % end)',
  'xpcall(function() % end, function() end)',
  'xpcall(error, function() % end)',
  'coroutine.wrap(function() coroutine.yield(pcall(function() % end)) end)()',
  'coroutine.resume(coroutine.create(function() % end))',
  'table.sort({2, 1}, function() % end)',
  `string.gsub('a', '%w', function() % end)`,
  'local x = setmetatable({}, {__index = function() % end}).x',
  'loadstring([[ % ]])()',
];
const inEachContext = (code: string): string[] => CONTEXTS.map((context) => context.replace(/%(?!w)/, code));

test('a short script and other commands return synchronously', async () => {
  const executor = await Executor.open();
  for (const argv of [evalOf(`return redis.call('incr', 'n')`), splitArgs('incr n'), evalOf('not lua')])
    assert.ok(!(executor.start(argv) instanceof Promise));
  assert.equal(await executor.run(splitArgs('get n')), '"2"');
  assert.match(await executor.run(toArgv('evalsha', 'f'.repeat(40), '0')), /^failed -NOSCRIPT/);
});

test('a page fault repeats only its command, wherever it occurs', async () => {
  for (const code of inEachContext(`redis.call('incr', 'cold:a') redis.pcall('incr', 'cold:b')`)) {
    const executor = await Executor.open();
    const script = `redis.call('incr', 'n') ${START} ${code} return redis.call('mget', 'n', 'cold:a', 'cold:b')`;
    assert.equal(await executor.run(script), '["1", "1", "1"]', code);
    assert.equal(executor.claims, 2 + 7, code);
    assert.ok(executor.faults.every((fault) => fault instanceof ClaimFault));
  }
});

test('a chain of dependent keys takes linear time', async () => {
  const slot = await ColdSlot.open(1, BODY_LIMITS);
  const links = 1500;
  await slot.run(evalOf(`for i = 1, ${links} do redis.call('set', 'k' .. i, 'k' .. i + 1) end`));
  await slot.evictAll();
  const executor = new Executor(slot);
  const walk = `local key, n = 'k1', -1 while key do key, n = redis.call('get', key), n + 1 end return n`;
  assert.equal(await executor.run(walk), `:${links}`);
  assert.ok(executor.claims < 2 * links + 10, `${executor.claims} commands`);
});

test('independent keys are loaded in batches', async () => {
  const slot = await ColdSlot.open(1, BODY_LIMITS);
  await slot.run(evalOf(`for i = 1, 2500 do redis.call('set', 'k' .. i, 1) end`));
  await slot.evictAll();
  const executor = new Executor(slot);
  const sum = `local n = 0 for i = 1, 2500 do n = n + (redis.call('get', 'k' .. i) or 0) end return n`;
  assert.equal(await executor.run(sum), ':2500');
  assert.ok(executor.faults.length <= 4, `${executor.faults.length} loads`);
});

for (const seed of [1, 2, 3]) {
  test(`random commands on evicted data match the in-memory model (seed ${seed})`, async () => {
    const slot = await ColdSlot.open(seed);
    const model = new FakeSlot(NOW_MS);
    const script = `${START} local replies, at = {}, 1
      while at <= #ARGV do
        replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at])) or 'nil'
        at = at + ARGV[at] + 1
      end
      return replies`;
    const commands = [...randomSequence(seed, 400)].filter(([name]) => String(name) !== 'keys');
    while (commands.length > 0) {
      const counted = commands.splice(0, 20).flatMap((argv) => [Buffer.from(String(argv.length)), ...argv]);
      const argv = [...evalOf(script), ...counted];
      await slot.evictAll();
      const expected = show(execute(model, argv));
      assert.equal(await new Executor(slot).run(argv), expected);
      await slot.run(argv);
    }
  });
}

test('both builds of the VM give the same results', async () => {
  const slot = await ColdSlot.open(1, BODY_LIMITS);
  for (const line of scriptCorpus.flatMap(({ lines }) => lines)) {
    const [suspended, synchronous] = [new Executor(slot), new Executor(slot)];
    suspended.shouldYield = () => true;
    suspended.onWait = async () => {};
    await synchronous.run(START);
    assert.equal(await suspended.run(START + line), await synchronous.run(START + line), line);
  }
});

test('a script has no instruction budget, and yields only when asked to', async () => {
  const executor = await Executor.open();
  assert.equal(await executor.run('local n = 0 for i = 1, 6e7 do n = n + 1 end return n'), ':60000000');
  assert.equal(executor.yields, 0);
});

const ENDLESS = [
  'while true do end',
  `string.find(('a'):rep(200), ('a-'):rep(20) .. 'b')`,
  `while true do redis.call('incr', 'n') end`,
  'while true do pcall(error) end',
  `local text = cjson.encode({('x'):rep(1e5)}) while true do cjson.decode(text) end`,
];

test('an endless script yields, and cannot catch being killed', async () => {
  for (const code of ENDLESS.flatMap(inEachContext)) {
    const executor = await Executor.open();
    executor.shouldYield = () => true;
    executor.onWait = () => (executor.yields < 5 ? turn() : Promise.reject(new CommandError('ERR killed')));
    assert.equal(await executor.run(`redis.call('incr', 'n') ${code} return 1`), 'failed -ERR killed', code);
    assert.equal(executor.yields, 5, code);
    assert.equal(await executor.run(splitArgs('get n')), 'nil');
  }
});

test('a loop over commands checks its time slice after about a dozen', async () => {
  const executor = await Executor.open();
  let checked = 0;
  executor.shouldYield = () => {
    assert.ok(executor.claims - checked <= 16);
    checked = executor.claims;
    return true;
  };
  assert.equal(
    await executor.run(`for i = 1, 1000 do redis.call('incr', 'n') end return redis.call('get', 'n')`),
    '"1000"',
  );
  assert.ok(executor.yields > 60);
});

test('any other rejection rejects the promise', async () => {
  for (const reason of [
    new TypeError('no longer the leader'),
    new PageFault([]),
    new RangeError('call stack'),
  ])
    for (const faults of [1, 2])
      for (const code of inEachContext(`redis.pcall('get', 'cold:a')`)) {
        const executor = await Executor.open();
        executor.onWait = () => (executor.faults.length < faults ? turn() : Promise.reject(reason));
        await assert.rejects(executor.run(START + code), (thrown) => thrown === reason);
      }
});

test('a script that raises an error keeps its writes', async () => {
  const executor = await Executor.open();
  assert.match(
    await executor.run(`${START} redis.call('set', 'cold:a', 'x') redis.call('incr', 'cold:a')`),
    /^-ERR value is not/,
  );
  assert.equal(await executor.run(splitArgs('get cold:a')), '"x"');
});

test('caught errors leak neither stack nor recursion depth', async () => {
  const script = `${START} for i = 1, 5000 do
      pcall(string.find, 'aaa', 'a?a?[') coroutine.resume(coroutine.create(function() error() end)) loadstring('(((')
    end
    return redis.call('incr', 'cold:a')`;
  assert.equal(await (await Executor.open()).run(script), ':1');
});

test('the limits on memory, recursion and the size of a reply remain', async () => {
  for (const code of [
    `pcall(string.rep, ('x'):rep(1e6), 300)`,
    `pcall(string.find, ('a'):rep(5000), ('a?'):rep(5000))`,
    'local t = {} for i = 1, 100 do t = {t, t} end return t',
  ])
    assert.match(await (await Executor.open()).run(START + code), LIMIT_EXCEEDED, code);
  const nested = `local function f() local _, why = pcall(f) return why or redis.call('incr', 'cold:a') end return f()`;
  assert.equal(await (await Executor.open()).run(START + nested), '"C stack overflow"');
});

test('a page fault in the handler of an error from a library restarts the script', async () => {
  const executor = await Executor.open();
  const script = `${START} redis.call('incr', 'n')
    xpcall(function() redis.call('nonsense') end, function() redis.call('incr', 'cold:a') end)
    return redis.call('mget', 'n', 'cold:a')`;
  assert.equal(await executor.run(script), '["1", "1"]');
  assert.match(await executor.run('xpcall(cjson.decode, function() while true do end end)'), LIMIT_EXCEEDED);
});

test('functions, loaded scripts, read-only calls and permissions work', async () => {
  const executor = await Executor.open();
  const body = `redis.call('get', KEYS[1] .. 1) return redis.call('incr', KEYS[1] .. 2)`;
  await executor.run(
    toArgv('function', 'load', `#!lua name=lib\nredis.register_function('f', function(KEYS) ${body} end)`),
  );
  const digest = JSON.parse(await executor.run(toArgv('script', 'load', body)));
  assert.equal(await executor.run(splitArgs('fcall f 1 cold:a')), ':1');
  assert.equal(await executor.run(toArgv('evalsha', digest, '1', 'cold:b')), ':1');
  assert.match(await executor.run(toArgv('evalsha_ro', digest, '1', 'cold:c')), /^-ERR Write commands/);
  executor.user = { name: 'reader', permissions: '~* +@read' };
  assert.match(await executor.run(splitArgs('fcall f 1 cold:d')), /^-ERR ACL failure/);
});

test('interleaved scripts keep their own state, also beyond the size of the pool', async () => {
  const scriptOf = (id: number): string => `${START} math.randomseed(${id}) redis.setresp(${2 + (id % 2)})
    cjson.encode_number_precision(${1 + (id % 14)})
    local all = {}
    for i = 1, 5 do all[i] = tostring(redis.call('get', 'cold:' .. i)) .. cjson.encode(math.random()) end
    for i = 1, 2e6 do end
    return all`;
  const ids = Array.from({ length: 2 * SUSPENDED_SCRIPTS_MAX }, (_, id) => id);
  const executors = await Promise.all(ids.map(() => Executor.open()));
  const running = executors.map((executor, id) => executor.run(scriptOf(id)));
  const expected: string[] = [];
  for (const id of ids) {
    expected.push(show(execute(new FakeSlot(NOW_MS), evalOf(scriptOf(id)))));
    await turn();
  }
  assert.deepEqual(await Promise.all(running), expected);
});

test('memory can grow around a suspension, and is accounted for until the script ends', async () => {
  const executor = await Executor.open();
  await executor.run(START);
  const before = memory.scripts.usedBytes;
  const sizes: number[] = [];
  executor.onWait = async () => {
    sizes.push(memory.scripts.usedBytes - before);
    assert.equal(show(execute(new FakeSlot(NOW_MS), evalOf(`return #('y'):rep(1e6)`))), ':1000000');
  };
  const script = `local all = {}
    for i = 1, 4 do redis.call('get', 'cold:' .. i) all[i] = tostring(i):rep(1e3):rep(1e4) end
    return {all[1]:sub(-1), all[4]:sub(-1), #all[4]}`;
  assert.equal(await executor.run(script), '["1", "4", :10000000]');
  assert.ok(sizes.at(-1)! > 25 * MIB, String(sizes));
  assert.ok(memory.scripts.usedBytes <= before);
  assert.equal(scriptMemoryBytes(), memory.scripts.usedBytes);
});
