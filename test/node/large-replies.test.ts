/** Large replies over real streams between two nodes: they arrive whole, side by side, and others' small ones don't wait for them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Forwarder, type ForwardOutcome, type LocalSlots } from '../../src/node/routing/forwarder.js';
import { array, bulk, type Reply } from '../../src/resp/reply.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { joinAll, startNode, type TestNode } from '../rpc/loopback.js';

const ITEMS = 50;
const ITEM_BYTES = 400_000;

/** Answers at once: `large` with twenty megabytes, anything else with itself. */
const slots = {
  readNow: (
    _groupId: number,
    _session: string,
    { commands }: { commands: readonly (readonly Buffer[])[] },
  ) => {
    const word = commands[0]![0]!;
    if (word.toString() !== 'large') return [bulk(word)];
    return [array(Array.from({ length: ITEMS }, (_, at) => bulk(Buffer.alloc(ITEM_BYTES, `${at}`))))];
  },
} as unknown as LocalSlots;

function forwarderOf({ transport }: TestNode): Forwarder {
  const forwarder = new Forwarder(systemEnv(silentLog), transport, slots, 5000);
  transport.handlers = {
    onMessage: (from, lane, message) => {
      if (lane === 'request') forwarder.onRequest(from, message);
      if (lane === 'reply') forwarder.onReply(message);
    },
    onUp: () => {},
    onDown: (peer) => forwarder.peerDown(peer),
  };
  return forwarder;
}

test('twenty megabytes each, three at once, and a small one that was asked last arrives first', {
  timeout: 30_000,
}, async (t) => {
  const nodes = [await startNode(1), await startNode(2)] as const;
  t.after(() => Promise.all(nodes.map((node) => node.close())));
  await joinAll(...nodes);
  const [asking] = nodes.map(forwarderOf);
  const arrived: string[] = [];
  const ask = (word: string): Promise<readonly Reply[]> =>
    new Promise((resolve, reject) => {
      const body = { kind: 'pipelined', commands: [[Buffer.from(word)]] } as const;
      const request = {
        session: 's',
        kind: 'read',
        allowFollowerRead: false,
        body,
        deadlineMs: performance.now() + 20_000,
      } as const;
      const onForwardOutcome = (outcome: ForwardOutcome): void => {
        arrived.push(word);
        if (outcome.kind === 'done') resolve(outcome.replies);
        else reject(new Error(outcome.kind));
      };
      asking!.send(2, 7, 1, { ...request, onForwardOutcome });
    });
  const all = await Promise.all(['large', 'large', 'large', 'small'].map(ask));
  assert.deepEqual(arrived, ['small', 'large', 'large', 'large']);
  for (const [reply] of all.slice(0, 3)) {
    const items = reply?.kind === 'array' ? reply.items : [];
    assert.equal(items.length, ITEMS);
    const isWhole = (item: Reply, at: number): boolean =>
      item.kind === 'bulk' && item.bytes.equals(Buffer.alloc(ITEM_BYTES, `${at}`));
    assert.ok(items.every(isWhole));
  }
});
