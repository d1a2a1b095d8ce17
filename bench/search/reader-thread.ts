/**
 * Reads a key until it gets a message, and replies with the longest wait in milliseconds. It has its own thread, because the
 * garbage collections of the one that holds the corpus take longer than that.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { RespClient } from '../../testkit/resp-client.js';

const port = parentPort!;
const client = await RespClient.connect(workerData, 60_000);
await client.query('PING');
port.postMessage('ready');
let longestMs = 0;
for (; receiveMessageOnPort(port) === undefined; await sleep(2)) {
  const startMs = performance.now();
  await client.query('GET', 'other');
  longestMs = Math.max(longestMs, performance.now() - startMs);
}
client.close();
port.postMessage(longestMs);
