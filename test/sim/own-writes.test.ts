/** Tests client-side caching with NOLOOP, which hides a client's own writes from it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withScriptedFailover } from './scripted-failover.js';

const PIPELINES = [
  ['SET k 1', 'GET k'],
  ['MULTI', 'SET k 1', 'GET k', 'EXEC'],
  ['SET k 1', 'GET k', 'SETNX k 2'],
  ["EVAL redis.call('set',KEYS[1],1)return(redis.call('get',KEYS[1])) 1 k"],
];

for (const leader of [1, 2])
  test(`a key that is read after the client's own write stays tracked, with the leader on machine ${leader}`, () =>
    withScriptedFailover({}, async (cluster) => {
      await cluster.lead(leader);
      const other = cluster.connect();
      for (const pipeline of PIPELINES) {
        const client = cluster.connect();
        await client.run('HELLO 3', 'CLIENT TRACKING ON NOLOOP', 'GET k');
        await client.run(...pipeline);
        await cluster.pass(50);
        assert.deepEqual(client.pushes, [], `${pipeline}`);
        await other.run('SET k 3', 'SET k 4');
        await cluster.pass(50);
        assert.deepEqual(client.pushes, [['invalidate', ['k']]], `${pipeline}`);
      }
    }));
