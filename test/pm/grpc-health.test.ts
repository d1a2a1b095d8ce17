/** Tests that the placement manager's gRPC health service follows its readiness. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { status } from '@grpc/grpc-js';
import { service } from 'grpc-health-check';
import { GrpcClient } from '../../src/rpc/grpc/grpc-client.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { eventually } from '../../testkit/wait.js';
import { startTestPm } from './grpc-harness.js';

test('Check and Watch report NOT_SERVING while /readyz fails', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  const client = new GrpcClient(service, pm.address, loadSecurity({}));
  context.after(() => client.close());
  const check = (name: string) => client.unary('Check', { service: name }, Date.now() + 20_000);
  assert.deepEqual(await check(''), { status: 'SERVING' });
  await assert.rejects(check('unknown'), { code: status.NOT_FOUND });
  const watched: string[] = [];
  for await (const update of client.stream<{ status: string }>('Watch', { service: '' })) {
    if (watched.push(update.status) === 2) break;
    Object.defineProperty(pm.manager.foreignClusterGuard, 'notice', {
      value: 'the nodes belong to another cluster',
    });
  }
  assert.deepEqual(watched, ['SERVING', 'NOT_SERVING']);
  assert.equal((await fetch(`http://127.0.0.1:${pm.httpPort}/readyz`)).status, 503);
  assert.deepEqual(await check('talus.admin.v1.AdminService'), { status: 'NOT_SERVING' });
});
