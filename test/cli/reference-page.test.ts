/**
 * Checks that docs/reference/settings.md matches the program's settings and metrics, and that the program
 * accepts the configuration files in docs/guides/deploy.md.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { pmConfigSchema } from '../../src/pm/config.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { loadConfig } from '../../src/runtime/config.js';
import { readPage, withReference } from './reference-page.js';

test('the tables of docs/reference/settings.md are up to date (node dist/test/cli/reference-page.js --write)', () => {
  const page = readPage();
  assert.equal(page, withReference(page));
});

const DEPLOY_GUIDE = join(packageRoot(), 'docs/guides/deploy.md');

test('the program accepts the YAML examples in docs/guides/deploy.md', () => {
  const files = [
    ...readFileSync(DEPLOY_GUIDE, 'utf8').matchAll(/^```yaml\n# (node|pm)\.yaml[^\n]*\n([\s\S]*?)^```/gm),
  ];
  assert.deepEqual(
    files.map(([, process]) => process),
    ['node', 'pm'],
  );
  // The secret files that the examples refer to do not exist here.
  const env = { TALUS_CLUSTER_TOKEN: 'a', TALUS_DEFAULT_TABLE_PASSWORD: 'b' };
  for (const [, process, text = ''] of files) {
    const schema = process === 'node' ? nodeConfigSchema : pmConfigSchema;
    assert.equal(loadConfig(schema, { file: `${process}.yaml`, text, env }).host, '10.0.0.1');
  }
});
