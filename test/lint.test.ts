/** A property that is not awaited checks nothing, so the linter must reject it. */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { run } from '../testkit/child.js';
import { temporaryDirectory } from '../testkit/directories.js';

const falseProperty = (keyword: string) => `import { test } from 'node:test';
import * as fc from 'fast-check';

test('all numbers are small', async () => {
  ${keyword}fc.assert(fc.property(fc.nat(), (number) => number < 10));
});
`;

test('a false property fails its test, or the linter if it is not awaited', async (context) => {
  const cwd = temporaryDirectory(context);
  // The linter infers types only from packages inside the project.
  for (const name of ['biome.json', 'package.json', 'node_modules/fast-check', 'node_modules/pure-rand'])
    cpSync(join(packageRoot(), name), join(cwd, name), { recursive: true });
  mkdirSync(join(cwd, 'test'));
  const file = join(cwd, 'test', 'property.test.ts');
  const lint = () => run(join(packageRoot(), 'node_modules', '.bin', 'biome'), ['lint', file], { cwd });

  writeFileSync(file, falseProperty(''));
  const { code, stderr } = await lint();
  assert.equal(code, 1);
  assert.match(stderr, /noFloatingPromises/);

  writeFileSync(file, falseProperty('await '));
  assert.equal((await lint()).code, 0);
  const outcome = await run(process.execPath, [file], { cwd, env: {} });
  assert.equal(outcome.code, 1);
  assert.match(outcome.stdout, /Counterexample: \[10\]/);
});
