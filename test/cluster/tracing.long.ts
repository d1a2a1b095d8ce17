/** Checks the request traces that a cluster exports to an OpenTelemetry collector. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test from 'node:test';
import { clusterForTest } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

interface ExportedSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  readonly status?: { readonly message: string };
}

type NodeSpan = ExportedSpan & { readonly node: string };

interface Body {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: readonly { key: string; value: { stringValue: string } }[] };
    readonly scopeSpans: readonly { readonly spans: readonly ExportedSpan[] }[];
  }[];
}

const WRITES = 32;

test("a write is traced from the client's node through the leader's log and apply stages, and spans contain no user data", async (t) => {
  const spans: NodeSpan[] = [];
  let exportedText = '';
  const collector = createServer((request, response) => {
    void json(request).then((body) => {
      exportedText += JSON.stringify(body);
      for (const { resource, scopeSpans } of (body as Body).resourceSpans) {
        const node = resource.attributes.find(({ key }) => key === 'service.instance.id')!.value.stringValue;
        for (const scope of scopeSpans) spans.push(...scope.spans.map((span) => ({ ...span, node })));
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

  const childOf = (parent: NodeSpan | undefined, name: string): NodeSpan | undefined =>
    spans.find(
      (span) => span.name === name && span.traceId === parent?.traceId && span.parentSpanId === parent.spanId,
    );
  /** Returns the spans of the writes that were forwarded to a leader on another node. */
  const forwardedWrites = (): readonly (readonly (NodeSpan | undefined)[])[] =>
    spans
      .filter(({ name }) => name === 'SET')
      .map((set) => {
        const slot = childOf(set, 'slot');
        const lead = childOf(slot, 'lead');
        return [set, slot, lead, ...['log', 'apply'].map((stage) => childOf(lead, stage))];
      })
      .filter((chain) => chain.every((span) => span !== undefined));
  assert.ok(
    await waitUntil(
      () => forwardedWrites().length > 0 && spans.some(({ status }) => status !== undefined),
      15_000,
    ),
  );
  const [set, slot, lead, log, apply] = forwardedWrites()[0]! as readonly NodeSpan[];
  assert.equal(set!.parentSpanId, undefined);
  assert.equal(set!.node, slot!.node);
  assert.notEqual(lead!.node, set!.node);
  for (const stage of [log, apply]) assert.equal(stage!.node, lead!.node);
  assert.ok(BigInt(set!.startTimeUnixNano) <= BigInt(slot!.startTimeUnixNano));
  assert.ok(BigInt(log!.endTimeUnixNano) <= BigInt(apply!.endTimeUnixNano));
  assert.equal(spans.find(({ name }) => name === 'LPUSH')!.status!.message, 'WRONGTYPE');
  assert.doesNotMatch(exportedText, /private/);
});
