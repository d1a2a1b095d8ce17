/**
 * express-session with connect-redis: two web servers, each connected to a different node. A user who logs in
 * at one must be known at the other, immediately and at the end.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { createClient } from 'redis-6';

type Next = (error?: unknown) => void;
type Sessions = (request: IncomingMessage, response: ServerResponse, next: Next) => void;

/**
 * The parts of both libraries that this program uses. One has no type declarations, and the other's depend on
 * them.
 */
interface Libraries {
  readonly session: (options: {
    readonly store: object;
    readonly secret: string;
    readonly resave: boolean;
    readonly saveUninitialized: boolean;
  }) => Sessions;
  readonly RedisStore: new (options: { readonly client: object }) => object;
}

const require = createRequire(import.meta.url);
const session = require('express-session') as Libraries['session'];
const { RedisStore } = require('connect-redis') as Libraries;

const { REDIS_URL, OTHER_URL, ROUNDS } = process.env as Readonly<Record<string, string>>;

/** `GET /ann` logs Ann in, and `GET /` returns the logged-in user. */
async function serve(url: string): Promise<string> {
  const client = createClient({ url });
  client.on('error', (error) => console.error(error));
  await client.connect();
  const options = { secret: 'secret', resave: false, saveUninitialized: false };
  const sessions = session({ store: new RedisStore({ client }), ...options });
  const server = createServer((request, response) =>
    sessions(request, response, (error) => {
      if (error !== undefined) return fail(response, error);
      const { session } = request as unknown as { readonly session: { user?: string } };
      if (request.url !== '/') session.user = request.url!.slice(1);
      response.end(session.user ?? 'nobody');
    }),
  );
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A failure to save the session may be reported after the response has started. */
function fail(response: ServerResponse, error: unknown): void {
  console.error(error);
  if (!response.headersSent) response.statusCode = 500;
  response.end(String(error));
}

async function whoIs(server: string, cookie: string): Promise<string> {
  return (await fetch(server, { headers: { cookie } })).text();
}

const [here, there] = await Promise.all([serve(REDIS_URL!), serve(OTHER_URL!)]);
const cookies: string[] = [];
while (cookies.length < Number(ROUNDS)) {
  const user = `user-${cookies.length}`;
  const response = await fetch(`${here}/${user}`);
  const cookie = response.headers.getSetCookie()[0]?.split(';')[0] ?? '';
  const replies = [await response.text(), await whoIs(there!, cookie), await whoIs(here!, cookie)];
  if (replies.every((reply) => reply === user)) console.log('round', cookies.push(cookie));
  else console.log('again', replies.join(', '));
}
for (const [number, cookie] of cookies.entries()) {
  const user = await whoIs(there!, cookie);
  if (user !== `user-${number}`) throw new Error(`user-${number} is ${user}`);
}
process.exit();
