/**
 * Runs the same tests against every kind of backup store. The S3 tests use an S3-compatible server that
 * verifies signatures.
 */
import assert from 'node:assert/strict';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { openBackupStore } from '../../src/backup/open-store.js';
import { signRequest } from '../../src/backup/s3-signature.js';
import type { BackupStore } from '../../src/backup/store.js';
import { syncDirectory } from '../../src/util/sync-directory.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { setAwsVariables } from './aws-mock.js';
import { startS3 } from './s3-server.js';

/** More objects than one page of a listing. */
const MANY = 1050;

async function s3(
  context: TestContext,
  extraVariables: Readonly<Record<string, string>> = {},
): Promise<BackupStore> {
  setAwsVariables({ ...(await startS3(context)), ...extraVariables });
  return openBackupStore('s3://kept/some/where', realEnv);
}

const STORES: Readonly<Record<string, (context: TestContext) => Promise<BackupStore>>> = {
  'a directory': async (context) =>
    openBackupStore(join(temporaryDirectory(context), 'some', 'where'), realEnv),
  S3: (context) => s3(context),
};

for (const [storeName, open] of Object.entries(STORES)) {
  test(`${storeName} stores, lists and removes objects by name`, async (context) => {
    const store = await open(context);
    assert.equal(await store.get('runs/none'), undefined);
    assert.deepEqual(await store.list('runs/'), []);
    const bytes = Buffer.from([0, 255, 10, 13]);
    await store.put("runs/2026-12-21T10-00-00.000Z (a)'&<é>.json", bytes);
    assert.deepEqual(await store.get("runs/2026-12-21T10-00-00.000Z (a)'&<é>.json"), bytes);
    await store.put('runs/empty', Buffer.alloc(0));
    await store.put('packs/other', bytes);
    assert.deepEqual(await store.list('runs/'), [
      "runs/2026-12-21T10-00-00.000Z (a)'&<é>.json",
      'runs/empty',
    ]);
    await store.remove('runs/empty');
    await store.remove('runs/empty');
    assert.equal(await store.get('runs/empty'), undefined);
    const names = Array.from({ length: MANY }, (_, at) => `packs/${String(at).padStart(5, '0')}`);
    for (let at = 0; at < MANY; at += 50)
      await Promise.all(names.slice(at, at + 50).map((name) => store.put(name, bytes)));
    assert.deepEqual(await store.list('packs/'), [...names, 'packs/other']);
    assert.deepEqual(await store.list('packs/', names[9]), [...names.slice(10), 'packs/other']);
    await store.put('packs/other', Buffer.from('replaced'));
    for (const [at, expected] of [
      [1, 'epl'],
      [6, 'ed'],
      [20, ''],
    ] as const)
      assert.equal(String(await store.get('packs/other', { at, bytes: 3 })), expected);
    assert.equal(await store.get('packs/none', { at: 1, bytes: 3 }), undefined);
  });
}

test("an unknown access key fails immediately with the server's error code", async (context) => {
  const store = await s3(context, { AWS_ACCESS_KEY_ID: 'GUESSED' });
  await assert.rejects(store.put('runs/x', Buffer.from('x')), /403 InvalidAccessKeyId/);
});

test('request signatures match the examples in the AWS documentation', () => {
  const credentials = {
    region: 'us-east-1',
    accessKeyId: 'AKIAIOSFODNN7EXAMPLE',
    secretAccessKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
    sessionToken: undefined,
  };
  const base = new URL('https://examplebucket.s3.amazonaws.com/');
  const atMs = Date.parse('2013-05-24T00:00:00Z');
  const signature = (query: Readonly<Record<string, string>>): string | undefined =>
    signRequest({ method: 'GET', key: '', query }, base, credentials, atMs).headers.authorization?.slice(-64);
  assert.equal(
    signature({ prefix: 'J', 'max-keys': '2' }),
    '34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7',
  );
  assert.equal(
    signature({ lifecycle: '' }),
    'fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543',
  );
});

test('an unsupported location is rejected immediately', () => {
  assert.throws(() => openBackupStore('gs://bucket/x', realEnv), /expected a directory or s3:/);
});

test('a directory that does not support sync, as on network shares, is accepted', async () => {
  // Linux returns EINVAL for /proc, as it does for many network shares.
  await syncDirectory('/proc');
  await assert.rejects(syncDirectory('/proc/nothing'), /ENOENT/);
});

test('a file that cannot be written leaves nothing behind, and the error names it', async (context) => {
  const directory = temporaryDirectory(context);
  const store = openBackupStore(directory, realEnv);
  // A directory occupies the file's path.
  await mkdir(join(directory, 'packs', 'a', 'b'), { recursive: true });
  await assert.rejects(store.put('packs/a', Buffer.from('x')), /failed to write .*packs\/a: E/);
  assert.deepEqual(await readdir(join(directory, 'packs')), ['a']);
});

test('the temporary file of a killed process can be listed and removed', async (context) => {
  const directory = temporaryDirectory(context);
  const store = openBackupStore(directory, realEnv);
  await mkdir(join(directory, 'packs'));
  await writeFile(join(directory, 'packs', 'a.123.tmp'), 'half');
  for (const name of await store.list('packs/')) await store.remove(name);
  assert.deepEqual(await readdir(join(directory, 'packs')), []);
});
