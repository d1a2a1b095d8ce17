/** Tests command lookup and validation, and the consistency of the command table. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  commandTable,
  isLocal,
  isRead,
  isWrite,
  lookupCommand,
  type Request,
  resolveCommand,
  validateRequest,
} from '../../src/commands/core/command-table.js';
import { show, splitArgs } from './harness.js';

const all = commandTable.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);

function rejected(line: string): string | undefined {
  const resolved = resolveCommand(splitArgs(line));
  return resolved.kind === 'rejected' ? show(resolved.reply) : undefined;
}

function keys(line: string): string[] {
  const argv = splitArgs(line);
  const request = resolveCommand(argv);
  assert.ok(request.kind === 'request', line);
  return request.keys.map(String);
}

test('lookup ignores case, and finds subcommands through their container', () => {
  for (const spelling of ['get', 'GET', 'gEt'])
    assert.equal(lookupCommand(splitArgs(`${spelling} k`))?.name, 'get');
  assert.equal(lookupCommand(splitArgs('CONFIG get x'))?.name, 'config|get');
  assert.equal(lookupCommand(splitArgs('config'))?.name, 'config');
  assert.equal(lookupCommand(splitArgs('command'))?.name, 'command');
  assert.equal(lookupCommand(splitArgs('config bogus')), undefined);
  assert.equal(lookupCommand(splitArgs('config|get x')), undefined);
  assert.equal(lookupCommand(splitArgs('x'.repeat(10_000))), undefined);
  assert.equal(lookupCommand([Buffer.from('getÉ')]), undefined);
  for (const name of ['', '\0get', 'get\0', 'ge', 'gett'])
    assert.equal(lookupCommand([Buffer.from(name)]), undefined);
});

test('lookup and arity errors have the same text as in Redis', () => {
  assert.equal(rejected('foo a b'), "-ERR unknown command 'foo', with args beginning with: 'a' 'b' ");
  assert.equal(rejected('foo'), "-ERR unknown command 'foo', with args beginning with: ");
  assert.equal(rejected('config x'), "-ERR unknown subcommand 'x'. Try CONFIG HELP.");
  assert.equal(rejected('get'), "-ERR wrong number of arguments for 'get' command");
  assert.equal(rejected('config get'), "-ERR wrong number of arguments for 'config|get' command");
  assert.equal(rejected('config'), "-ERR wrong number of arguments for 'config' command");
  assert.equal(rejected('get k'), undefined);
});

test('a line break in an argument cannot split the error reply', () => {
  const reply = resolveCommand([Buffer.from('a\r\nb'), Buffer.from('c\nd')]);
  assert.ok(reply.kind === 'rejected');
  assert.equal(show(reply.reply), "-ERR unknown command 'a  b', with args beginning with: 'c d' ");
});

test('validation rejects invalid arguments before execution', () => {
  const check = (line: string) => validateRequest(resolveCommand(splitArgs(line)) as Request);
  const reply = check('set k v ex 0');
  assert.equal(reply && show(reply), "-ERR invalid expire time in 'set' command");
  assert.equal(check('get k'), undefined);
});

test('keys are extracted according to the key spec', () => {
  assert.deepEqual(keys('get a'), ['a']);
  assert.deepEqual(keys('set a v nx'), ['a']);
  assert.deepEqual(keys('mget a b c'), ['a', 'b', 'c']);
  assert.deepEqual(keys('mset a 1 b 2'), ['a', 'b']);
  assert.deepEqual(keys('rename a b'), ['a', 'b']);
  assert.deepEqual(keys('copy a b replace'), ['a', 'b']);
  assert.deepEqual(keys('scan 0'), []);
  assert.deepEqual(keys('ping'), []);
});

test('each command has a unique name, one handler, and flags that match the handler', () => {
  assert.equal(new Set(all.map((spec) => spec.name)).size, all.length);
  // Publishing runs on the node, or as part of a log entry when a script calls it.
  const publishCommands = ['publish', 'spublish'];
  for (const spec of all) {
    const handlerCount = publishCommands.includes(spec.name) ? 2 : 1;
    assert.equal(
      [isRead(spec), isWrite(spec), isLocal(spec)].filter(Boolean).length,
      handlerCount,
      spec.name,
    );
    assert.ok(spec.arity !== 0, spec.name);
    // Scripting commands have no read or write flag, because their effect depends on the script. The publish
    // commands have none either.
    if (spec.group === 'scripting' || handlerCount === 2) continue;
    // The client's node coordinates a search command, which still reads or writes as far as ACLs are concerned.
    if (spec.group === 'search' && !spec.flags.includes('admin')) {
      assert.notEqual(spec.flags.includes('write'), spec.flags.includes('readonly'), spec.name);
      continue;
    }
    assert.equal(spec.flags.includes('write'), isWrite(spec), spec.name);
    // WATCH is sent to a slot as a read, but Redis does not flag it as readonly.
    assert.equal(spec.flags.includes('readonly'), isRead(spec) && spec.name !== 'watch', spec.name);
  }
});

test('every slot command has keys or a routing policy', () => {
  for (const spec of all.filter((each) => !isLocal(each))) {
    assert.ok(spec.keys !== undefined || spec.policy !== undefined, spec.name);
  }
});

test('the same commands as in Redis are allowed before authentication', () => {
  const open = all.filter((spec) => spec.flags.includes('no_auth')).map((spec) => spec.name);
  assert.deepEqual(open, ['auth', 'hello', 'quit', 'reset']);
});
