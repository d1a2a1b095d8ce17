/**
 * Tests of authentication: the rule for listen addresses, the cluster token, and mutual TLS with real
 * certificates.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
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
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { until } from '../../testkit/wait.js';
import { joinAll, loopbackEnv, startNode, textsOf, ups } from './loopback.js';

test('loopback addresses are distinguished from other addresses', () => {
  for (const host of ['127.0.0.1', '127.1.2.3', 'localhost', '::1', '[::1]', '::ffff:127.0.0.1']) {
    assert.ok(isLoopback(host), host);
  }
  for (const host of ['0.0.0.0', '::', '10.0.0.1', '127.0.0.1.example.org', 'localhost.example.org', '']) {
    assert.ok(!isLoopback(host), host);
  }
});

test('listening beyond loopback requires a token or TLS, and the error says so', () => {
  const open = loadSecurity({});
  requireSafeListen(open, '127.0.0.1', 'the peer port');
  assert.throws(
    () => requireSafeListen(open, '0.0.0.0', 'the peer port'),
    /peer port.*0\.0\.0\.0.*cluster-token/,
  );
  requireSafeListen(loadSecurity({ clusterToken: 'secret' }), '0.0.0.0', 'the peer port');
});

test('only the correct token is accepted', () => {
  const guarded = loadSecurity({ clusterToken: 'secret' });
  assert.ok(guarded.isAuthorized(guarded.callMetadata()));
  assert.ok(!guarded.isAuthorized(new Metadata()));
  assert.ok(!guarded.isAuthorized(loadSecurity({ clusterToken: 'Secret' }).callMetadata()));
  assert.ok(loadSecurity({}).isAuthorized(guarded.callMetadata()), 'an unneeded token is ignored');
});

test('a token that is invalid in a header is rejected, and not included in the error', () => {
  for (const clusterToken of ['', ' ', 'with space', 'tab\t', 'ümlaut']) {
    assert.throws(
      () => loadSecurity({ clusterToken }),
      (error: Error) =>
        /cluster-token/.test(error.message) &&
        (clusterToken.trim() === '' || !error.message.includes(clusterToken)),
    );
  }
});

test('a token can be rotated without two processes ever rejecting each other', () => {
  const [one, other] = [loadSecurity({ clusterToken: 'old' }), loadSecurity({ clusterToken: 'old' })];
  const acceptEachOther = (): boolean =>
    one.isAuthorized(other.callMetadata()) && other.isAuthorized(one.callMetadata());
  for (const step of ['old\nnew', 'new\nold', 'new']) {
    assert.ok(one.renewToken(step));
    assert.ok(acceptEachOther(), `one is at ${JSON.stringify(step)}, the other is not`);
    assert.ok(other.renewToken(step));
    assert.ok(acceptEachOther(), step);
    assert.equal(other.renewToken(step), false);
  }
  assert.ok(!one.isAuthorized(loadSecurity({ clusterToken: 'old' }).callMetadata()));
  for (const bad of ['', 'with space', 'a\nb\nc']) assert.throws(() => one.renewToken(bad), /cluster-token/);
  assert.ok(acceptEachOther(), 'an invalid token changes nothing');
});

test('the error for a missing certificate names the file', () => {
  const tls = { certFile: '/nowhere/cert.pem', keyFile: '/nowhere/key.pem', caFile: '/nowhere/ca.pem' };
  assert.throws(() => loadSecurity({ tls }), /tls\.caFile: cannot read \/nowhere\/ca\.pem: ENOENT/);
});

test('addresses are formatted as gRPC expects', () => {
  assert.equal(hostPort('10.0.0.1', 5), '10.0.0.1:5');
  assert.equal(hostPort('::1', 5), '[::1]:5');
  assert.equal(hostPort('[::1]', 5), '[::1]:5');
});

test('mutual TLS accepts cluster members, and rejects untrusted and plaintext peers', {
  timeout: 30_000,
  skip: reasonMissing('openssl'),
}, async (t) => {
  const directory = temporaryDirectory(t);
  const ours = { tls: certificate(directory, 'ours') };
  const theirs = { tls: certificate(directory, 'theirs') };
  const [one, two] = [await startNode(1, { security: ours }), await startNode(2, { security: ours })];
  const [untrusted, plain] = [await startNode(3, { security: theirs }), await startNode(4)];
  t.after(async () => {
    for (const node of [one, two, untrusted, plain]) await node.close();
  });
  await joinAll(one, two);
  untrusted.transport.setPeers([one.address]);
  plain.transport.setPeers([one.address]);
  one.transport.send(2, 'sync', Buffer.from('hello'));
  await until(() => textsOf(two, 'sync').includes('hello'));
  two.transport.send(1, 'ack', Buffer.from('heard'));
  await until(() => textsOf(one, 'ack').includes('heard'));
  assert.equal(ups(untrusted) + ups(plain), 0);
});

test('certificates from a new CA take effect without a restart', {
  timeout: 30_000,
  skip: reasonMissing('openssl'),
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

test('a TLS mismatch between a command and PM produces an error that says what to change', {
  skip: reasonMissing('openssl'),
}, async (t) => {
  const directory = temporaryDirectory(t);
  const secure = loadSecurity({ tls: certificate(directory, 'ours') });
  const untrusted = loadSecurity({ tls: certificate(directory, 'theirs') });
  const plain = loadSecurity({});
  const reply = async (server: Security, client: Security): Promise<string> => {
    const pm = new Server();
    const port = await new Promise<number>((resolve) =>
      pm.bindAsync('127.0.0.1:0', server.serverCredentials, (_reason, bound) => resolve(bound)),
    );
    const admin = new AdminClient({ addresses: [`127.0.0.1:${port}`], security: client, env: realEnv });
    const message = await admin.listNodes().then(
      () => 'nothing',
      (reason: Error) => reason.message,
    );
    admin.close();
    pm.forceShutdown();
    return message;
  };
  assert.match(
    await reply(secure, plain),
    /^the PM at 127\.0\.0\.1:\d+ may require TLS; specify --tls-cert-file/,
  );
  assert.match(await reply(plain, secure), /does not use TLS; omit --tls-cert-file/);
  assert.match(await reply(secure, untrusted), /certificate verification failed/);
});

/** Creates a CA called `name`, and a certificate for 127.0.0.1 that it signed. */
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
