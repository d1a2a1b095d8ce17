/** A restored cluster keeps the security settings of its source, and warns about those that it cannot keep. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import type { Child } from '../../testkit/child.js';
import { runCli } from '../../testkit/in-process-cli.js';
import { BANNER } from '../../testkit/local-nodes.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';

type Access = Pick<RedisOptions, 'tls' | 'username' | 'password'>;

const group = new NodeGroup();
const port = await freePorts([0, 100, 200, 400, 500, 501]);
const pm = ['--pm', `127.0.0.1:${port + 500}`];
const INIT = ['init', '--host', '127.0.0.1', '--port', `${port}`, '--manager-port', `${port + 500}`];
const START = ['start', '--nodes', '1', '--port', `${port}`, '--pm-port', `${port + 500}`];
const [location, partialLocation] = [join(group.directory, 'all'), join(group.directory, 'orders')];
const password = 'the default password';

async function talus(id: string, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await group.talus(id, ...args);
  assert.equal(code, 0, stderr);
  return stdout;
}

async function launch(id: string, args: readonly string[], settings = {}): Promise<Child> {
  await group.kill(undefined, 'SIGTERM');
  const child = group.start(id, args, {
    showStderr: false,
    environment: { TALUS_DRAIN_NOTICE_MS: '0', ...settings },
  });
  await child.waitFor(args === START ? /: ready$/m : BANNER);
  return child;
}

async function restoreAndLaunch(id: string, from: string, args: readonly string[]): Promise<Child> {
  await talus(id, 'restore', from, '--data-dir', group.dataDir(id));
  return launch(id, args);
}

function query(options: Access, command: string, ...args: string[]): Promise<unknown> {
  const client = new Redis({
    host: '127.0.0.1',
    port,
    retryStrategy: () => null,
    enableReadyCheck: false,
    ...options,
  });
  return client
    .on('error', () => {})
    .call(command, ...args)
    .finally(() => client.disconnect());
}

/** Trusts the CA that the banner names. */
function tlsOf({ stdout }: Child): Access {
  assert.match(stdout, /--tls --cacert/);
  return { tls: { ca: readFileSync(/--cacert (\S+)/.exec(stdout)![1]!), servername: 'db.example' } };
}

async function assertProtected(child: Child): Promise<void> {
  await assert.rejects(query({ password }, 'GET', 'key'));
  await assert.rejects(query(tlsOf(child), 'GET', 'key'), /NOAUTH/);
  assert.equal(await query({ ...tlsOf(child), password }, 'GET', 'key'), 'value');
}

before(async () => {
  const source = await launch('source', [...INIT, '--client-tls', 'db.example'], {
    TALUS_ADMIN_TOKEN_REQUIRED: 'true',
    TALUS_DEFAULT_TABLE_PASSWORD: password,
    TALUS_SENTINEL_PASSWORD: 'the Sentinel password',
  });
  await query({ ...tlsOf(source), password }, 'SET', 'key', 'value');
  await talus('source', 'table', 'create', 'orders', '--replicas', '1');
  await talus('source', 'backup', location);
  await talus('source', 'backup', partialLocation, '--tables', 'orders');
});

after(() => group.stop('SIGTERM'));

test('talus start keeps client TLS, passwords and the need for the admin token', async () => {
  const child = await restoreAndLaunch('started', location, START);
  await assertProtected(child);
  assert.match(child.stderr, /warning: .*mutual TLS/);
  assert.match(child.stderr, /warning: .*sentinel-password-file/);
  assert.match((await runCli('status', ...pm)).stderr, /token/);
  await talus(
    'started',
    'backup',
    location,
    ...pm,
    '--cluster-token-file',
    join(group.dataDir('started'), 'cluster-token'),
  );
});

test('talus init keeps them too, even from the backup of a restored cluster', async () => {
  const child = await restoreAndLaunch('adopted', location, INIT);
  await assertProtected(child);
  assert.doesNotMatch(child.stderr, /mutual TLS/);
  assert.match(
    readFileSync(join(group.dataDir('adopted'), 'node.yaml'), 'utf8'),
    /^admin-token-required: true$/m,
  );
  await talus('adopted', 'backup', location);
});

test("a table that is restored without the default table still requires that table's password", async () => {
  const tls = tlsOf(await restoreAndLaunch('partial', partialLocation, INIT));
  await assert.rejects(query(tls, 'SELECT', 'orders'), /NOAUTH|NOPERM/);
  assert.equal(await query({ ...tls, username: 'orders', password }, 'DBSIZE'), 0);
  assert.equal(await query({ ...tls, password }, 'INCR', 'key'), 1);
});
