/** Commands that change the cluster's metadata must tell a rejection from an unknown outcome. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { clusterForTest } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import { eventually } from '../../testkit/wait.js';

const CHANGES = ['ACL SETUSER al on nopass', 'ACL DELUSER bo', 'CONFIG SET maxmemory 100mb'];

test('a change returns ERR if PM rejected it or never received it, and UNCERTAIN if PM is silent', async (context) => {
  const cluster = await clusterForTest(context, { nodes: 1 });
  const send = async (line: string): Promise<string> => {
    const client = new Redis({ port: cluster.port });
    const [name, ...args] = line.split(' ');
    const reply = await client.call(name!, args).then(String, (error: Error) => error.message);
    client.disconnect();
    return reply;
  };
  await cluster.talusOutput('table', 'create', 'orders', '--slots', '1');
  assert.match(await send('ACL SETUSER orders on'), /^ERR .* is reserved for the owner of table orders/);
  assert.equal(await send('ACL SETUSER bo on nopass'), 'OK');

  const pid = cluster.pidOf('pm-1');
  signal(pid, 'SIGSTOP');
  const replies = await Promise.all(CHANGES.map(send)).finally(() => signal(pid, 'SIGKILL'));
  for (const reply of replies) assert.match(reply, /^UNCERTAIN the placement manager may or may not/);

  await eventually('the node to lose its session', async () => (await send(CHANGES[0]!)).startsWith('ERR'));
  for (const change of CHANGES) assert.match(await send(change), /^ERR .* no placement manager is reachable/);
});
