/**
 * Tests the dashboard's access control over real HTTP. It follows the rules of the admin API and never
 * accepts requests from another site's page.
 */
import assert from 'node:assert/strict';
import { type IncomingHttpHeaders, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import type { Overview, SessionView } from '../../src/pm/dashboard/wire.js';
import { freePorts } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';
import { type RunningPm, startTestNodes, startTestPm } from '../pm/grpc-harness.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';

interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

interface RequestOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: object;
}

/** Sends a request without `fetch`, which does not allow setting the headers that these tests need. */
function send(
  pm: RunningPm,
  path: string,
  { method = 'GET', headers = {}, body }: RequestOptions = {},
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port: pm.httpPort, path, method, headers, agent: false };
    const call = request(options, async (response) => {
      resolve({ status: response.statusCode!, headers: response.headers, body: await text(response) });
    });
    call.once('error', reject);
    call.end(body && JSON.stringify(body));
  });
}

/** Returns the headers that the dashboard's own page sends. */
async function sameOriginHeaders(pm: RunningPm, cookie = ''): Promise<Readonly<Record<string, string>>> {
  const { body } = await send(pm, '/board/api/session', { headers: { cookie } });
  const { token } = JSON.parse(body) as SessionView;
  return { origin: `http://127.0.0.1:${pm.httpPort}`, 'x-talus-board': token, cookie };
}

test('the page is served, other origins can neither read nor frame it, and /metrics still works', async (context) => {
  const pm = await startTestPm(context);
  assert.equal((await send(pm, '/')).headers.location, '/board/');
  const page = await send(pm, '/board/');
  assert.equal(page.status, 200);
  assert.match(page.body, /<title>Talus Dashboard<\/title>/);
  assert.match(`${page.headers['content-security-policy']}`, /script-src 'self';.*frame-ancestors 'none'/);
  assert.equal(page.headers['access-control-allow-origin'], undefined);
  assert.equal((await send(pm, '/board/../package.json')).status, 404);
  assert.match((await send(pm, '/metrics')).body, /^talus_pm_leading \d$/m);
  assert.equal((await send(pm, '/board/constructor')).status, 404);
  assert.equal((await send(pm, '/elsewhere')).status, 404);
});

test('only a same-origin request with the session token can make changes', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  startTestNodes(context, ['node-1', 'node-2', 'node-3'], { pms: [pm.address] });
  await eventually('a table', async () => (await pm.admin.listTables()).length === 1);
  const headers = await sameOriginHeaders(pm);
  const path = '/board/api/do/CreateTable';
  const create = (changes: Readonly<Record<string, string>>): Promise<Reply> =>
    send(pm, path, { method: 'POST', headers: { ...headers, ...changes }, body: { name: 'orders' } });
  for (const foreignHeaders of [
    { origin: 'http://example.org' },
    { origin: `http://127.0.0.1:${pm.httpPort + 1}` },
    { origin: 'null' },
    { 'x-talus-board': 'guessed' },
    { host: `example.org:${pm.httpPort}`, origin: `http://example.org:${pm.httpPort}` },
  ])
    assert.equal((await create(foreignHeaders)).status, 403, JSON.stringify(foreignHeaders));
  assert.equal((await send(pm, `${path}?name=orders`, { headers })).status, 404);
  assert.equal((await pm.admin.listTables()).length, 1);
  const created = await create({});
  assert.equal(created.status, 200, created.body);
  assert.deepEqual(
    (await pm.admin.listTables()).map(({ name }) => name),
    ['default', 'orders'],
  );
  const body = { table: 'default', user: 1 };
  const keys = await send(pm, '/board/api/keys', { method: 'POST', headers, body });
  assert.deepEqual([keys.status, keys.body], [400, '{"error":"user: expected a string"}']);
  const again = await create({});
  assert.equal(again.status, 409);
  assert.match(again.body, /table \\"orders\\" already exists/);
});

test('a dashboard without a login accepts only local host names, which prevents DNS rebinding', async (context) => {
  const pm = await startTestPm(context);
  const status = async (host: string): Promise<number> =>
    (await send(pm, '/board/api/session', { headers: { host } })).status;
  assert.deepEqual(
    await Promise.all(
      ['localhost', 'localhost:8080', '127.0.0.1:1', '[::1]:1', 'talus.example.org'].map(status),
    ),
    [200, 200, 200, 200, 403],
  );
});

test('the dashboard requires the cluster token if the admin API does, and logout ends the session', async (context) => {
  const pm = await startTestPm(context, { clusterToken: 'sesame', adminTokenRequired: true });
  await eventually('leading', () => pm.leadership.isLeading);
  const overview = (cookie: string): Promise<Reply> =>
    send(pm, '/board/api/overview', { headers: { cookie } });
  assert.equal((await overview('')).status, 401);
  const logIn = async (clusterToken: string): Promise<Reply> =>
    send(pm, '/board/api/login', {
      method: 'POST',
      headers: await sameOriginHeaders(pm),
      body: { clusterToken },
    });
  assert.equal((await logIn('wrong')).status, 401);
  const [set = ''] = (await logIn('sesame')).headers['set-cookie'] ?? [];
  assert.match(set, /; HttpOnly; SameSite=Strict$/);
  const cookie = set.split(';')[0]!;
  assert.equal((await overview(cookie)).status, 200);
  // The token of an unauthenticated session is not valid with another session's cookie.
  const mixed = { ...(await sameOriginHeaders(pm)), cookie };
  assert.equal((await send(pm, '/board/api/logout', { method: 'POST', headers: mixed })).status, 403);
  await send(pm, '/board/api/logout', { method: 'POST', headers: await sameOriginHeaders(pm, cookie) });
  assert.equal((await overview(cookie)).status, 401);
});

test("a follower PM shows the leader's view, and reports it if the leader is unreachable", async (context) => {
  const metadata = new SimMetadata(realEnv);
  const port = await freePorts([0, 1]);
  const leading = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('leading', () => leading.leadership.isLeading);
  const other = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('following', () => other.leadership.otherLeader !== undefined);
  startTestNodes(context, ['node-1', 'node-2', 'node-3'], { pms: [leading.address] });
  await eventually('nodes that are up, which only the leader knows', async () => {
    const { nodes } = JSON.parse((await send(other, '/board/api/overview')).body) as Overview;
    return nodes.filter(({ state }) => state === 'up').length === 3;
  });
  assert.equal((await send(other, '/board/api/nothing')).status, 404);

  const otherMetadata = new SimMetadata(realEnv);
  const advertise = `127.0.0.1:${port}`;
  const unreached = await startTestPm(context, { advertise }, otherMetadata.connect(realEnv));
  await eventually('leading', () => unreached.leadership.isLeading);
  const isolated = await startTestPm(context, {}, otherMetadata.connect(realEnv));
  await eventually('following', () => isolated.leadership.otherLeader !== undefined);
  const { body } = await send(isolated, '/board/api/overview');
  assert.deepEqual(JSON.parse(body), { leader: advertise, leadingBoard: '' });
});
