/** Contract tests that every `Files` implementation must pass. sim-files.test.ts covers crashes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Files } from '../../src/storage/files.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { withDirectory } from '../../testkit/directories.js';
import { SimFiles } from '../sim/sim-files.js';

type WithFiles = (run: (files: Files) => Promise<void>) => Promise<void>;

const onDisk = (createFiles: (root: string) => Files, run: (files: Files) => Promise<void>) =>
  withDirectory((root) => run(createFiles(root)));

const kinds: readonly (readonly [string, WithFiles])[] = [
  ['disk, durable writes', (run) => onDisk((root) => nodeFiles(root, { sync: 'onWrite' }), run)],
  ['disk, fdatasync', (run) => onDisk((root) => nodeFiles(root, { sync: 'onCall' }), run)],
  ['disk, small preallocation', (run) => onDisk((root) => nodeFiles(root, { zerosAheadBytes: 64 }), run)],
  ['simulated', (run) => run(new SimFiles())],
];

for (const [name, withFiles] of kinds) {
  test(`${name}: appended data can be read back, by range and as a whole file`, () =>
    withFiles(async (files) => {
      await files.createDirectory('log');
      const file = await files.create('log/a');
      assert.equal(file.lengthBytes, 0);
      await file.append([Buffer.from('hello '), Buffer.alloc(0), Buffer.from('wor')]);
      await file.append([Buffer.from('ld')]);
      await file.sync();
      assert.equal(file.lengthBytes, 11);
      assert.equal((await files.read('log/a', 4, 5)).toString(), 'o wor');
      await file.close();
      assert.equal(
        (await files.read('log/a', 6, 100)).toString(),
        'world',
        'a read is short only at the end of the file',
      );
      assert.equal((await files.readFile('log/a'))?.toString(), 'hello world');
    }));

  test(`${name}: appends with a deferred sync are readable before and after the sync`, () =>
    withFiles(async (files) => {
      const file = await files.create('a');
      await file.append([Buffer.from('one ')]);
      await file.sync();
      await file.append([Buffer.from('two ')], { syncLater: true });
      await file.append([Buffer.from('three ')]);
      assert.equal((await files.read('a', 0, file.lengthBytes)).toString(), 'one two three ');
      await file.sync();
      await file.append([Buffer.from('four')], { syncLater: true });
      await file.close();
      assert.equal((await files.readFile('a'))?.toString(), 'one two three four');
    }));

  test(`${name}: many small appends into preallocated space lose no data`, () =>
    withFiles(async (files) => {
      const file = await files.create('a');
      const expected: Buffer[] = [];
      for (let i = 0; i < 200; i++) {
        const chunk = Buffer.alloc(1 + ((i * 37) % 150), i + 1);
        expected.push(chunk);
        await file.append([chunk]);
        if (i % 3 === 0) await file.sync();
      }
      assert.deepEqual(await files.read('a', 0, file.lengthBytes), Buffer.concat(expected));
      await file.close();
      assert.deepEqual(
        await files.readFile('a'),
        Buffer.concat(expected),
        'closing removes the preallocated zeros',
      );
    }));

  test(`${name}: an existing file opens at its end and can be truncated`, () =>
    withFiles(async (files) => {
      const first = await files.create('a');
      await first.append([Buffer.from('0123456789')]);
      await first.close();
      const second = await files.open('a');
      assert.equal(second.lengthBytes, 10);
      await second.truncate(4);
      await second.sync();
      await second.append([Buffer.from('x')]);
      assert.equal(second.lengthBytes, 5);
      await second.close();
      assert.equal((await files.readFile('a'))?.toString(), '0123x');
    }));

  test(`${name}: files are listed in order, cannot be created twice, and can be removed`, () =>
    withFiles(async (files) => {
      await files.createDirectory('log');
      await files.createDirectory('log');
      for (const path of ['log/b', 'log/a']) await (await files.create(path)).close();
      await files.syncDirectory('log');
      await files.syncDirectory('.');
      assert.deepEqual(await files.list('log'), ['a', 'b']);
      await assert.rejects(files.create('log/a'), { code: 'EEXIST' });
      await files.remove('log/a');
      assert.deepEqual(await files.list('log'), ['b']);
      assert.deepEqual(await files.list('nowhere'), []);
      await assert.rejects(files.read('log/a', 0, 1), { code: 'ENOENT' });
      await assert.rejects(files.open('log/a'), { code: 'ENOENT' });
      await assert.rejects(files.remove('log/a'), { code: 'ENOENT' });
    }));

  test(`${name}: writeFileAtomic replaces a file, and readFile returns undefined for a missing one`, () =>
    withFiles(async (files) => {
      assert.equal(await files.readFile('topology'), undefined);
      await files.writeFileAtomic('topology', Buffer.from('one'));
      await files.writeFileAtomic('topology', Buffer.from('2'));
      assert.equal((await files.readFile('topology'))?.toString(), '2');
      assert.deepEqual(await files.list('.'), ['topology'], 'no temporary file is left');
    }));

  test(`${name}: a file that is open for reading serves concurrent reads, and sees later appends`, () =>
    withFiles(async (files) => {
      await assert.rejects(files.openForReading('a'), { code: 'ENOENT' });
      const file = await files.create('a');
      await file.append([Buffer.from('0123456789')]);
      const reader = await files.openForReading('a');
      const read = async (offset: number, length: number): Promise<string> =>
        (await reader.read(offset, length)).toString();
      const appending = file.append([Buffer.from('abc')], { syncLater: true });
      assert.deepEqual(await Promise.all([read(6, 4), read(0, 3), read(5, 0)]), ['6789', '012', '']);
      await appending;
      assert.equal(await read(9, 4), '9abc');
      await file.close();
      assert.deepEqual(await Promise.all([read(11, 100), read(13, 1), read(50, 1)]), ['bc', '', '']);
      await files.remove('a');
      assert.equal(await read(0, 2), '01', 'an open file outlives its name');
      await reader.close();
    }));

  test(`${name}: freeBytes returns a positive number`, () =>
    withFiles(async (files) => assert.ok((await files.freeBytes()) > 0)));
}
