/** Tests that LevelDB can read a database that was encoded without LevelDB. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { ClassicLevel } from 'classic-level';
import { checkLevelDirectory } from '../../src/storage/engine/level-check.js';
import { encodeLevelDatabase } from '../../src/storage/engine/level-encoder.js';
import { temporaryDirectory } from '../../testkit/directories.js';

test('an encoded database has one table per key and valid checksums', async (t) => {
  const directory = temporaryDirectory(t);
  const keys = ['a', 'bc', 'd'.repeat(200), 'e'].map((key) => Buffer.from(key));
  for (const [name, content] of encodeLevelDatabase(keys)) await writeFile(join(directory, name), content);
  assert.equal((await checkLevelDirectory(directory, { tables: true })).length, keys.length);
  const database: ClassicLevel<Buffer, Buffer> = new ClassicLevel(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  });
  assert.deepEqual(await database.keys().all(), keys);
  assert.deepEqual(await database.get(keys[2]!), Buffer.alloc(0));
  await database.close();
});
