/** Tests password hashes: verification, salting, and the handling of malformed hashes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashPassword, verifyPassword } from '../../src/util/password.js';

test('only the correct password matches a hash', async () => {
  const stored = await hashPassword('sésame');
  assert.match(stored, /^scrypt\$16384\$8\$5\$[\w-]{22}\$[\w-]{43}$/);
  assert.equal(await verifyPassword('sésame', stored), true);
  assert.equal(await verifyPassword('sesame', stored), false);
  assert.equal(await verifyPassword('', stored), false);
});

test('a stored hash with earlier cost parameters is still verified', async () => {
  const stored = 'scrypt$16384$8$1$MDEyMzQ1Njc4OWFiY2RlZg$Qnoqx0b3tH2w14WMUZPYs9OHLt6oL54luRWaNhh77iw';
  assert.equal(await verifyPassword('sésame', stored), true);
  assert.equal(await verifyPassword('sesame', stored), false);
});

test('the same password gets a different hash each time', async () => {
  assert.notEqual(await hashPassword('x'), await hashPassword('x'));
});

test('a malformed, too expensive or truncated hash matches no password and does not throw', async () => {
  const good = await hashPassword('x');
  const malformed = [
    '',
    'plain',
    good.replace('scrypt', 'md5'),
    good.replace('16384', '16385'),
    good.replace('$16384$8', '$1073741824$8'),
    good.slice(0, -30),
    good.replace('$8$5$', '$8$0$'),
  ];
  for (const stored of malformed) assert.equal(await verifyPassword('x', stored), false, stored);
});
