/** Tests the request parser: valid requests, protocol errors and their texts, and memory limits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_PARSER_LIMITS } from '../../src/resp/limits.js';
import { ProtocolError, RequestParser } from '../../src/resp/parser.js';
import { request as multibulk } from '../../testkit/raw-socket.js';
import { allChunkings, parseAll } from './chunking.js';

interface TestCase {
  readonly name: string;
  readonly input: string;
  readonly requests?: readonly string[][];
  readonly error?: string;
  readonly authenticated?: false;
}

const LONG = 'a'.repeat(65_537);

const CASES: readonly TestCase[] = [
  { name: 'parses a request', input: '*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n', requests: [['GET', 'key']] },
  { name: 'pipelined', input: '*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nping\r\n', requests: [['PING'], ['ping']] },
  { name: 'parses an empty argument', input: '*2\r\n$4\r\nECHO\r\n$0\r\n\r\n', requests: [['ECHO', '']] },
  {
    name: 'parses line endings inside a bulk string',
    input: '*2\r\n$4\r\nECHO\r\n$4\r\n\r\n\r\n\r\n',
    requests: [['ECHO', '\r\n\r\n']],
  },
  {
    name: 'skips zero and negative counts',
    input: '*0\r\n*-1\r\n*-7\r\nPING\r\n',
    requests: [['PING']],
  },
  {
    name: 'parses mixed inline and multibulk requests',
    input: 'PING\r\n*1\r\n$4\r\nTIME\r\nGET a\n',
    requests: [['PING'], ['TIME'], ['GET', 'a']],
  },
  { name: 'skips empty lines', input: '\r\n\n   \r\nPING\r\n', requests: [['PING']] },
  { name: 'parses inline quotes', input: 'SET "a b" \'c d\'\r\n', requests: [['SET', 'a b', 'c d']] },
  { name: 'ignores the byte after a CR', input: '*1\rX$4\rYPINGZZ', requests: [['PING']] },
  { name: 'waits for the end of a request', input: '*1\r\n$4\r\nPING\r', requests: [] },
  { name: 'does not treat GET as HTTP', input: 'GET / HTTP/1.1\r\n', requests: [['GET', '/', 'HTTP/1.1']] },

  { name: 'rejects a non-numeric count', input: '*x\r\n', error: 'Protocol error: invalid multibulk length' },
  { name: 'rejects an empty count', input: '*\r\n', error: 'Protocol error: invalid multibulk length' },
  {
    name: 'rejects a count with a leading zero',
    input: '*01\r\n',
    error: 'Protocol error: invalid multibulk length',
  },
  {
    name: 'rejects a count with a plus sign',
    input: '*+1\r\n',
    error: 'Protocol error: invalid multibulk length',
  },
  { name: 'rejects the count -0', input: '*-0\r\n', error: 'Protocol error: invalid multibulk length' },
  {
    name: 'rejects a count with a space',
    input: '*1 \r\n',
    error: 'Protocol error: invalid multibulk length',
  },
  {
    name: 'rejects a count beyond the limit',
    input: '*1048577\r\n',
    error: 'Protocol error: invalid multibulk length',
  },
  {
    name: 'rejects a count beyond 32 bits',
    input: '*2147483648\r\n',
    error: 'Protocol error: invalid multibulk length',
  },
  {
    name: 'rejects a count beyond 64 bits',
    input: '*9223372036854775808\r\n',
    error: 'Protocol error: invalid multibulk length',
  },
  {
    name: 'rejects a bulk string without a dollar sign',
    input: '*1\r\nPING\r\n',
    error: "Protocol error: expected '$', got 'P'",
  },
  {
    name: 'rejects an empty line in place of a bulk string',
    input: '*1\r\n\r\n',
    error: "Protocol error: expected '$', got ' '",
  },
  {
    name: 'rejects a line feed in place of a bulk string',
    input: '*1\r\n\n\r\n',
    error: "Protocol error: expected '$', got ' '",
  },
  {
    name: 'rejects a non-numeric bulk length',
    input: '*1\r\n$x\r\n',
    error: 'Protocol error: invalid bulk length',
  },
  {
    name: 'rejects a negative bulk length',
    input: '*1\r\n$-1\r\n',
    error: 'Protocol error: invalid bulk length',
  },
  {
    name: 'rejects an empty bulk length',
    input: '*1\r\n$\r\n',
    error: 'Protocol error: invalid bulk length',
  },
  {
    name: 'rejects a bulk length beyond the limit',
    input: '*1\r\n$67108865\r\n',
    error: 'Protocol error: invalid bulk length',
  },
  {
    name: 'rejects a bulk length beyond 64 bits',
    input: '*1\r\n$99999999999999999999\r\n',
    error: 'Protocol error: invalid bulk length',
  },
  {
    name: 'rejects an overlong count line',
    input: `*${LONG}`,
    error: 'Protocol error: too big mbulk count string',
  },
  {
    name: 'rejects an overlong bulk length line',
    input: `*1\r\n$${LONG}`,
    error: 'Protocol error: too big bulk count string',
  },
  {
    name: 'rejects an overlong inline request',
    input: LONG,
    error: 'Protocol error: too big inline request',
  },
  {
    name: 'rejects an overlong inline request with a line ending',
    input: `${LONG}\r\n`,
    error: 'Protocol error: too big inline request',
  },
  {
    name: 'rejects unbalanced double quotes',
    input: 'SET "a\r\n',
    error: 'Protocol error: unbalanced quotes in request',
  },
  {
    name: 'rejects unbalanced single quotes',
    input: "SET 'a\r\n",
    error: 'Protocol error: unbalanced quotes in request',
  },
  {
    name: 'rejects a letter after a closing quote',
    input: 'SET "a"b\r\n',
    error: 'Protocol error: unbalanced quotes in request',
  },
  {
    name: 'rejects 11 arguments before authentication',
    input: '*11\r\n',
    authenticated: false,
    error: 'Protocol error: unauthenticated multibulk length',
  },
  {
    name: 'rejects a bulk string of 16,385 bytes before authentication',
    input: '*1\r\n$16385\r\n',
    authenticated: false,
    error: 'Protocol error: unauthenticated bulk length',
  },
  {
    name: 'accepts 10 arguments before authentication',
    input: '*10\r\n$16384\r\n',
    authenticated: false,
    requests: [],
  },
  {
    name: 'returns the requests before an error',
    input: 'PING\r\n*x\r\nPING\r\n',
    requests: [['PING']],
    error: 'Protocol error: invalid multibulk length',
  },
];

for (const testCase of CASES) {
  test(`${testCase.name}, with any chunking`, () => {
    const bytes = Buffer.from(testCase.input, 'latin1');
    for (const chunks of allChunkings(bytes, 20)) {
      const parser = new RequestParser();
      parser.authenticated = testCase.authenticated ?? true;
      assert.deepEqual(parseAll(chunks, parser), {
        requests: testCase.requests ?? [],
        error: testCase.error,
      });
    }
  });
}

test('accepts an inline request of exactly the limit', () => {
  const name = 'a'.repeat(65_536);
  for (const chunks of allChunkings(Buffer.from(`${name}\n`), 3))
    assert.deepEqual(parseAll(chunks).requests, [[name]]);
});

test('an HTTP POST from a browser causes a silent protocol error', () => {
  for (const line of ['POST / HTTP/1.1\r\n', 'Host: 127.0.0.1:9221\r\n', 'hOST: x\n', 'post /\n']) {
    const parser = new RequestParser();
    parser.feed(Buffer.from(line));
    assert.throws(
      () => parser.next(),
      (failure) => failure instanceof ProtocolError && failure.quiet,
    );
  }
});

test('limits apply as of parse time, not arrival time', () => {
  const parser = new RequestParser();
  parser.authenticated = false;
  const wide = multibulk('MGET', ...Array.from({ length: 20 }, (_, at) => `k${at}`));
  parser.feed(Buffer.concat([multibulk('AUTH', 'secret'), wide]));
  assert.equal(parser.next()?.length, 2);
  parser.authenticated = true;
  assert.equal(parser.next()?.length, 21);
});

test('nothing is parsed or buffered after an error', () => {
  const parser = new RequestParser();
  parser.feed(Buffer.from('*x\r\nPING\r\n'));
  assert.throws(() => parser.next(), ProtocolError);
  parser.feed(Buffer.from('PING\r\n'));
  assert.equal(parser.next(), undefined);
  assert.equal(parser.bufferedBytes, 0);
});

test('the query buffer limit applies to each request separately', () => {
  const parser = new RequestParser({ ...DEFAULT_PARSER_LIMITS, queryBufferBytesMax: 1_000 });
  const fits = multibulk('SET', 'k', 'v'.repeat(700));
  assert.equal(parseAll([fits, fits], parser).error, undefined);
  assert.equal(
    parseAll([multibulk('MSET', 'k', 'v'.repeat(500), 'l', 'v'.repeat(500))], parser).error,
    'Protocol error: too big request',
  );
});

test('empty arguments count toward the query buffer limit', () => {
  const parser = new RequestParser({ ...DEFAULT_PARSER_LIMITS, queryBufferBytesMax: 10_000 });
  const many = multibulk(...Array.from({ length: 200 }, () => ''));
  assert.equal(parseAll([many], parser).error, 'Protocol error: too big request');
});

test('a declared bulk length allocates no memory before its bytes arrive', () => {
  const before = process.memoryUsage().arrayBuffers;
  const parsers = Array.from({ length: 200 }, () => new RequestParser());
  for (const parser of parsers) {
    parser.feed(Buffer.from('*1\r\n$67108864\r\nx'));
    assert.equal(parser.next(), undefined);
  }
  const grown = process.memoryUsage().arrayBuffers - before;
  assert.ok(grown < 32 * 1024 * 1024, `${grown} bytes for 200 declared bulk strings`);
});

test('a large bulk string is reassembled from small chunks', () => {
  const value = Buffer.alloc(3_000_000, 'talus-');
  const bytes = multibulk('SET', 'k', value);
  const parser = new RequestParser();
  const found: Buffer[][] = [];
  for (let at = 0; at < bytes.length; at += 1_460) {
    parser.feed(Buffer.from(bytes.subarray(at, at + 1_460)));
    for (let argv = parser.next(); argv !== undefined; argv = parser.next()) found.push(argv);
  }
  assert.equal(found.length, 1);
  assert.ok(found[0]![2]!.equals(value));
  assert.equal(parser.bufferedBytes, 0);
});

test('chunks fed before the first call to next are parsed in order', () => {
  const bytes = Buffer.concat([
    multibulk('SET', 'key', 'value'),
    Buffer.from('PING\r\n'),
    multibulk('GET', 'key'),
  ]);
  for (const chunks of allChunkings(bytes, 10)) {
    const parser = new RequestParser();
    for (const chunk of chunks) parser.feed(chunk);
    assert.equal(parser.bufferedBytes, bytes.length);
    assert.deepEqual(parseAll([], parser).requests, []);
    assert.equal(parser.next()?.length, 3);
    assert.equal(parser.next()?.length, 1);
    assert.equal(parser.next()?.length, 2);
    assert.equal(parser.next(), undefined);
  }
});
