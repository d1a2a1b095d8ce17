/** Checks that a node that is shutting down finishes a slow command, with the help of its peers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForTest } from '../../testkit/fixtures.js';
import { RawSocket } from '../../testkit/raw-socket.js';

test('a write in flight is replicated and acknowledged before the connection closes, and later ones never run', async (t) => {
  const environment = { TALUS_DRAIN_TIMEOUT_MS: '0', TALUS_REQUEST_TIMEOUT_MS: '60000' };
  const cluster = await clusterForTest(t, { environment });
  const [writer, idle] = [
    await RawSocket.connect(cluster.port, false),
    await RawSocket.connect(cluster.port, false),
  ];
  // The pause keeps the first INCR in flight until well after the node has stopped starting commands.
  writer.write('CLIENT PAUSE 8000 WRITE\r\nINCR counter\r\nINCR counter\r\n');
  await writer.untilText(/^\+OK\r\n/);
  const exited = cluster.kill('node-1', 'SIGTERM');
  assert.equal(await idle.untilOver(), '');
  assert.equal(await writer.untilOver(), '+OK\r\n:1\r\n');
  await exited;
  const client = await cluster.connect(2);
  assert.equal(await client.query('GET', 'counter'), '1');
  client.close();
});
