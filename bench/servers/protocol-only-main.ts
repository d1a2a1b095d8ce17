/**
 * The protocol-only baseline: Talus' RESP server on top of a `Map`, without slots, a log, disks or peers. It
 * gives an upper bound for a node's throughput, and supports only the commands that the loads need.
 *
 *     node dist/bench/servers/protocol-only-main.js <port>
 */

import { ClientMemory } from '../../src/resp/client-memory.js';
import type { RequestHandler } from '../../src/resp/connection.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { bulk, error, integer, NULL, OK, type Reply, simple } from '../../src/resp/reply.js';
import { RespServer } from '../../src/resp/server.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { realEnv } from '../../testkit/real-env.js';

const values = new Map<string, Buffer>();
const counters = new Map<string, number>();

const COMMANDS: Readonly<Record<string, (argv: readonly Buffer[]) => Reply>> = {
  // Copy the value. The argument is a view of the socket's read buffer and would keep all of it alive.
  SET: (argv) => {
    values.set(argv[1]!.toString('latin1'), Buffer.from(argv[2]!));
    return OK;
  },
  GET: (argv) => {
    const value = values.get(argv[1]!.toString('latin1'));
    return value === undefined ? NULL : bulk(value);
  },
  INCR: (argv) => {
    const key = argv[1]!.toString('latin1');
    const value = (counters.get(key) ?? 0) + 1;
    counters.set(key, value);
    return integer(value);
  },
  PING: () => simple('PONG'),
};

const handler: RequestHandler = {
  execute: (argv, reply) => {
    const run = COMMANDS[argv[0]!.toString('latin1').toUpperCase()];
    reply(run === undefined ? error('ERR unknown command') : run(argv));
    return 'resume';
  },
  closed: () => {},
};

let connections = 0;
const server = new RespServer({
  memory: new ClientMemory(realEnv),
  host: '127.0.0.1',
  port: Number(process.argv[2] ?? 0),
  maxClients: 10_000,
  limits: DEFAULT_CONNECTION_LIMITS,
  env: systemEnv(silentLog),
  nextConnectionId: () => ++connections,
  open: () => handler,
});
await server.listen();
console.log(`port ${server.port}: ready`);
