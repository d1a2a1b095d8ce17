/** Who gets in: the rule for listening, the token, and mutual TLS with real certificates. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Metadata, Server } from '@grpc/grpc-js';
import { AdminClient } from '../../src/rpc/admin/admin-client.js';
import {
  hostPort,
  isLoopback,
  loadSecurity,
  requireSafeListen,
  type Security,
} from '../../src/rpc/security/credentials.js';
import { watchSecretFiles } from '../../src/rpc/security/secret-files.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { until } from '../../testkit/wait.js';
import { joinAll, loopbackEnv, startNode, textsOf, ups } from './loopback.js';

test('loopback is told from the rest', () => {
  for (const host of ['127.0.0.1', '127.1.2.3', 'localhost', '::1', '[::1]', '::ffff:127.0.0.1']) {
    assert.ok(isLoopback(host), host);
  }
  for (const host of ['0.0.0.0', '::', '10.0.0.1', '127.0.0.1.example.org', 'localhost.example.org', '']) {
    assert.ok(!isLoopback(host), host);
  }
});

test('beyond loopback only with a token or TLS, and the error says what to do', () => {
  const open = loadSecurity({});
  requireSafeListen(open, '127.0.0.1', 'the peer port');
  assert.throws(
    () => requireSafeListen(open, '0.0.0.0', 'the peer port'),
    /peer port.*0\.0\.0\.0.*cluster-token/,
  );
  requireSafeListen(loadSecurity({ clusterToken: 'secret' }), '0.0.0.0', 'the peer port');
});

test('only the right token is admitted', () => {
  const guarded = loadSecurity({ clusterToken: 'secret' });
  assert.ok(guarded.isAuthorized(guarded.callMetadata()));
  assert.ok(!guarded.isAuthorized(new Metadata()));
  assert.ok(!guarded.isAuthorized(loadSecurity({ clusterToken: 'Secret' }).callMetadata()));
  assert.ok(
    loadSecurity({}).isAuthorized(guarded.callMetadata()),
    'a token that nobody asked for does no harm',
  );
});

test('a token that can not travel in a header is refused, and not shown', () => {
  for (const clusterToken of ['', ' ', 'with space', 'tab\t', 'ümlaut']) {
    assert.throws(
      () => loadSecurity({ clusterToken }),
      (error: Error) =>
        /cluster-token/.test(error.message) &&
        (clusterToken.trim() === '' || !error.message.includes(clusterToken)),
    );
  }
});

test('a token is changed without a moment at which two processes refuse each other', () => {
  const [one, other] = [loadSecurity({ clusterToken: 'old' }), loadSecurity({ clusterToken: 'old' })];
  const understand = (): boolean =>
    one.isAuthorized(other.callMetadata()) && other.isAuthorized(one.callMetadata());
  for (const step of ['old\nnew', 'new\nold', 'new']) {
    assert.ok(one.renewToken(step));
    assert.ok(understand(), `one is at ${JSON.stringify(step)}, the other is not`);
    assert.ok(other.renewToken(step));
    assert.ok(understand(), step);
    assert.equal(other.renewToken(step), false);
  }
  assert.ok(!one.isAuthorized(loadSecurity({ clusterToken: 'old' }).callMetadata()));
  for (const bad of ['', 'with space', 'a\nb\nc']) assert.throws(() => one.renewToken(bad), /cluster-token/);
  assert.ok(understand(), 'what can not be used changes nothing');
});

test('a missing certificate is named', () => {
  const tls = { certFile: '/nowhere/cert.pem', keyFile: '/nowhere/key.pem', caFile: '/nowhere/ca.pem' };
  assert.throws(() => loadSecurity({ tls }), /tls\.caFile: cannot read \/nowhere\/ca\.pem: ENOENT/);
});

test('addresses are written as gRPC reads them', () => {
  assert.equal(hostPort('10.0.0.1', 5), '10.0.0.1:5');
  assert.equal(hostPort('::1', 5), '[::1]:5');
  assert.equal(hostPort('[::1]', 5), '[::1]:5');
});

const openssl = spawnSync('openssl', ['version']).status === 0;

test('mutual TLS: the cluster speaks, and neither a stranger nor a plain connection is heard', {
  timeout: 30_000,
  skip: openssl ? false : 'needs openssl',
}, async (t) => {
  const directory = temporaryDirectory(t);
  const ours = { tls: certificate(directory, 'ours') };
  const theirs = { tls: certificate(directory, 'theirs') };
  const [one, two] = [await startNode(1, { security: ours }), await startNode(2, { security: ours })];
  const [stranger, plain] = [await startNode(3, { security: theirs }), await startNode(4)];
  t.after(async () => {
    for (const node of [one, two, stranger, plain]) await node.close();
  });
  await joinAll(one, two);
  stranger.transport.setPeers([one.address]);
  plain.transport.setPeers([one.address]);
  one.transport.send(2, 'sync', Buffer.from('hello'));
  await until(() => textsOf(two, 'sync').includes('hello'));
  two.transport.send(1, 'ack', Buffer.from('heard'));
  await until(() => textsOf(one, 'ack').includes('heard'));
  assert.equal(ups(stranger) + ups(plain), 0);
});

test('certificates of another authority count from when their files hold them, without a restart', {
  timeout: 30_000,
  skip: openssl ? false : 'needs openssl',
}, async (t) => {
  const directory = temporaryDirectory(t);
  const [old, next] = [certificate(directory, 'old'), certificate(directory, 'next')];
  const [one, two] = [
    await startNode(1, { security: { tls: old } }),
    await startNode(2, { security: { tls: next } }),
  ];
  const endSecretFiles = watchSecretFiles(
    { tlsCertFile: old.certFile, tlsKeyFile: old.keyFile, tlsCaFile: old.caFile },
    one.security,
    { ...loopbackEnv(), after: (_delayMs, run) => loopbackEnv().after(10, run) },
  );
  t.after(async () => {
    endSecretFiles();
    for (const node of [one, two]) await node.close();
  });
  const joined = joinAll(one, two);
  writeFileSync(old.keyFile, 'no key');
  copyFileSync(next.caFile, old.caFile);
  copyFileSync(next.certFile, old.certFile);
  copyFileSync(next.keyFile, old.keyFile);
  await joined;
});

test('a command without TLS at a PM with it, and the other way round, is told what to change', {
  skip: openssl ? false : 'needs openssl',
}, async (t) => {
  const directory = temporaryDirectory(t);
  const secure = loadSecurity({ tls: certificate(directory, 'ours') });
  const stranger = loadSecurity({ tls: certificate(directory, 'theirs') });
  const plain = loadSecurity({});
  const reply = async (server: Security, client: Security): Promise<string> => {
    const pm = new Server();
    const port = await new Promise<number>((resolve) =>
      pm.bindAsync('127.0.0.1:0', server.serverCredentials, (_reason, bound) => resolve(bound)),
    );
    const admin = new AdminClient({ addresses: [`127.0.0.1:${port}`], security: client, env: realEnv });
    const said = await admin.listNodes().then(
      () => 'nothing',
      (reason: Error) => reason.message,
    );
    admin.close();
    pm.forceShutdown();
    return said;
  };
  assert.match(
    await reply(secure, plain),
    /^the PM at 127\.0\.0\.1:\d+ may require TLS; specify --tls-cert-file/,
  );
  assert.match(await reply(plain, secure), /does not use TLS; omit --tls-cert-file/);
  assert.match(await reply(secure, stranger), /certificate verification failed/);
});

/** An authority called `name` and one certificate for 127.0.0.1 that it signed. */
function certificate(directory: string, name: string) {
  const path = (suffix: string) => join(directory, `${name}-${suffix}`);
  const run = (...args: string[]) => execFileSync('openssl', args, { stdio: 'ignore' });
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  run(
    'req',
    '-x509',
    ...newKey,
    '-days',
    '2',
    '-subj',
    `/CN=${name}`,
    '-keyout',
    path('ca.key'),
    '-out',
    path('ca.pem'),
  );
  run('req', ...newKey, '-subj', '/CN=node', '-keyout', path('node.key'), '-out', path('node.csr'));
  writeFileSync(path('extensions'), 'subjectAltName=IP:127.0.0.1\n');
  const signing = [
    '-CA',
    path('ca.pem'),
    '-CAkey',
    path('ca.key'),
    '-CAcreateserial',
    '-extfile',
    path('extensions'),
  ];
  run('x509', '-req', '-days', '2', '-in', path('node.csr'), ...signing, '-out', path('node.pem'));
  return { certFile: path('node.pem'), keyFile: path('node.key'), caFile: path('ca.pem') };
}
