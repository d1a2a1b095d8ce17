/** Flips bits in the stored form of known values. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns text that does not compress, so that it can be found in a file. */
export function textOf(name: string, length: number): string {
  return createHash('shake256', { outputLength: length }).update(name).digest('base64url').slice(0, length);
}

/** Returns the paths of a node's files whose names match, in sorted order. */
export function filesIn(directory: string, pattern: RegExp): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return names
    .filter((name) => pattern.test(name))
    .sort()
    .map((name) => join(directory, name));
}

/** Flips a bit in every copy of `textOf(name)`. Any of them may be the live one, since garbage collection moves values. */
export function flipValue(directory: string, pattern: RegExp, name: string): void {
  const needle = textOf(name, 40).slice(20);
  let flips = 0;
  for (const path of filesIn(directory, pattern)) {
    const bytes = readFileSync(path);
    for (let at = bytes.indexOf(needle); at >= 0; at = bytes.indexOf(needle, at + 1), flips++)
      flipByte(path, at);
  }
  assert.ok(flips > 0, `no file has the value of ${name}`);
}

export function flipByte(path: string, offset: number): void {
  const bytes = readFileSync(path).subarray(0, offset + 1);
  bytes[offset]! ^= 1;
  writeFileSync(path, bytes, { flag: 'r+' });
}
