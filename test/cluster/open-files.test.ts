/** The limits on a node's connections: `max-clients`, and a lower limit on open files. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { findProgram } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';

const LIMIT = 1024;
const skip = findProgram('prlimit') === undefined && 'prlimit is not installed';

test('clients cannot take the file descriptors that a node needs for its storage', { skip }, async (t) => {
  const preload = join(temporaryDirectory(t), 'limit.cjs');
  writeFileSync(
    preload,
    `require('child_process').execSync('prlimit --nofile=${LIMIT} --pid ' + process.pid);`,
  );
  const environment = { NODE_OPTIONS: `--require=${preload}` };
  const cluster = await clusterForTest(t, { nodes: 1, args: ['--manager'], environment });
  const client = await cluster.connect();
  const sockets = Array.from({ length: LIMIT }, () =>
    connect(cluster.port, '127.0.0.1').on('error', () => {}),
  );
  try {
    assert.match(
      String(await Promise.any(sockets.map((socket) => once(socket, 'data')))),
      /max number of clients reached/,
    );
    await client.query('SET', 'key', 'v'.repeat(5000));
    assert.equal(await client.query('SAVE'), 'OK');
    assert.match(String(await client.query('INFO', 'memory')), /used_memory_rss:[1-9]/);
  } finally {
    for (const socket of sockets) socket.destroy();
    client.close();
  }
});

test('all client ports count toward max-clients together', async (t) => {
  const cluster = await clusterForTest(t, { nodes: 1 });
  const client = await cluster.connect();
  await client.query('CONFIG', 'SET', 'maxclients', '1');
  const socket = connect(Number(cluster.clusterAddresses[0]!.split(':')[1]), '127.0.0.1');
  socket.write('PING\r\n');
  const reply = String(await once(socket, 'data'));
  socket.destroy();
  client.close();
  assert.match(reply, /max number of clients reached/);
});
