/** Tests ACL SETUSER rules: the permissions that they grant, and how they are listed. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { Permissions } from '../../src/commands/acl/permissions.js';
import { formatCommandRules } from '../../src/commands/acl/selector.js';
import {
  applyUserRules,
  formatUserRules,
  NEW_USER,
  parseUser,
  serializeUser,
  type User,
} from '../../src/commands/acl/user.js';
import { commandRegistry } from '../../src/commands/core/command-table.js';
import { splitArgs } from './harness.js';

const tools = {
  registry: commandRegistry,
  sha256: (bytes: Buffer) => createHash('sha256').update(bytes).digest('hex'),
};
const applyRules = (user: User, rules: string) => applyUserRules(user, splitArgs(rules), tools);
const userWith = (rules: string) => applyRules(NEW_USER, rules);

/**
 * Returns the error that a user with these rules gets for the command, or an empty string if it is allowed.
 */
function checkPermission(rules: string, line: string): string {
  const argv = splitArgs(line);
  return (
    new Permissions('al', userWith(rules), commandRegistry).check({ spec: commandRegistry.find(argv)!, argv })
      ?.text ?? ''
  );
}

test('commands are allowed and denied in the order of the rules: all, categories, commands, subcommands, first arguments', () => {
  const may = (rules: string, line: string) => checkPermission(`~* ${rules}`, line) === '';
  const table: readonly (readonly [rules: string, allowed: string, denied: string])[] = [
    ['', 'auth x', 'get a'],
    ['+get', 'get a', 'set a 1'],
    ['+@all -@string', 'sadd s 1', 'set a 1'],
    ['+@string -get', 'set a 1', 'get a'],
    ['-get +@string', 'get a', 'sadd s 1'],
    ['+@all -config', 'client id', 'config get a'],
    ['+@all -config|set', 'config get a', 'config set a 1'],
    ['+@all -client +client|id', 'client id', 'client list'],
    ['+config|get +config', 'config set a 1', 'client id'],
    ['+select|0', 'select 0', 'select 1'],
    ['+select|0 -select', 'auth x', 'select 0'],
    ['+@all -@all', 'auth x', 'ping'],
  ];
  for (const [rules, allowed, denied] of table) {
    assert.ok(may(rules, allowed), `${rules}: ${allowed}`);
    assert.ok(!may(rules, denied), `${rules}: ${denied}`);
  }
  assert.equal(
    checkPermission('', 'config get a'),
    "NOPERM User al has no permissions to run the 'config|get' command",
  );
});

test('rules may name commands and categories of newer Redis versions, which are kept and have no effect', () => {
  for (const rules of [
    '+@all -shutdown',
    '+@all -vadd -json.set',
    '+@all -@search',
    '+@all -cluster|migration',
  ]) {
    assert.equal(formatCommandRules(userWith(rules).root), rules);
    assert.equal(checkPermission(`~* ${rules}`, 'get a'), '');
  }
  assert.throws(() => userWith('+@all -shutdwn'), /Unknown command or category name/);
});

test('key permissions depend on the kind of access, and one selector must allow the whole command', () => {
  const key = 'NOPERM No permissions to access a key';
  const rules = '+@all %R~r* %W~w* ~both*';
  for (const line of [
    'get r1',
    'lpush w1 x',
    'copy r1 w1',
    'incr both',
    'exists w1',
    'touch r1',
    'mget r1 both',
    'ping',
  ])
    assert.equal(checkPermission(rules, line), '', line);
  for (const line of [
    'get w1',
    'lpush r1 x',
    'copy w1 r1',
    'incr r1',
    'exists x',
    'mget r1 w1',
    'sort r1 store r2',
  ])
    assert.equal(checkPermission(rules, line), key, line);
  assert.equal(checkPermission('(+@read %R~r*) (+@write %W~w*)', 'get r1'), '');
  assert.equal(
    checkPermission('(+@all %R~r*) (+@all %W~w*)', 'copy r1 w1'),
    key,
    'selectors are not combined',
  );
  assert.equal(
    checkPermission('+sort ~list ~v*', 'sort list by v*').startsWith('ERR BY option of SORT denied'),
    true,
  );
  assert.equal(checkPermission('(+sort ~list) (+sort %R~* ~list)', 'sort list by v* get #'), '');
  assert.match(
    checkPermission('+@all ~list', 'talus.range [list [list'),
    /^NOPERM No permissions to access a key/,
  );
  assert.match(
    checkPermission('+@all ~list', 'pkscanrange string_with_value a z'),
    /^NOPERM No permissions to access a key/,
  );
  assert.equal(checkPermission('+talus.range %R~*', 'talus.range - +'), '');
});

test('SORT is denied if any of its options, in any position, reads or writes a forbidden key', () => {
  const harmless = ['', 'get #', 'by nosort', 'by get', 'limit 0 1', 'alpha', 'store list', 'store get'];
  const rules = '+sort ~list ~get';
  for (const before of harmless) {
    const sort = (...options: string[]) =>
      checkPermission(rules, ['sort list', before, ...options].filter(Boolean).join(' '));
    assert.equal(sort('desc'), '', before);
    assert.match(sort('store secret'), /^NOPERM/, before);
    for (const after of harmless) {
      assert.match(sort('get secret:*', after), /^ERR GET option of SORT denied/, `${before}, ${after}`);
      assert.match(sort('by secret:*', after), /^ERR BY option of SORT denied/, `${before}, ${after}`);
    }
  }
});

test('rules are listed as given, without duplicates and with the newest last, and round-trip', () => {
  const steps: readonly (readonly [rule: string, expected: string])[] = [
    ['+@all -@hash -@slow +hget', '+@all -@hash -@slow +hget'],
    ['-@HASH', '+@all -@slow +hget -@hash'],
    ['+@hash', '+@all -@slow +hget +@hash'],
    ['-@all', '-@all'],
    ['+client|list +client|list +config|get +config +acl|list -acl', '-@all +client|list +config -acl'],
    ['nocommands +debug|segfault +debug +select|0 +SELECT|0', '-@all +debug +select|0'],
  ];
  let user = NEW_USER;
  for (const [rules, expected] of steps) {
    user = applyRules(user, rules);
    assert.equal(formatCommandRules(user.root), expected);
  }
  const allRules =
    'on >pw skip-sanitize-payload ~a* %R~b %W~b %W~c &ch +@all -get (~z +get) (allkeys &* +@all) db=0,orders';
  const info = serializeUser('al', userWith(allRules));
  assert.equal(
    info.rules.replace(/#[0-9a-f]{64}/, '#'),
    'on skip-sanitize-payload # ~a* ~b %W~c resetchannels &ch +@all -get (~z resetchannels -@all +get) (~* &* +@all)',
  );
  assert.deepEqual(parseUser(info), userWith(allRules));
  assert.deepEqual(info.tables, ['0', 'orders']);
  assert.equal(formatUserRules(applyRules(parseUser(info), 'reset')), formatUserRules(NEW_USER));
});

test('an invalid rule is rejected and named in the error, with passwords redacted', () => {
  const hash = tools.sha256(Buffer.from('pw'));
  const wrong: readonly (readonly [rules: string, message: RegExp])[] = [
    ['on foo', /modifier 'foo': Syntax error/],
    ['+nonsense', /Unknown command or category/],
    ['+@nonsense', /Unknown command or category/],
    ['+config|get|a', /first-arg of a subcommand is not supported/],
    ['-select|0', /Unknown command/],
    ['~* ~a', /Try 'resetkeys' to start with an empty list of patterns/],
    ['&* &a', /Try 'resetchannels' to start with an empty list of channels/],
    ['%X~a', /Syntax error/],
    ['(+get', /ERR Unmatched parenthesis in acl selector starting at '\(\+get'\.$/],
    ['(+get foo)', /modifier '\(\+get foo\)': Syntax error/],
    ['#abc', /modifier '#\(redacted\)': The password hash must be/],
    ['<secret', /modifier '<\(redacted\)': The password you are trying to remove/],
  ];
  for (const [rules, message] of wrong) assert.throws(() => userWith(rules), message, rules);
  assert.deepEqual(userWith(`>pw #${hash}`).passwords, [hash]);
  assert.deepEqual(userWith(`>pw >other !${hash}`).passwords.length, 1);
  assert.equal(userWith('>pw nopass').isNoPass, true);
});
