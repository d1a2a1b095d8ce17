/** Keeps a new data type within three edited source files (see "Add a data type" in CONTRIBUTING.md). */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { moduleTypes } from '../src/commands/core/module-types.js';
import { findReader } from '../src/import-export/scan/value-reader.js';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { DATA_TYPES, KINDS_BY_CODE, MODULE_KINDS, MODULE_TYPES } from '../src/util/data-types.js';

test('only three files name an ordinary type outside its own directory', () => {
  const naming = ['src', 'board']
    .flatMap((top) =>
      readdirSync(join(packageRoot(), top), { recursive: true }).map((path) => `${top}/${path}`),
    )
    .filter((path) => /\.tsx?$/.test(path) && !path.startsWith('src/commands/probabilistic/'))
    .filter((path) =>
      /\b(topk|TDIS-|tdigest|CMSk-|cms\b|countMin)/i.test(readFileSync(join(packageRoot(), path), 'utf8')),
    );
  assert.deepEqual(naming.sort(), [
    'src/commands/core/module-types.ts',
    'src/commands/syntax/descriptions.ts',
    'src/util/data-types.ts',
  ]);
});

test('type codes are unique, and released codes do not change', () => {
  assert.equal(KINDS_BY_CODE.filter(Boolean).length, DATA_TYPES.size);
  assert.equal(
    KINDS_BY_CODE.slice(0, 14).join(),
    ',string,hash,set,zset,list,,stream,CMSk-TYPE,MBbloom--,MBbloomCF,TopK-TYPE,TDIS-TYPE,ReJSON-RL',
  );
});

test('each descriptor agrees with its commands, and its type can be imported', () => {
  for (const kind of MODULE_KINDS) {
    const { commands } = moduleTypes[kind];
    const info = DATA_TYPES.get(kind)!.infoCommand?.toLowerCase();
    assert.match(kind, /^[\w-]{9}$/);
    assert.ok(info === undefined || commands.some(({ name }) => name === info), kind);
    for (const spec of commands) {
      assert.equal(spec.group, MODULE_TYPES[kind].group);
      if ('write' in spec) assert.ok(spec.level! >= MODULE_TYPES[kind].level, spec.name);
    }
  }
  for (const kind of DATA_TYPES.keys()) assert.ok(findReader(kind), kind);
});
