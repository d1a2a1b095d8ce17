/** Tests access to tables in a real cluster whose clients use TLS, from Redis clients and from the dashboard. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { listKeys } from '../../src/pm/dashboard/key-browser.js';
import { runSync } from '../../testkit/child.js';
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { listen } from '../../testkit/ports.js';
import { retry } from '../../testkit/wait.js';

const KEYS_REQUEST = { table: 'open', user: '', password: 'sesame', pattern: '', type: '', cursor: '0' };

test('a cluster with a default password and client TLS', {
  skip: reasonMissing('openssl'),
}, async (context) => {
  const directory = temporaryDirectory(context);
  const [keyFile, certFile, passwordFile] = [
    join(directory, 'key'),
    join(directory, 'cert'),
    join(directory, 'password'),
  ];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=talus';
  runSync('openssl', [
    ...request.split(' '),
    '-addext',
    'subjectAltName=IP:127.0.0.1',
    '-keyout',
    keyFile,
    '-out',
    certFile,
  ]);
  const environment = {
    TALUS_RESP_TLS_CERT_FILE: certFile,
    TALUS_RESP_TLS_KEY_FILE: keyFile,
    TALUS_DEFAULT_TABLE_PASSWORD: 'sesame',
  };
  const cluster = await clusterForTest(context, { nodes: 1, environment });
  writeFileSync(passwordFile, 'secret');
  await cluster.talusOutput('table', 'create', 'open');
  await cluster.talusOutput('table', 'create', 'orders', '--password-file', passwordFile);
  const callAs = (username: string, password: string, name: string, ...args: string[]): Promise<unknown> => {
    const tls = { ca: readFileSync(certFile) };
    const client = new Redis({ host: '127.0.0.1', port: cluster.port, tls, username, password });
    // A failed login also fails the command.
    client.on('error', () => {});
    return client.call(name, ...args).finally(() => client.disconnect());
  };
  await retry(() => callAs('orders', 'secret', 'SET', 'a', '1'));
  for (const name of ['default', 'open']) await retry(() => callAs(name, 'sesame', 'SET', 'a', '1'));

  await context.test('CONFIG GET shows no secret to the user of a table', async () => {
    const settings = String(await callAs('orders', 'secret', 'CONFIG', 'GET', '*'));
    assert.match(settings, /data-dir/);
    for (const secret of ['sesame', readFileSync(join(cluster.dataDir, 'cluster-token'), 'utf8').trim()])
      assert.ok(!settings.includes(secret));
  });

  await context.test('INFO keyspace lists the tables that the connection may select', async () => {
    const listed = async (name: string, password: string) =>
      String(await callAs(name, password, 'INFO', 'keyspace')).match(/^db\d+/gm);
    assert.deepEqual(await listed('default', 'sesame'), ['db0', 'db16']);
    assert.deepEqual(await listed('orders', 'secret'), ['db17']);
  });

  await context.test('the Data page uses TLS, and accepts only the certificate of the node', async () => {
    const origin = `http://127.0.0.1:${cluster.pmPort + 1}`;
    const { token } = (await (await fetch(`${origin}/board/api/session`)).json()) as { token: string };
    const headers = { origin, 'x-talus-board': token, 'content-type': 'application/json' };
    const response = await fetch(`${origin}/board/api/keys`, {
      method: 'POST',
      headers,
      body: JSON.stringify(KEYS_REQUEST),
    });
    assert.deepEqual(await response.json(), { keys: [{ key: 'a', type: 'string', ttlMs: -1 }], cursor: '0' });
    const node = { host: '127.0.0.1', respPort: cluster.port, respTlsFingerprint: '00:11' };
    await assert.rejects(listKeys(node, KEYS_REQUEST), /not the one that it reported/);
  });

  await context.test('a table without a password is protected, and is reported while it is not', async () => {
    const guess = () => callAs('open', 'guess', 'GET', 'a');
    await assert.rejects(guess, /WRONGPASS/);
    assert.match(await cluster.talusOutput('table', 'list'), / open .* default /);
    await cluster.talusOutput('table', 'share-password', 'off');
    assert.equal(await retry(guess), '1');
    assert.match((await cluster.talus('status')).stdout, /table open has no password, so any client/);
    await cluster.talusOutput('table', 'share-password', 'on');
    await retry(() => assert.rejects(guess, /WRONGPASS/));
    assert.doesNotMatch((await cluster.talus('status')).stdout, /has no password/);
    assert.match((await cluster.talus('table', 'share-password', 'yes')).stderr, /expected on or off/);
  });
});

test('the Data page sends no password to a port that does not answer in plain text', async (context) => {
  let received = '';
  const server = createServer((socket) =>
    socket.once('data', (chunk) => {
      received += chunk;
      socket.end();
    }),
  );
  context.after(() => server.close());
  await assert.rejects(
    listKeys({ host: '127.0.0.1', respPort: await listen(server) }, KEYS_REQUEST),
    /closed the connection/,
  );
  assert.doesNotMatch(received, /sesame/);
});
