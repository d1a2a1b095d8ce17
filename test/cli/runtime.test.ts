/**
 * Checks that depend on the version of Node.js and on the operating system. cluster/node-versions.long.ts
 * runs real versions.
 */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

const { unsupportedRuntime } = createRequire(import.meta.url)(join(packageRoot(), 'bin', 'check-runtime.js'));

test('versions of Node.js below the one in `engines` are rejected', () => {
  // In 26.0.0, `statfs` does not report the fragment size, from which the free disk space is computed.
  for (const version of ['8.17.0', '18.20.5', '20.20.2', '24.11.1', '25.9.0', '26.0.0'])
    assert.match(unsupportedRuntime(version, 'linux', ['status']), /^Node.js 26.1.0 or later is required/);
  for (const version of ['26.1.0', '26.15.1', '27.3.0', '100.0.0'])
    assert.equal(unsupportedRuntime(version, 'linux', ['init']), undefined);
});

test('on Windows, servers are rejected and admin commands are not', () => {
  for (const args of [['start'], ['init'], ['join', 'a:1', 't'], ['node', '--port', '1'], ['pm']])
    assert.match(unsupportedRuntime('26.1.0', 'win32', args), /use WSL 2/);
  for (const args of [['status'], ['node', 'list'], ['start', '--help']])
    assert.equal(unsupportedRuntime('26.1.0', 'win32', args), undefined);
});
