/** Tests password verification, its cache and its concurrency limit. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { PasswordVerifier } from '../../src/node/clients/auth/password-verifier.js';
import { hashPassword } from '../../src/util/password.js';

async function table(password: string | undefined): Promise<TableInfo> {
  const hash = password === undefined ? {} : { passwordHash: await hashPassword(password) };
  return { tableId: 1, name: 't', slots: 1, replicas: 1, mode: 'quorum', groups: [], ...hash };
}

test('accepts only the correct password, and none for a table without a password', async () => {
  const verifier = new PasswordVerifier();
  const protectedTable = await table('secret');
  assert.equal(await verifier.verify(protectedTable, Buffer.from('secret')), true);
  assert.equal(await verifier.verify(protectedTable, Buffer.from('Secret')), false);
  assert.equal(await verifier.verify(protectedTable, Buffer.alloc(0)), false);
  assert.equal(await verifier.verify(await table(undefined), Buffer.from('secret')), false);
});

test('accepts the previous password until it is dropped', async () => {
  const verifier = new PasswordVerifier();
  const [before, after] = [await table('old'), await table('new')];
  const both = { ...after, olderPasswordHash: before.passwordHash! };
  for (const password of ['new', 'old']) assert.ok(await verifier.verify(both, Buffer.from(password)));
  assert.equal(await verifier.verify(both, Buffer.from('other')), false);
  assert.equal(await verifier.verify(after, Buffer.from('old')), false);
});

test('a cached password is rejected after the password changes', async () => {
  const verifier = new PasswordVerifier();
  const before = await table('old');
  assert.equal(await verifier.verify(before, Buffer.from('old')), true);
  const after = { ...before, passwordHash: (await table('new')).passwordHash! };
  assert.equal(await verifier.verify(after, Buffer.from('old')), false);
  assert.equal(await verifier.verify(after, Buffer.from('new')), true);
});

test('many concurrent checks of the correct password all succeed', async () => {
  const verifier = new PasswordVerifier();
  const protectedTable = await table('secret');
  const checks = Array.from({ length: 500 }, () => verifier.verify(protectedTable, Buffer.from('secret')));
  assert.ok((await Promise.all(checks)).every((ok) => ok === true));
});

test('limits running and queued checks, and tells further callers to retry', async () => {
  const verifier = new PasswordVerifier();
  // An invalid hash makes each check instant, so that the test only exercises the queue.
  const protectedTable = { ...(await table(undefined)), passwordHash: 'not a hash' };
  const checks = Array.from({ length: 1500 }, (_, i) => verifier.verify(protectedTable, Buffer.from(`${i}`)));
  const results = await Promise.all(checks);
  assert.equal(results.filter((ok) => ok === false).length, 102);
  assert.equal(results.filter((ok) => ok === undefined).length, 1398);
  assert.equal(await verifier.verify(protectedTable, Buffer.from('again')), false);
});
