/** Tests how long the S3 store keeps trying. Its clock skips the pauses between attempts. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { openBackupStore } from '../../src/backup/open-store.js';
import type { Env } from '../../src/runtime/env.js';
import { listen } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { AwsMock, s3Error, setAwsVariables } from './aws-mock.js';

const BYTES = Buffer.from('kept');

function open(endpoint: string, onPause = (): void => {}) {
  setAwsVariables({ AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: 'KEY1', AWS_SECRET_ACCESS_KEY: 'secret' });
  const clock = { nowMs: 0 };
  const notes: string[] = [];
  const env: Env = {
    ...realEnv,
    wallMs: () => clock.nowMs,
    after: (delayMs, run) => {
      clock.nowMs += delayMs;
      onPause();
      return realEnv.after(0, run);
    },
  };
  return { clock, notes, store: openBackupStore('s3://kept', env, (text) => notes.push(text)) };
}

test('requests outlast minutes of server errors or broken responses, with one note for each outage', async (context) => {
  const aws = await AwsMock.start(context);
  const { store, notes } = open(aws.url);
  assert.equal(await store.get('a'), undefined);
  for (let count = 0; count < 60; count++) aws.bucketErrors.push([503, s3Error('ServiceUnavailable', '')]);
  await store.put('a', BYTES);
  aws.resets = 60;
  assert.deepEqual(await store.get('a'), BYTES);
  assert.match(notes.join('\n'), /^PUT .*503.*retrying.*\nGET .*retrying.*$/);
  aws.resets = 1000;
  await assert.rejects(store.get('a'), /aborted/);
});

test('a server that has been restarted is found again', async (context) => {
  const server = createServer((_, response) => response.setHeader('connection', 'close').end(BYTES));
  context.after(() => server.close());
  const port = await listen(server);
  let pauses = 0;
  const { store, notes } = open(`http://127.0.0.1:${port}`, () => {
    if (++pauses === 40) void listen(server, port);
  });
  await store.get('a');
  server.close();
  assert.deepEqual(await store.get('a'), BYTES);
  assert.match(notes.join(), /ECONNREFUSED/);
});

test('an endpoint that has never worked gets a few attempts, or one if it hangs', async (context) => {
  let requests = 0;
  let hangMs = 0;
  const server = createServer((request) => {
    requests++;
    clock.nowMs += hangMs;
    request.destroy();
  });
  context.after(() => server.close());
  const { store, clock } = open(`http://127.0.0.1:${await listen(server)}`);
  await assert.rejects(store.get('a'), /socket hang up/);
  assert.equal(requests, 5);
  hangMs = 20_000;
  await assert.rejects(store.get('a'), /socket hang up/);
  assert.equal(requests, 6);
});
