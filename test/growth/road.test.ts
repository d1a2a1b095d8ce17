/** A plain command crosses no more files than it did: what it doesn't use has to stay off its road (`npm run bench -- road` lists them). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { filesCrossed } from './road.js';

/** These bounds only ever shrink. */
const FILES_MAX = [
  ['GET key', 53],
  ['SET key value', 97],
] as const;

for (const [command, most] of FILES_MAX) {
  test(`${command} crosses at most ${most} files`, async () => {
    const files = [...(await filesCrossed(command.split(' '))).keys()];
    assert.ok(files.length <= most, `${files.length}: ${files.sort().join(' ')}`);
  });
}
