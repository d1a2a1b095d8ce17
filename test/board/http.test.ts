/**
 * Who may use the board, over real HTTP: as the admin API has it, and never another site's page.
 */
import assert from 'node:assert/strict';
import { type IncomingHttpHeaders, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import type { Overview, SessionView } from '../../src/pm/dashboard/wire.js';
import { freePorts } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';
import { type RunningPm, startTestNodes, startTestPm } from '../pm/cluster.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';

interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

interface Sent {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: object;
}

/** Not `fetch`, which lets nobody choose the headers that matter here. */
function ask(pm: RunningPm, path: string, { method = 'GET', headers = {}, body }: Sent = {}): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port: pm.httpPort, path, method, headers, agent: false };
    const call = request(options, async (response) => {
      resolve({ status: response.statusCode!, headers: response.headers, body: await text(response) });
    });
    call.once('error', reject);
    call.end(body && JSON.stringify(body));
  });
}

/** What a page of the board sends with it. */
async function own(pm: RunningPm, cookie = ''): Promise<Readonly<Record<string, string>>> {
  const { body } = await ask(pm, '/board/api/session', { headers: { cookie } });
  const { token } = JSON.parse(body) as SessionView;
  return { origin: `http://127.0.0.1:${pm.httpPort}`, 'x-talus-board': token, cookie };
}

test('the page is there, nobody else may read or frame it, and /metrics stays', async (context) => {
  const pm = await startTestPm(context);
  assert.equal((await ask(pm, '/')).headers.location, '/board/');
  const page = await ask(pm, '/board/');
  assert.equal(page.status, 200);
  assert.match(page.body, /<title>Talus<\/title>/);
  assert.match(`${page.headers['content-security-policy']}`, /script-src 'self';.*frame-ancestors 'none'/);
  assert.equal(page.headers['access-control-allow-origin'], undefined);
  assert.equal((await ask(pm, '/board/../package.json')).status, 404);
  assert.match((await ask(pm, '/metrics')).body, /^talus_pm_leading \d$/m);
  assert.equal((await ask(pm, '/board/constructor')).status, 404);
  assert.equal((await ask(pm, '/elsewhere')).status, 404);
});

test('only a page of this very origin, with its token, changes anything', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  startTestNodes(context, ['node-1', 'node-2', 'node-3'], { pms: [pm.address] });
  await eventually('a table', async () => (await pm.admin.listTables()).length === 1);
  const headers = await own(pm);
  const path = '/board/api/do/CreateTable';
  const create = (changes: Readonly<Record<string, string>>): Promise<Reply> =>
    ask(pm, path, { method: 'POST', headers: { ...headers, ...changes }, body: { name: 'orders' } });
  for (const stranger of [
    { origin: 'http://example.org' },
    { origin: `http://127.0.0.1:${pm.httpPort + 1}` },
    { origin: 'null' },
    { 'x-talus-board': 'guessed' },
    { host: `example.org:${pm.httpPort}`, origin: `http://example.org:${pm.httpPort}` },
  ])
    assert.equal((await create(stranger)).status, 403, JSON.stringify(stranger));
  assert.equal((await ask(pm, `${path}?name=orders`, { headers })).status, 404);
  assert.equal((await pm.admin.listTables()).length, 1);
  const made = await create({});
  assert.equal(made.status, 200, made.body);
  assert.deepEqual(
    (await pm.admin.listTables()).map(({ name }) => name),
    ['default', 'orders'],
  );
  const body = { table: 'default', user: 1 };
  const keys = await ask(pm, '/board/api/keys', { method: 'POST', headers, body });
  assert.deepEqual([keys.status, keys.body], [400, '{"error":"user: expected text"}']);
  const again = await create({});
  assert.equal(again.status, 409);
  assert.match(again.body, /table \\"orders\\" already exists/);
});

test("no other name than this machine's can be turned to an open board", async (context) => {
  const pm = await startTestPm(context);
  const status = async (host: string): Promise<number> =>
    (await ask(pm, '/board/api/session', { headers: { host } })).status;
  assert.deepEqual(
    await Promise.all(
      ['localhost', 'localhost:8080', '127.0.0.1:1', '[::1]:1', 'talus.example.org'].map(status),
    ),
    [200, 200, 200, 200, 403],
  );
});

test('where the admin API asks for the cluster token, the board does, and forgets who logged out', async (context) => {
  const pm = await startTestPm(context, { clusterToken: 'sesame', adminTokenRequired: true });
  await eventually('leading', () => pm.leadership.isLeading);
  const overview = (cookie: string): Promise<Reply> =>
    ask(pm, '/board/api/overview', { headers: { cookie } });
  assert.equal((await overview('')).status, 401);
  const logIn = async (clusterToken: string): Promise<Reply> =>
    ask(pm, '/board/api/login', { method: 'POST', headers: await own(pm), body: { clusterToken } });
  assert.equal((await logIn('wrong')).status, 401);
  const [set = ''] = (await logIn('sesame')).headers['set-cookie'] ?? [];
  assert.match(set, /; HttpOnly; SameSite=Strict$/);
  const cookie = set.split(';')[0]!;
  assert.equal((await overview(cookie)).status, 200);
  // The token of somebody who has not logged in doesn't go with another's cookie.
  const mixed = { ...(await own(pm)), cookie };
  assert.equal((await ask(pm, '/board/api/logout', { method: 'POST', headers: mixed })).status, 403);
  await ask(pm, '/board/api/logout', { method: 'POST', headers: await own(pm, cookie) });
  assert.equal((await overview(cookie)).status, 401);
});

test('a PM that does not lead shows what the leading one sees, and says so when that cannot be asked', async (context) => {
  const metadata = new SimMetadata(realEnv);
  const port = await freePorts([0, 1]);
  const leading = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('leading', () => leading.leadership.isLeading);
  const other = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('following', () => other.leadership.otherLeader !== undefined);
  startTestNodes(context, ['node-1', 'node-2', 'node-3'], { pms: [leading.address] });
  await eventually('nodes that are up, which only the leader knows', async () => {
    const { nodes } = JSON.parse((await ask(other, '/board/api/overview')).body) as Overview;
    return nodes.filter(({ state }) => state === 'up').length === 3;
  });
  assert.equal((await ask(other, '/board/api/nothing')).status, 404);

  const apart = new SimMetadata(realEnv);
  const advertise = `127.0.0.1:${port}`;
  const unreached = await startTestPm(context, { advertise }, apart.connect(realEnv));
  await eventually('leading', () => unreached.leadership.isLeading);
  const cutOff = await startTestPm(context, {}, apart.connect(realEnv));
  await eventually('following', () => cutOff.leadership.otherLeader !== undefined);
  const { body } = await ask(cutOff, '/board/api/overview');
  assert.deepEqual(JSON.parse(body), { leader: advertise, leadingBoard: '' });
});
