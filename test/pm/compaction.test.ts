/** Tests how PM compacts the nodes of a cluster: their order, their failures, and concurrent calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { status } from '@grpc/grpc-js';
import { ClusterCompaction } from '../../src/pm/nodes/compaction.js';
import type { CompactResponse } from '../../src/rpc/admin/admin-wire.js';

const NODES = [1, 2, 3, 4].map((nodeId) => ({
  nodeId,
  name: `node-${nodeId}`,
  host: 'host',
  peerPort: nodeId,
}));
const PROGRESS = { bytesBefore: 9, bytes: 1, retainsBackupLog: false };

function createCompaction(work: (nodeId: number) => Promise<void>, downNodeId = 0): ClusterCompaction {
  return new ClusterCompaction({
    state: () => ({ nodes: NODES, removedNodes: [] }),
    isDown: (nodeId) => nodeId === downNodeId,
    async *compactNode({ nodeId }) {
      yield { ...PROGRESS, done: false };
      await work(nodeId);
      yield { ...PROGRESS, done: true };
    },
  });
}

function createStream() {
  const stream = {
    messages: [] as CompactResponse[],
    cancelled: false,
    report: (progress: CompactResponse): void => void stream.messages.push(progress),
    isCancelled: (): boolean => stream.cancelled,
  };
  return stream;
}

test('nodes are compacted one at a time, and a failing or dead node does not stop the others', async () => {
  const compaction = createCompaction(async (nodeId) => {
    if (nodeId === 2) throw Object.assign(new Error('I/O error'), { code: status.INTERNAL });
  }, 3);
  const stream = createStream();
  await compaction.run('', stream);
  assert.deepEqual(
    stream.messages.map(({ nodeId, nodesDone, error }) => `${nodeId} ${nodesDone} ${error}`.trim()),
    ['1 0', '1 1', '2 1', '2 2 I/O error', '3 3 the node is down', '4 3', '4 4'],
  );
});

test('a second call is rejected until the first is canceled, and a canceled call starts no further node', async () => {
  let finish = (): void => {};
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const compaction = createCompaction(() => finished);
  const [first, second] = [createStream(), createStream()];
  const firstRun = compaction.run('', first);
  await assert.rejects(compaction.run('node-2', second), /already running on node-1/);
  first.cancelled = true;
  const secondRun = compaction.run('node-2', second);
  finish();
  await Promise.all([firstRun, secondRun]);
  assert.ok(first.messages.every(({ nodeId }) => nodeId === 1));
  assert.deepEqual(
    second.messages.map(({ nodeId, done }) => [nodeId, done]),
    [
      [2, false],
      [2, true],
    ],
  );
});
