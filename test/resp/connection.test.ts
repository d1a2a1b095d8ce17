/** Tests one client connection: reply order, holds, backpressure, fairness and closing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLOSE, NO_REPLY } from '../../src/resp/handler.js';
import { array, bulk, integer, map, NULL, OK, simple } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { createHarness, echo } from './fake-stream.js';

const PING = '*1\r\n$4\r\nPING\r\n';
const repeat = (count: number): string => PING.repeat(count);

test('replies that complete out of order are sent in request order', () => {
  const { stream, requests, send, settle } = createHarness();
  send('a\nb\nc\n');
  requests[2]!.reply(integer(3));
  requests[1]!.reply(integer(2));
  settle();
  assert.equal(stream.text, '');
  requests[0]!.reply(integer(1));
  settle();
  assert.equal(stream.text, ':1\r\n:2\r\n:3\r\n');
});

test('any completion order of many requests produces the same bytes', () => {
  const random = seededRandom(5);
  for (let round = 0; round < 20; round++) {
    const { stream, requests, send, settle } = createHarness();
    const pending: number[] = [];
    let seen = 0;
    for (let number = 0; number < 1_500; number++) {
      send(`${number}\n`);
      if (random.below(10) === 0) settle();
      while (seen < requests.length) pending.push(seen++);
      if (pending.length === 0 || random.below(3) === 0) continue;
      const [one] = pending.splice(random.below(pending.length), 1);
      requests[one!]!.reply(integer(one!));
    }
    while (seen < 1_500 || pending.length > 0) {
      settle();
      while (seen < requests.length) pending.push(seen++);
      for (const one of pending.splice(0)) requests[one]!.reply(integer(one));
    }
    settle();
    assert.equal(stream.text, Array.from({ length: 1_500 }, (_, at) => `:${at}\r\n`).join(''));
  }
});

test('replies from one loop iteration are sent in one write', () => {
  const { stream, requests, send, settle } = createHarness();
  send(repeat(50));
  for (const { reply } of requests) reply(OK);
  settle();
  assert.equal(stream.writes.length, 1);
  assert.equal(stream.text, '+OK\r\n'.repeat(50));
});

test('a suppressed reply sends no bytes and does not affect the order', () => {
  const { stream, requests, send, settle } = createHarness();
  send('a\nb\nc\n');
  requests[0]!.reply(integer(1));
  requests[1]!.reply(NO_REPLY);
  requests[2]!.reply(integer(3));
  settle();
  assert.equal(stream.text, ':1\r\n:3\r\n');
});

test('a CLOSE reply closes the connection after the earlier replies, and drops the later ones', () => {
  const { stream, connection, requests, closeEvents, send, settle } = createHarness();
  send('a\nb\nc\n');
  requests[2]!.reply(integer(3));
  requests[1]!.reply(CLOSE);
  settle();
  assert.equal(stream.ended, false);
  connection.push(integer(4));
  requests[0]!.reply(integer(1));
  settle();
  assert.equal(stream.text, ':1\r\n');
  assert.equal(stream.ended, true);
  assert.equal(closeEvents.count, 1);
});

test('requests after a hold are parsed only after its reply, with the new parser limits', () => {
  const wide = `*12\r\n${'$1\r\nx\r\n'.repeat(12)}`;
  const { stream, connection, requests, send, settle } = createHarness();
  connection.authenticated = false;
  send(`hold\n${wide}`);
  settle();
  assert.equal(requests.length, 1);
  connection.authenticated = true;
  requests[0]!.reply(OK);
  settle();
  assert.equal(requests.length, 2);
  requests[1]!.reply(OK);
  settle();
  assert.equal(stream.text, '+OK\r\n+OK\r\n');
});

test('a hold with an immediate reply does not delay later requests', () => {
  const { stream, send, settle } = createHarness({}, ({ argv, reply }) => {
    reply(bulk(argv[0]!));
    return 'hold';
  });
  send('a\nb\n');
  settle();
  assert.equal(stream.text, '$1\r\na\r\n$1\r\nb\r\n');
});

test('a protocol change applies to its own reply and later ones, but not to earlier ones', () => {
  const { stream, connection, requests, send, settle } = createHarness();
  send('a\nhold\nb\n');
  connection.protocol = 3;
  requests[1]!.reply(map([[bulk('proto'), integer(3)]]));
  requests[0]!.reply(NULL);
  settle();
  requests[2]!.reply(NULL);
  settle();
  assert.equal(stream.text, '$-1\r\n%1\r\n$5\r\nproto\r\n:3\r\n_\r\n');
});

test('a protocol change inside execute applies to that reply too', () => {
  const { stream, send, settle } = createHarness({}, ({ argv, reply }, connection) => {
    if (argv[0] === 'HELLO') connection.protocol = 3;
    reply(NULL);
    return 'hold';
  });
  send('x\nHELLO\nx\n');
  settle();
  assert.equal(stream.text, '$-1\r\n_\r\n_\r\n');
});

test('a thousand pipelined requests are processed over several loop iterations', () => {
  const { stream, requests, runIteration, send } = createHarness({ requestsPerIterationMax: 100 }, echo);
  send(repeat(1_000));
  assert.equal(requests.length, 100);
  assert.ok(runIteration());
  assert.equal(requests.length, 200);
  while (runIteration());
  assert.equal(requests.length, 1_000);
  assert.equal(stream.text, '$4\r\nPING\r\n'.repeat(1_000));
});

test('reading pauses at the limit of requests in flight', () => {
  const { stream, connection, requests, send, settle } = createHarness({ requestsInFlightMax: 10 });
  send(repeat(25));
  settle();
  assert.equal(requests.length, 10);
  send(repeat(5));
  assert.equal(stream.paused, true);
  for (let at = 0; at < 30; at++) {
    requests[at]!.reply(OK);
    settle();
    assert.ok(connection.requestsInFlight <= 10);
  }
  assert.equal(requests.length, 30);
  assert.equal(stream.paused, false);
  assert.equal(stream.text, '+OK\r\n'.repeat(30));
});

test('the number of arguments in flight is limited', () => {
  const { requests, send, settle } = createHarness({ argumentsInFlightMax: 10 });
  const large = `*6\r\n${'$1\r\nx\r\n'.repeat(6)}`;
  send(large.repeat(10));
  settle();
  for (let at = 0; at < 10; at++) {
    assert.equal(requests.length, Math.min(at + 2, 10));
    requests[at]!.reply(OK);
    settle();
  }
  send(`*50\r\n${'$1\r\nx\r\n'.repeat(50)}`);
  settle();
  assert.equal(requests.length, 11, 'one request is always accepted, however large');
});

test('request processing pauses until the client reads its replies', () => {
  const { stream, requests, send, settle, clientReads } = createHarness(
    { replyBytesSoft: 1_000 },
    ({ reply }) => {
      reply(bulk('x'.repeat(300)));
      return 'resume';
    },
  );
  stream.holding = true;
  send(repeat(20));
  settle();
  const first = requests.length;
  assert.ok(first < 20, `${first} requests were accepted`);
  send(repeat(1));
  settle();
  assert.equal(stream.paused, true);
  assert.equal(requests.length, first);
  while (requests.length < 21) {
    const before = requests.length;
    clientReads();
    settle();
    assert.ok(requests.length > before, 'reading replies resumes request processing');
  }
  clientReads();
  settle();
  assert.equal(stream.paused, false);
  assert.equal(stream.text, `$300\r\n${'x'.repeat(300)}\r\n`.repeat(21));
});

test('the number of requests in flight adapts to the size of recent replies', () => {
  const { requests, send, settle } = createHarness({
    replyBytesExpectedMax: 10_000,
    replyBytesInitialEstimate: 1_000,
    replyBytesSoft: 1_000_000,
  });
  let replied = 0;
  const replyAll = (bytes: number): number => {
    const upTo = requests.length;
    for (; replied < upTo; replied++) requests[replied]!.reply(bulk('x'.repeat(bytes)));
    settle();
    return requests.length - upTo;
  };
  send(repeat(1_000));
  settle();
  assert.equal(requests.length, 11, 'the initial estimate allows ten requests, plus one');
  assert.equal(replyAll(50_000), 1);
  assert.equal(replyAll(50_000), 1);
  while (requests.length < 100) replyAll(1);
  assert.ok(replyAll(1) > 100, 'small replies allow hundreds of requests again');
});

test('a client that never reads is disconnected at the output limit', () => {
  const { stream, connection, requests, closeEvents, send, settle } = createHarness({
    replyBytesSoft: 1_000,
    replyBytesMax: 10_000,
  });
  stream.holding = true;
  send(repeat(20));
  for (const { reply } of requests) {
    reply(bulk('x'.repeat(900)));
    settle();
    assert.ok(connection.unsentBytes <= 10_000);
  }
  assert.equal(stream.destroyed, true);
  assert.equal(closeEvents.count, 1);
});

test('a client that sends its whole pipeline before reading gets all replies, within the output limit', () => {
  const reply = 'x'.repeat(300);
  const limits = { replyBytesSoft: 1_000, replyBytesInitialEstimate: 100, replyBytesMax: 100_000 };
  const { stream, connection, requests, send, settle, clientReads } = createHarness(
    limits,
    ({ reply: respond }) => {
      respond(bulk(reply));
      return 'resume';
    },
  );
  stream.holding = true;
  send(repeat(200));
  settle();
  for (let watched = 0; watched < stream.watched.length;) {
    assert.ok(requests.length < 200, 'the stall timer runs only while requests are blocked');
    watched = stream.watched.length;
    connection.onStallTimeout();
    settle();
  }
  assert.equal(requests.length, 200);
  clientReads();
  settle();
  assert.equal(stream.text, `$300\r\n${reply}\r\n`.repeat(200));
  assert.equal(stream.destroyed, false);
});

test('a client that exceeds the output limit without reading is disconnected, and the reason is reported', () => {
  const { stream, connection, requests, disconnectReasons, send, settle } = createHarness(
    { replyBytesSoft: 1_000, replyBytesInitialEstimate: 100, replyBytesMax: 20_000 },
    ({ reply }) => {
      reply(bulk('x'.repeat(300)));
      return 'resume';
    },
  );
  stream.holding = true;
  send(repeat(1_000));
  settle();
  for (let round = 0; round < 20 && !stream.destroyed; round++) {
    connection.onStallTimeout();
    settle();
    assert.ok(connection.unsentBytes <= 20_000);
  }
  assert.ok(requests.length > 50 && requests.length < 100, `${requests.length} requests were accepted`);
  assert.deepEqual(disconnectReasons, ['client is not reading its replies']);
});

test('a client with no further requests may leave its replies unread indefinitely', () => {
  const { stream, connection, send, settle } = createHarness({ replyBytesSoft: 1_000 }, ({ reply }) => {
    reply(bulk('x'.repeat(5_000)));
    return 'resume';
  });
  stream.holding = true;
  send(repeat(1));
  settle();
  for (let count = 0; count < 10; count++) connection.onStallTimeout();
  settle();
  assert.deepEqual([stream.watched, stream.destroyed], [[], false]);
});

test('replies queued behind a slow one count toward the output limit', () => {
  const { stream, requests, send } = createHarness({ replyBytesMax: 10_000 });
  send(repeat(20));
  for (const { reply } of requests.slice(1)) reply(bulk('x'.repeat(900)));
  assert.equal(stream.destroyed, true);
  assert.equal(stream.text, '');
});

test('QUIT sends the earlier replies, ignores later requests and closes the connection', () => {
  const { stream, requests, closeEvents, send, settle } = createHarness({}, ({ argv, reply }, connection) => {
    if (argv[0] !== 'QUIT') return 'resume';
    connection.closeAfterReplies();
    reply(OK);
    return 'resume';
  });
  send('slow\nQUIT\nlate\n');
  settle();
  assert.equal(requests.length, 2);
  assert.equal(stream.ended, false);
  requests[0]!.reply(integer(1));
  settle();
  assert.equal(stream.text, ':1\r\n+OK\r\n');
  assert.equal(stream.ended, true);
  assert.equal(closeEvents.count, 1);
  send('later\n');
  settle();
  assert.equal(requests.length, 2);
});

test('closeAfterReplies closes an idle connection immediately', () => {
  const { stream, connection, closeEvents, settle } = createHarness();
  connection.closeAfterReplies();
  settle();
  assert.equal(stream.ended, true);
  assert.equal(closeEvents.count, 1);
});

test('a protocol error is sent after the earlier replies, and closes the connection', () => {
  const { stream, requests, send, settle } = createHarness();
  send('slow\n*1\r\nPING\r\n');
  settle();
  assert.equal(stream.text, '');
  requests[0]!.reply(simple('done'));
  settle();
  assert.equal(stream.text, "+done\r\n-ERR Protocol error: expected '$', got 'P'\r\n");
  assert.equal(stream.ended, true);
});

test('an HTTP request closes the connection without a reply', () => {
  const { stream, requests, closeEvents, send, settle } = createHarness();
  send('POST / HTTP/1.1\r\nHost: x\r\n\r\nSET a b\r\n');
  settle();
  assert.deepEqual([stream.destroyed, stream.text, requests.length, closeEvents.count], [true, '', 0, 1]);
});

test('a client that closes its sending side still gets its replies', () => {
  const { stream, connection, requests, send, settle } = createHarness({ requestsPerIterationMax: 2 });
  send('a\nb\nc\nunfinished');
  connection.ended();
  settle();
  assert.equal(requests.length, 3);
  assert.equal(stream.ended, false);
  for (const { reply } of requests) reply(OK);
  settle();
  assert.equal(stream.text, '+OK\r\n+OK\r\n+OK\r\n');
  assert.equal(stream.ended, true);
});

test('replies for a disconnected client are dropped', () => {
  const { stream, connection, requests, closeEvents, send, settle } = createHarness();
  send('a\nb\n');
  requests[0]!.reply(array([]));
  connection.closed();
  connection.closed();
  requests[1]!.reply(OK);
  settle();
  assert.equal(stream.text, '');
  assert.equal(closeEvents.count, 1);
});

test('kill stops processing in the middle of a chunk', () => {
  const { stream, requests, closeEvents, send, settle } = createHarness({}, ({ argv, reply }, connection) => {
    if (argv[0] === 'b') connection.kill();
    reply(OK);
    return 'resume';
  });
  send('a\nb\nc\n');
  settle();
  assert.deepEqual([stream.destroyed, requests.length, closeEvents.count], [true, 2, 1]);
});

test('replying twice fails an assertion', () => {
  const { requests, send } = createHarness();
  send('a\nb\n');
  requests[1]!.reply(OK);
  assert.throws(() => requests[1]!.reply(OK), /completed twice/);
});

test('counts requests, bytes received and bytes sent', () => {
  const { connection, send, settle } = createHarness({}, echo);
  send(repeat(3));
  settle();
  assert.equal(connection.requests, 3);
  assert.equal(connection.bytesReceived, PING.length * 3);
  assert.equal(connection.bytesSent, '$4\r\nPING\r\n'.length * 3);
});
