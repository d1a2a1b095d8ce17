/** The simulator recognizes some failures by their log message, so rewording one must not disable the check. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { SIGNIFICANT_LOG_MESSAGES } from './sim-cluster.js';

test('every log message that the simulator watches for exists in the source', () => {
  const root = join(packageRoot(), 'src');
  const source = (readdirSync(root, { recursive: true }) as string[])
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(join(root, name), 'utf8'))
    .join('');
  const missing = Object.keys(SIGNIFICANT_LOG_MESSAGES).filter((message) => !source.includes(`'${message}'`));
  assert.deepEqual(missing, []);
});
