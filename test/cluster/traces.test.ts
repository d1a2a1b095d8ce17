/** Traces of requests, as a collector of OpenTelemetry gets them from a cluster. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test from 'node:test';
import { clusterForTest } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

interface Told {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  readonly status?: { readonly message: string };
}

type Seen = Told & { readonly node: string };

interface Body {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: readonly { key: string; value: { stringValue: string } }[] };
    readonly scopeSpans: readonly { readonly spans: readonly Told[] }[];
  }[];
}

const WRITES = 32;

test('a write is followed from the node that its client is at to the leader, its log and its state, and no data is told', async (t) => {
  const spans: Seen[] = [];
  let all = '';
  const collector = createServer((request, response) => {
    void json(request).then((body) => {
      all += JSON.stringify(body);
      for (const { resource, scopeSpans } of (body as Body).resourceSpans) {
        const node = resource.attributes.find(({ key }) => key === 'service.instance.id')!.value.stringValue;
        for (const one of scopeSpans) spans.push(...one.spans.map((span) => ({ ...span, node })));
      }
      response.end('{}');
    });
  }).listen(0, '127.0.0.1');
  await once(collector, 'listening');
  t.after(() => collector.close());
  const { port } = collector.address() as AddressInfo;
  const cluster = await clusterForTest(t, {
    args: SEVERAL_SLOTS,
    environment: {
      TALUS_TRACE_ENDPOINT: `http://127.0.0.1:${port}/v1/traces`,
      TALUS_TRACE_PER_THOUSAND: '1000',
    },
  });
  const client = await cluster.connect();
  t.after(() => client.close());
  for (let at = 0; at < WRITES; at++) await client.call('SET', `private-key-${at}`, 'private-value');
  await client.call('LPUSH', 'private-key-0', 'private-value');

  const childOf = (parent: Seen | undefined, name: string): Seen | undefined =>
    spans.find(
      (span) => span.name === name && span.traceId === parent?.traceId && span.parentSpanId === parent.spanId,
    );
  /** That another node led. */
  const farWrites = (): readonly (readonly (Seen | undefined)[])[] =>
    spans
      .filter(({ name }) => name === 'SET')
      .map((set) => {
        const slot = childOf(set, 'slot');
        const lead = childOf(slot, 'lead');
        return [set, slot, lead, ...['log', 'apply'].map((stage) => childOf(lead, stage))];
      })
      .filter((road) => road.every((span) => span !== undefined));
  assert.ok(
    await waitUntil(() => farWrites().length > 0 && spans.some(({ status }) => status !== undefined), 15_000),
  );
  const [set, slot, lead, log, apply] = farWrites()[0]! as readonly Seen[];
  assert.equal(set!.parentSpanId, undefined);
  assert.equal(set!.node, slot!.node);
  assert.notEqual(lead!.node, set!.node);
  for (const stage of [log, apply]) assert.equal(stage!.node, lead!.node);
  assert.ok(BigInt(set!.startTimeUnixNano) <= BigInt(slot!.startTimeUnixNano));
  assert.ok(BigInt(log!.endTimeUnixNano) <= BigInt(apply!.endTimeUnixNano));
  assert.equal(spans.find(({ name }) => name === 'LPUSH')!.status!.message, 'WRONGTYPE');
  assert.doesNotMatch(all, /private/);
});
