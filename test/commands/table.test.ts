/** The gate, the look-up and the shape of the table itself. */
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
import { show, words } from './harness.js';

const all = commandTable.flatMap((row) => [row, ...(row.subcommands ?? [])]);

function rejected(line: string): string | undefined {
  const gated = resolveCommand(words(line));
  return gated.kind === 'rejected' ? show(gated.reply) : undefined;
}

function keys(line: string): string[] {
  const argv = words(line);
  const request = resolveCommand(argv);
  assert.ok(request.kind === 'request', line);
  return request.keys.map(String);
}

test('names are found in any case, subcommands through their container', () => {
  for (const spelling of ['get', 'GET', 'gEt'])
    assert.equal(lookupCommand(words(`${spelling} k`))?.name, 'get');
  assert.equal(lookupCommand(words('CONFIG get x'))?.name, 'config|get');
  assert.equal(lookupCommand(words('config'))?.name, 'config');
  assert.equal(lookupCommand(words('command'))?.name, 'command');
  assert.equal(lookupCommand(words('config bogus')), undefined);
  assert.equal(lookupCommand(words('config|get x')), undefined);
  assert.equal(lookupCommand(words('x'.repeat(10_000))), undefined);
  assert.equal(lookupCommand([Buffer.from('getÉ')]), undefined);
  for (const word of ['', '\0get', 'get\0', 'ge', 'gett'])
    assert.equal(lookupCommand([Buffer.from(word)]), undefined);
});

test('refusals at the gate are word for word', () => {
  assert.equal(rejected('foo a b'), "-ERR unknown command 'foo', with args beginning with: 'a' 'b' ");
  assert.equal(rejected('foo'), "-ERR unknown command 'foo', with args beginning with: ");
  assert.equal(rejected('config x'), "-ERR unknown subcommand 'x'. Try CONFIG HELP.");
  assert.equal(rejected('get'), "-ERR wrong number of arguments for 'get' command");
  assert.equal(rejected('config get'), "-ERR wrong number of arguments for 'config|get' command");
  assert.equal(rejected('config'), "-ERR wrong number of arguments for 'config' command");
  assert.equal(rejected('get k'), undefined);
});

test('a line end in an argument cannot break the reply in two', () => {
  const reply = resolveCommand([Buffer.from('a\r\nb'), Buffer.from('c\nd')]);
  assert.ok(reply.kind === 'rejected');
  assert.equal(show(reply.reply), "-ERR unknown command 'a  b', with args beginning with: 'c d' ");
});

test('the row refuses before anything runs', () => {
  const check = (line: string) => validateRequest(resolveCommand(words(line)) as Request);
  const reply = check('set k v ex 0');
  assert.equal(reply && show(reply), "-ERR invalid expire time in 'set' command");
  assert.equal(check('get k'), undefined);
});

test('keys stand where the row says', () => {
  assert.deepEqual(keys('get a'), ['a']);
  assert.deepEqual(keys('set a v nx'), ['a']);
  assert.deepEqual(keys('mget a b c'), ['a', 'b', 'c']);
  assert.deepEqual(keys('mset a 1 b 2'), ['a', 'b']);
  assert.deepEqual(keys('rename a b'), ['a', 'b']);
  assert.deepEqual(keys('copy a b replace'), ['a', 'b']);
  assert.deepEqual(keys('scan 0'), []);
  assert.deepEqual(keys('ping'), []);
});

test('each row has one body, a unique name, and flags that agree with the body', () => {
  assert.equal(new Set(all.map((row) => row.name)).size, all.length);
  // What speaks to clients is done by a node, and by scripts as a part of their entry.
  const speaks = ['publish', 'spublish'];
  for (const row of all) {
    const bodies = speaks.includes(row.name) ? 2 : 1;
    assert.equal([isRead(row), isWrite(row), isLocal(row)].filter(Boolean).length, bodies, row.name);
    assert.ok(row.arity !== 0, row.name);
    // What a script does is its own business, and what only concerns scripts isn't flagged either.
    if (row.group === 'scripting' || bodies === 2) continue;
    assert.equal(row.flags.includes('write'), isWrite(row), row.name);
    // WATCH asks its slot, too, but for no value: in Redis it isn't flagged.
    assert.equal(row.flags.includes('readonly'), isRead(row) && row.name !== 'watch', row.name);
  }
});

test('a slot command has keys or a policy, so that the router always knows where to go', () => {
  for (const row of all.filter((each) => !isLocal(each))) {
    assert.ok(row.keys !== undefined || row.policy !== undefined, row.name);
  }
});

test('what is open before a password is given is what Redis leaves open', () => {
  const open = all.filter((row) => row.flags.includes('no_auth')).map((row) => row.name);
  assert.deepEqual(open, ['auth', 'hello', 'quit', 'reset']);
});
