/** Tests of the benchmark's load generator, on whose counts all results depend. */
import assert from 'node:assert/strict';
import { createServer, type Server, type Socket } from 'node:net';
import { after, before, test } from 'node:test';
import * as fc from 'fast-check';
import { Commands } from '../../bench/load/commands.js';
import { Histogram } from '../../bench/load/histogram.js';
import type { LoadPlan } from '../../bench/load/plan.js';
import { ReplyScanner } from '../../bench/load/reply-scanner.js';
import { runLoad } from '../../bench/load/run.js';
import { RequestParser } from '../../src/resp/parser.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { listen, portOf } from '../../testkit/ports.js';

const TARGET = { host: '127.0.0.1', port: 1 };
const PLAN: LoadPlan = {
  protocol: 'resp',
  targets: [TARGET],
  mix: 'set',
  wait: false,
  connections: 4,
  pipeline: 1,
  valueBytes: 64,
  keys: 1000,
  warmSeconds: 0,
  seconds: 1,
};

function parsed(bytes: Buffer): readonly (readonly string[])[] {
  const parser = new RequestParser();
  parser.feed(bytes);
  const requests: string[][] = [];
  for (let argv = parser.next(); argv !== undefined; argv = parser.next()) requests.push(argv.map(String));
  return requests;
}

test('a quantile is accurate to one bucket, and never exceeds the maximum', async () => {
  const values = fc.array(fc.double({ min: 0, max: 100_000, noNaN: true }), { minLength: 1, maxLength: 200 });
  await fc.assert(
    fc.property(values, fc.constantFrom(0.5, 0.99, 1), (latencies, share) => {
      const histogram = new Histogram();
      for (const ms of latencies) histogram.add(ms);
      const sorted = latencies.map((ms) => Math.round(ms * 1000) / 1000).sort((a, b) => a - b);
      const exact = sorted[Math.ceil(sorted.length * share) - 1]!;
      const metric = histogram.quantileMs(share);
      assert.ok(metric >= exact - 1e-9 && metric <= exact * (1 + 1 / 64) + 1e-9, `${metric} of ${exact}`);
      assert.ok(metric <= histogram.maxMs);
    }),
  );
});

test('replies, errors and zeros are counted wherever the stream is split', async () => {
  const replies = [
    '+OK\r\n',
    ':12\r\n',
    ':0\r\n',
    '$-1\r\n',
    '$0\r\n\r\n',
    '$5\r\na\r\nbc\r\n',
    '-ERR no\r\n',
    '*0\r\n',
    '*2\r\n$1\r\nf\r\n$12\r\n*0\r\n$-1\r\nabc\r\n',
  ];
  const streams = fc.array(fc.constantFrom(...replies), { minLength: 1, maxLength: 30 });
  await fc.assert(
    fc.property(streams, fc.integer({ min: 1, max: 9 }), (sent, step) => {
      const bytes = Buffer.from(sent.join(''));
      const scanner = new ReplyScanner();
      let counted = 0;
      for (let at = 0; at < bytes.length; at += step) {
        const chunk = bytes.subarray(at, at + step);
        counted += scanner.feed(chunk, chunk.length);
      }
      assert.equal(counted, sent.length);
      assert.equal(scanner.errors, sent.filter((reply) => reply.startsWith('-')).length);
      assert.equal(scanner.zeros, sent.filter((reply) => reply === ':0\r\n').length);
      assert.equal(scanner.missing, sent.filter((reply) => /^(\$-1|\*0)/.test(reply)).length);
    }),
  );
});

test('each mix generates its command, with keys in range', () => {
  const all = ['set', 'get', 'incr', 'hset', 'sadd', 'zadd', 'lpush'];
  for (const mix of all) {
    const requests = parsed(new Commands({ ...PLAN, mix }, TARGET).batch(50).bytes);
    assert.equal(requests.length, 50);
    for (const [name, key] of requests) {
      assert.equal(name, mix.toUpperCase());
      assert.match(key!, /^[a-z]+:0{9}\d{3}$/);
    }
  }
  const set = parsed(new Commands(PLAN, TARGET).batch(1).bytes)[0]!;
  assert.equal(set[2], 'x'.repeat(64));
});

test('an operation can have several commands and keys, and each key is chosen separately', () => {
  const batch = new Commands({ ...PLAN, mix: 'multi', keys: 100_000 }, TARGET).batch(2);
  const names = parsed(batch.bytes).map(([name]) => name);
  assert.equal(names.join(' '), 'MULTI SET SET SET EXEC MULTI SET SET SET EXEC');
  assert.deepEqual([batch.size, batch.replies], [2, 10]);
  const [, ...keys] = parsed(new Commands({ ...PLAN, mix: 'mget' }, TARGET).batch(1).bytes)[0]!;
  assert.equal(keys.length, 10);
  assert.ok(new Set(keys).size > 1, keys.join());
});

test('each SET is followed by a WAIT in the same batch', () => {
  const batch = new Commands({ ...PLAN, wait: true }, TARGET).batch(2);
  const names = parsed(batch.bytes).map(([name]) => name);
  assert.deepEqual(names, ['SET', 'WAIT', 'SET', 'WAIT']);
  assert.equal(batch.replies, 4);
  const mixed = parsed(new Commands({ ...PLAN, mix: '90/10', wait: true }, TARGET).batch(200).bytes);
  for (const [at, [name]] of mixed.entries())
    assert.equal(name === 'SET', mixed[at + 1]?.[0] === 'WAIT', 'after writes only');
});

test('a mix has the configured ratio of reads', () => {
  const names = parsed(new Commands({ ...PLAN, mix: '90/10' }, TARGET).batch(2000).bytes).map(
    ([name]) => name,
  );
  const reads = names.filter((name) => name === 'GET').length;
  assert.ok(reads > 1700 && reads < 1900, `${reads} of 2000`);
});

test('a target only gets keys of its hash slots, and filling writes each key once', () => {
  const hashes = [[0, 8191]] as const;
  const requests = parsed(new Commands(PLAN, { ...TARGET, hashes }).batch(200).bytes);
  for (const [, key] of requests) assert.ok(hash14(Buffer.from(key!)) <= 8191, key);
  const filling = new Commands({ ...PLAN, mix: 'fill' }, TARGET);
  const keys = new Set<string>();
  for (let batch = filling.fillBatch(64); batch.size > 0; batch = filling.fillBatch(64))
    for (const [, key] of parsed(batch.bytes)) assert.ok(!keys.has(key!) && keys.add(key!), key);
  assert.equal(keys.size, PLAN.keys);
});

/** A server that replies OK to every request, and `waitReply` to WAIT. It can delay its replies. */
class MockServer {
  waitReply = ':1\r\n';
  requests = 0;
  readonly server: Server;
  private readonly sockets = new Set<Socket>();
  private held: (() => void)[] | undefined;
  private holdAt: { readonly requests: number; readonly forMs: number } | undefined;

  constructor() {
    this.server = createServer((socket) => {
      this.sockets.add(socket);
      socket.on('error', () => {});
      const parser = new RequestParser();
      socket.on('data', (chunk: Buffer) => {
        parser.feed(chunk);
        let reply = '';
        for (let argv = parser.next(); argv !== undefined; argv = parser.next()) {
          this.requests++;
          reply += argv[0]!.toString() === 'WAIT' ? this.waitReply : '+OK\r\n';
        }
        if (this.holdAt !== undefined && this.requests >= this.holdAt.requests) {
          this.hold(this.holdAt.forMs);
          this.holdAt = undefined;
        }
        if (this.held === undefined) socket.write(reply);
        else this.held.push(() => socket.write(reply));
      });
    });
  }

  get port(): number {
    return portOf(this.server);
  }

  /** Delays all replies for `forMs` after `requests` more requests have arrived. */
  holdAfter(requests: number, forMs: number): void {
    this.holdAt = { requests: this.requests + requests, forMs };
  }

  private hold(forMs: number): void {
    this.held = [];
    setTimeout(() => {
      const replies = this.held ?? [];
      this.held = undefined;
      for (const reply of replies) reply();
    }, forMs);
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }
}

let mock: MockServer;

before(async () => {
  mock = new MockServer();
  await listen(mock.server);
});

after(() => mock?.close());

const mockPlan = (more: Partial<LoadPlan>): LoadPlan => ({
  ...PLAN,
  targets: [{ host: '127.0.0.1', port: mock.port }],
  ...more,
});

test('a run counts only requests that got a reply', async () => {
  mock.requests = 0;
  const result = await runLoad(mockPlan({ pipeline: 4 }));
  assert.equal(result.errors, 0);
  assert.ok(result.operations > 0 && result.operations <= mock.requests);
  assert.equal(result.perSecond, result.operations / result.seconds);
});

test('a WAIT that returns 0 is an error', async () => {
  mock.waitReply = ':0\r\n';
  const { errors, firstError } = await runLoad(mockPlan({ wait: true }));
  mock.waitReply = ':1\r\n';
  assert.ok(errors > 0);
  assert.equal(firstError, 'WAIT: 0');
});

test('at a fixed rate, a stall adds latency to every request that was due during it', async () => {
  mock.holdAfter(500, 600);
  const { latencyMs, errors } = await runLoad(mockPlan({ rate: 1000, seconds: 2 }));
  assert.equal(errors, 0);
  // Several hundred of about 2,000 commands were due during the stall. A closed-loop generator would have
  // sent four.
  assert.ok(latencyMs.p99 > 300, JSON.stringify(latencyMs));
});

test('a connection error fails the run with its cause', async () => {
  const running = runLoad(mockPlan({ targets: [{ host: '127.0.0.1', port: 1 }] }));
  await assert.rejects(running, /127\.0\.0\.1:1: .*ECONNREFUSED/);
});
