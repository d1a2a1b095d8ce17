/** Sends malformed and unusual input to a real Redis and to Talus. The replies must be identical. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { bulk, error } from '../../src/resp/reply.js';
import { RespServer } from '../../src/resp/server.js';
import { reasonMissing } from '../../testkit/debian.js';
import { RawSocket } from '../../testkit/raw-socket.js';
import { realEnv } from '../../testkit/real-env.js';
import { startRedis } from '../../testkit/redis-server.js';

const skip = reasonMissing('redis-server');

const LONG = 'a'.repeat(140_000);

/**
 * Each input makes Redis close the connection, or ends with QUIT. ECHO is the only other command that the
 * test server implements.
 */
const INPUTS: readonly string[] = [
  '*x\r\n',
  '*\r\n',
  '*01\r\n',
  '*-0\r\n',
  '*+1\r\n',
  '*99999999999999999999\r\n',
  '*4294967296\r\n',
  '*1\r\nPING\r\n',
  '*1\r\n\r\n',
  '*1\r\n\n\r\n',
  '*1\r\n$x\r\n',
  '*1\r\n$-1\r\n',
  '*1\r\n$\r\n',
  '*1\r\n$99999999999999999999\r\n',
  `*${LONG}`,
  `*1\r\n$${LONG}`,
  LONG,
  'ECHO "a\r\n',
  "ECHO 'a\r\n",
  'ECHO "a"b\r\n',
  '*0\r\n*-1\r\n\r\n  \r\nECHO "a\\x41\\n\\t\\q" \r\nQUIT\r\n',
  'ECHO \'a\\\'b\\n\'\r\nECHO a"b c"\r\nECHO a\vb\r\nECHO "a"\v\r\nQUIT\r\n',
  '*2\rX$4\rYECHOZZ$0\r\n\r\nQUIT\r\n',
  '*2\r\n$4\r\nECHO\r\n$4\r\n\r\n\r\n\r\nQUIT\r\n',
  'ECHO before\r\n*1\r\n!\r\nECHO after\r\n',
  'POST / HTTP/1.1\r\nHost: x\r\n\r\nECHO a\r\n',
  'ECHO \r\n*1\r\nhost: x\r\n',
];

const UNAUTHENTICATED_INPUTS: readonly string[] = [
  '*11\r\n',
  '*1\r\n$16385\r\n',
  '*10\r\n$16384\r\n!',
  '*1\r\n$-1\r\n',
  '*x\r\n',
];

async function startTalus(t: TestContext, authenticated: boolean): Promise<number> {
  let ids = 0;
  const server = new RespServer({
    memory: new ClientMemory(realEnv),
    host: '127.0.0.1',
    port: 0,
    maxClients: 100,
    limits: DEFAULT_CONNECTION_LIMITS,
    env: realEnv,
    nextConnectionId: () => ++ids,
    open: (connection) => {
      connection.authenticated = authenticated;
      return {
        execute: (argv, reply) => {
          if (argv[0]!.toString() === 'QUIT') connection.closeAfterReplies();
          if (argv[0]!.toString() === 'QUIT') reply({ kind: 'simple', text: 'OK' });
          else if (argv.length === 2) reply(bulk(argv[1]!));
          else reply(error("ERR wrong number of arguments for 'echo' command"));
          return 'resume';
        },
        closed: () => {},
      };
    },
  });
  await server.listen();
  t.after(() => server.stop(0));
  return server.port;
}

async function exchange(port: number, input: string): Promise<string> {
  const client = await RawSocket.connect(port);
  client.write(input);
  // Close the sending side after a delay, in case the server is waiting for more input.
  const timer = setTimeout(() => client.socket.end(), 300);
  const output = await client.untilOver();
  client.destroy();
  clearTimeout(timer);
  return output;
}

async function compare(
  t: TestContext,
  inputs: readonly string[],
  redisArgs: readonly string[],
  authenticated: boolean,
): Promise<void> {
  const [redisPort, talusPort] = [await startRedis(t, redisArgs), await startTalus(t, authenticated)];
  const check = async (input: string): Promise<void> => {
    const [expected, actual] = await Promise.all([
      exchange(redisPort.port, input),
      exchange(talusPort, input),
    ]);
    assert.equal(actual, expected, JSON.stringify(input.slice(0, 80)));
  };
  await Promise.all(inputs.map(check));
}

test('an authenticated client gets the same replies from Redis and Talus', { skip }, (t) =>
  compare(t, INPUTS, [], true),
);

test('an unauthenticated client gets the same replies from Redis and Talus', { skip }, (t) =>
  compare(t, UNAUTHENTICATED_INPUTS, ['--requirepass', 'secret'], false),
);
