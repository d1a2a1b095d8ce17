/** Asks a running build of the previous release for the names that programs can use, and checks that this build has them all. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { buildReleased, NO_RELEASES, PREVIOUS_RELEASE } from '../../testkit/released-build.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { listCommandLines } from '../formats/command-lines.js';

/** A server cannot list its routes. `formats/declared.ts` checks the shapes of their responses. */
const NODE_ROUTES = ['/metrics', '/healthz', '/readyz'];
const PM_ROUTES = [
  ...NODE_ROUTES,
  '/',
  ...['session', 'overview', 'slots', 'heat', 'commands'].map((view) => `/board/api/${view}?table=default`),
];
const POSTED_ROUTES = ['keys', 'value', 'indexes', 'search', 'login', 'logout'].map(
  (name) => `/board/api/${name}`,
);

async function listRoutes(
  origin: string,
  paths: readonly string[],
  init: RequestInit = {},
): Promise<string[]> {
  const found = [];
  for (const path of paths) {
    const { status, headers, body } = await fetch(origin + path, { ...init, redirect: 'manual' });
    await body?.cancel();
    assert.ok(![403, 404].includes(status), `${path} returned ${status}`);
    found.push(`${path} ${status} ${headers.get('content-type')}`);
  }
  return found;
}

async function listMetrics(origin: string): Promise<string[]> {
  return (await (await fetch(`${origin}/metrics`)).text()).match(/^# TYPE .*/gm) ?? [];
}

async function listNames(program: string): Promise<Record<string, readonly string[]>> {
  const load = (path: string) => import(pathToFileURL(join(program, '../../dist/src', path)).href);
  const cluster = await TalusCluster.start({ nodes: 1, program });
  try {
    const [node, pm] = [`http://127.0.0.1:${cluster.httpPort(1)}`, `http://127.0.0.1:${cluster.pmPort + 1}`];
    const client = await cluster.connect();
    const { token } = (await (await fetch(`${pm}/board/api/session`)).json()) as { token: string };
    const post = {
      method: 'POST',
      body: '{}',
      headers: { origin: pm, 'x-talus-board': token, 'content-type': 'application/json' },
    };
    const names = {
      'subcommands, flags and settings': listCommandLines(
        await (await load('cli/program.js')).createProgram(),
      ),
      exports: Object.keys(await load('index.js')),
      'methods of the admin client': Object.getOwnPropertyNames(
        (await load('rpc/admin/admin-client.js')).AdminClient.prototype,
      ),
      commands: (await client.query('COMMAND', 'LIST')) as string[],
      'CONFIG parameters': ((await client.query('CONFIG', 'GET', '*')) as string[]).filter(
        (_, at) => at % 2 === 0,
      ),
      'INFO fields': String(await client.query('INFO')).match(/^\w+(?=:)/gm) ?? [],
      'routes of a node': await listRoutes(node, NODE_ROUTES),
      'routes of PM': [...(await listRoutes(pm, PM_ROUTES)), ...(await listRoutes(pm, POSTED_ROUTES, post))],
      'metrics of a node': await listMetrics(node),
      'metrics of PM': await listMetrics(pm),
    };
    client.close();
    return names;
  } finally {
    await cluster.stop();
  }
}

test('every name of the previous release still exists', async (context) => {
  const released = buildReleased(PREVIOUS_RELEASE);
  if (released === undefined) return context.skip(NO_RELEASES);
  const before = await listNames(released.program).finally(() => released.remove());
  const now = await listNames(join(packageRoot(), 'bin', 'talus.js'));
  for (const [kind, names] of Object.entries(before))
    await context.test(`${kind} (${names.length})`, () => {
      assert.ok(names.length > 0);
      assert.deepEqual(
        names.filter((name) => !now[kind]!.includes(name)),
        [],
      );
    });
});
