/** Tests the helpers of the rolling upgrade tests. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { run } from '../../testkit/child.js';

const FAILING_TEST = `
  import { test } from 'node:test';
  import { startUnderLoad } from '${new URL('./rolling-upgrade.js', import.meta.url)}';
  test('an upgrade', async (context) => {
    const { cluster } = await startUnderLoad(context, { nodes: 1 });
    await cluster.connect(1);
    throw new Error('the upgrade has failed');
  });`;

test('the process of an upgrade test ends after a failure', async () => {
  const { code, stdout } = await run(process.execPath, ['--input-type=module', '--eval', FAILING_TEST]);
  assert.match(stdout, /the upgrade has failed/);
  assert.equal(code, 1);
});
