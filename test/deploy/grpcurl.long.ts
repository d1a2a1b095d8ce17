/**
 * Runs the `grpcurl` commands of docs/guides/admin-api.md exactly as they are written, in a private network
 * (`grpcurl-main.ts`). Requires root and grpcurl.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import { addToPath } from '../../testkit/conda.js';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';

const skip = addToPath('grpcurl', 'grpcurl') ?? reasonNoNamespaces(false);

test('the documented grpcurl commands work against `npm start`', { skip }, () => {
  assert.match(runIsolated('grpcurl-main.js', 'local'), /^local: passed$/m);
});

test('the documented grpcurl commands work against a cluster on other machines', { skip }, () => {
  assert.match(runIsolated('grpcurl-main.js', 'remote'), /^remote: passed$/m);
});
