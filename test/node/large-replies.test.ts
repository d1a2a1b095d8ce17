/**
 * Tests large replies over real streams between two nodes. They must arrive intact and must not delay small
 * replies.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Forwarder, type ForwardOutcome, type LocalSlots } from '../../src/node/routing/forwarder.js';
import { array, bulk, type Reply } from '../../src/resp/reply.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { joinAll, startNode, type TestNode } from '../rpc/loopback.js';
import { CLUSTER, NO_SLOTS, SETTINGS } from './forwarding-cluster.js';

const ITEMS = 50;
const ITEM_BYTES = 400_000;

/** Replies immediately: with 20 MB to the command `large`, and with an echo to any other. */
const slots: LocalSlots = {
  ...NO_SLOTS,
  readNow: (_groupId, _session, body) => {
    assert.ok(body.kind === 'pipelined');
    const name = body.commands[0]![0]!;
    if (name.toString() !== 'large') return [bulk(name)];
    return [array(Array.from({ length: ITEMS }, (_, at) => bulk(Buffer.alloc(ITEM_BYTES, `${at}`))))];
  },
};

function forwarderOf({ transport }: TestNode): Forwarder {
  const forwarder = new Forwarder(systemEnv(silentLog), transport, slots, CLUSTER, SETTINGS);
  transport.handlers = {
    onMessage: (from, stream, message) => {
      if (stream === 'request') forwarder.onRequest(from, message);
      if (stream === 'reply') forwarder.onReply(message);
    },
    onUp: () => {},
    onDown: (peer) => forwarder.peerDown(peer),
  };
  return forwarder;
}

test('a small reply overtakes three concurrent 20 MB replies, which arrive intact', {
  timeout: 30_000,
}, async (t) => {
  const nodes = [await startNode(1), await startNode(2)] as const;
  t.after(() => Promise.all(nodes.map((node) => node.close())));
  await joinAll(...nodes);
  const [requester] = nodes.map(forwarderOf);
  const arrived: string[] = [];
  const sendRead = (name: string): Promise<readonly Reply[]> =>
    new Promise((resolve, reject) => {
      const body = { kind: 'pipelined', commands: [[Buffer.from(name)]] } as const;
      const request = {
        session: 's',
        kind: 'read',
        allowFollowerRead: false,
        body,
        deadlineMs: performance.now() + 20_000,
      } as const;
      const onForwardOutcome = (outcome: ForwardOutcome): void => {
        arrived.push(name);
        if (outcome.kind === 'done') resolve(outcome.replies);
        else reject(new Error(outcome.kind));
      };
      requester!.send(2, 7, 1, { ...request, onForwardOutcome, onInterrupted: () => {} });
    });
  const all = await Promise.all(['large', 'large', 'large', 'small'].map(sendRead));
  assert.deepEqual(arrived, ['small', 'large', 'large', 'large']);
  for (const [reply] of all.slice(0, 3)) {
    const items = reply?.kind === 'array' ? reply.items : [];
    assert.equal(items.length, ITEMS);
    const isIntact = (item: Reply, at: number): boolean =>
      item.kind === 'bulk' && item.bytes.equals(Buffer.alloc(ITEM_BYTES, `${at}`));
    assert.ok(items.every(isIntact));
  }
});
