/**
 * Long-running processes pick up new certificates, tokens and passwords from their files, for years and
 * whatever the clock does.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { connect } from 'node:tls';
import { Server, type sendUnaryData } from '@grpc/grpc-js';
import { withAdminClient } from '../../src/cli/common/admin-client.js';
import { targetAddress } from '../../src/cli/data-transfer/import.js';
import { RespClient } from '../../src/import-export/client/resp-client.js';
import { type CertificateAndKey, createCa, issueCertificate } from '../../src/join/certificate-authority.js';
import { renewCertificate, startCertificateRenewal } from '../../src/join/certificate-renewal.js';
import { watchClientTls } from '../../src/node/clients/auth/tls.js';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { OK } from '../../src/resp/reply.js';
import { RespServer, type RespServerOptions } from '../../src/resp/server.js';
import { adminService } from '../../src/rpc/admin/admin-wire.js';
import { listenGrpc } from '../../src/rpc/grpc/grpc-listener.js';
import { loadSecurityFromSettings } from '../../src/rpc/security/credentials.js';
import { watchSecretFiles } from '../../src/rpc/security/secret-files.js';
import { type Env, pause } from '../../src/runtime/env.js';
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
const NOW_MS = Date.now();

/** An Env whose wall clock the test sets, and whose timers all fire at `tick`. */
class ManualTime {
  wallMs = NOW_MS;
  readonly timers = new Set<() => void>();
  readonly env: Env = {
    ...realEnv,
    wallMs: () => this.wallMs,
    after: (_delayMs, run) => {
      this.timers.add(run);
      return { cancel: () => void this.timers.delete(run) };
    },
  };

  async tick(): Promise<void> {
    for (const run of [...this.timers]) {
      this.timers.delete(run);
      await run();
    }
  }
}

function keyFiles(t: TestContext) {
  const directory = temporaryDirectory(t);
  const files = {
    tlsCertFile: join(directory, 'cert'),
    tlsKeyFile: join(directory, 'key'),
    tlsCaFile: join(directory, 'ca'),
    tlsCaKeyFile: join(directory, 'ca-key'),
    clusterTokenFile: join(directory, 'token'),
  };
  const write = async (ca: CertificateAndKey, name = 'node', issuedMs = NOW_MS): Promise<void> => {
    const { certificate, key } = await issueCertificate(ca, name, issuedMs);
    writeFileSync(files.tlsCertFile, certificate);
    writeFileSync(files.tlsKeyFile, key);
    writeFileSync(files.tlsCaFile, ca.certificate);
    writeFileSync(files.tlsCaKeyFile, ca.key);
  };
  return { directory, files, write };
}

function isValidAt(pem: string | Buffer, timeMs: number): boolean {
  const { validFrom, validTo } = new X509Certificate(pem);
  return Date.parse(validFrom) <= timeMs && timeMs <= Date.parse(validTo);
}

async function startRespServer(t: TestContext, options: Partial<RespServerOptions>): Promise<RespServer> {
  const server = new RespServer({
    memory: new ClientMemory(realEnv),
    ...{ host: '127.0.0.1', port: 0, maxClients: 10, limits: DEFAULT_CONNECTION_LIMITS, env: realEnv },
    nextConnectionId: () => 1,
    open: () => ({ execute: () => 'resume', closed: () => {} }),
    ...options,
  });
  await server.listen();
  t.after(() => server.stop(0));
  return server;
}

test('for three years a process has a valid certificate and the current token, also after its clock was wrong', async (t) => {
  const { directory, files, write } = keyFiles(t);
  const time = new ManualTime();
  await write(await createCa(NOW_MS));
  writeFileSync(files.clusterTokenFile, 'first');
  const security = loadSecurityFromSettings({ ...files, clusterToken: 'first' });
  startCertificateRenewal(files, time.env);
  watchSecretFiles(files, security, time.env);
  const [names, timers] = [readdirSync(directory), time.timers.size];
  for (let month = 1; month <= 36; month++) {
    const wrongByMs = [0, 10 * YEAR_MS, 0, -50 * YEAR_MS, 0, -DAY_MS][month % 18] ?? 0;
    time.wallMs = NOW_MS + month * 30 * DAY_MS + wrongByMs;
    writeFileSync(files.clusterTokenFile, `token-${month}`);
    await time.tick();
    assert.deepEqual(security.callMetadata().get('authorization'), [`Bearer token-${month}`]);
    if (wrongByMs <= 0) assert.ok(isValidAt(security.tls!.cert, time.wallMs - wrongByMs), `month ${month}`);
  }
  assert.deepEqual([readdirSync(directory), time.timers.size], [names, timers]);
});

test('a cluster that was initialized with a wrong clock has valid certificates once the clock is corrected', async (t) => {
  for (const createdMs of [NOW_MS + 10 * YEAR_MS, DAY_MS]) {
    const { files, write } = keyFiles(t);
    await write(await createCa(createdMs), 'node', createdMs);
    assert.equal(await renewCertificate(files, NOW_MS), true);
    for (const file of [files.tlsCaFile, files.tlsCertFile]) assert.ok(isValidAt(readFileSync(file), NOW_MS));
  }
});

test('certificates pass strict verification, and a CA without a key identifier can still issue them', {
  skip: reasonMissing('openssl'),
}, async (t) => {
  const { files, write } = keyFiles(t);
  const openssl = (...args: string[]): string => execFileSync('openssl', args, { stdio: 'pipe' }).toString();
  const verify = (...flags: string[]) =>
    openssl('verify', ...flags, '-CAfile', files.tlsCaFile, files.tlsCertFile);
  const { key } = await createCa(NOW_MS).then(async (ca) => {
    await write(ca);
    return ca;
  });
  assert.match(verify('-x509_strict'), /: OK/);
  for (const id of ['none', '0123456789abcdef']) {
    const certificate = openssl(
      ...['req', '-x509', '-config', '/dev/null', '-key', files.tlsCaKeyFile, '-subj', '/CN=other'],
      ...['-addext', 'basicConstraints=critical,CA:true', '-addext', `subjectKeyIdentifier=${id}`],
      ...['-addext', 'authorityKeyIdentifier=none'],
    );
    await write({ certificate, key });
    assert.match(verify(), /: OK/, id);
  }
});

test('new clients get a replaced certificate once its key has been replaced too', async (t) => {
  const { files, write } = keyFiles(t);
  const [time, ca] = [new ManualTime(), await createCa(NOW_MS)];
  await write(ca, 'first');
  const tls = watchClientTls(
    { respTlsCertFile: files.tlsCertFile, respTlsKeyFile: files.tlsKeyFile },
    time.env,
  )!;
  const { port } = await startRespServer(t, { tls: tls.current });
  const presentedName = async (): Promise<string> => {
    await time.tick();
    const socket = connect({
      host: '127.0.0.1',
      port,
      ca: ca.certificate,
      servername: 'member.talus.internal',
    });
    await once(socket, 'secureConnect');
    const { subject } = socket.getPeerX509Certificate()!;
    socket.destroy();
    return subject;
  };
  const next = await issueCertificate(ca, 'second', NOW_MS);
  writeFileSync(files.tlsCertFile, next.certificate);
  assert.equal(await presentedName(), 'CN=first');
  writeFileSync(files.tlsKeyFile, next.key);
  assert.equal(await presentedName(), 'CN=second');
});

test('a running admin command reaches a server whose CA and token were replaced', {
  timeout: 60_000,
}, async (t) => {
  const { files, write } = keyFiles(t);
  const serve = async (clusterToken: string, port: number) => {
    await write(await createCa(NOW_MS));
    writeFileSync(files.clusterTokenFile, clusterToken);
    const security = loadSecurityFromSettings({ ...files, clusterToken });
    const server = new Server();
    server.addService(adminService(), {
      ListNodes: ({ metadata }: Call, done: sendUnaryData<object>) =>
        security.isAuthorized(metadata) ? done(null, { nodes: [] }) : done(new Error('wrong token')),
    });
    const listener = await listenGrpc(server, { host: '127.0.0.1', port, security, portName: 'the port' });
    t.after(() => listener.close());
    return listener;
  };
  const first = await serve('first', 0);
  await withAdminClient({ ...files, pm: [`127.0.0.1:${first.port}`] }, async (client) => {
    assert.deepEqual(await client.listNodes(), []);
    await first.close();
    await serve('second', first.port);
    await assert.rejects(client.listNodes());
    while ((await client.listNodes().catch(() => undefined)) === undefined) await pause(realEnv, 100);
  });
});

type Call = { readonly metadata: Parameters<ReturnType<typeof loadSecurityFromSettings>['isAuthorized']>[0] };

test('an import reads its password file for each connection, and keeps a password while the file is missing', async (t) => {
  const { clusterTokenFile: file } = keyFiles(t).files;
  const passwords: string[] = [];
  const { port } = await startRespServer(t, {
    open: () => ({
      execute: (argv, reply) => {
        if (String(argv[0]) === 'AUTH') passwords.push(String(argv.at(-1)));
        reply(OK);
        return 'resume';
      },
      closed: () => {},
    }),
  });
  writeFileSync(file, 'first');
  const address = targetAddress(`127.0.0.1:${port}`, {}, file);
  for (const change of [() => rmSync(file), () => writeFileSync(file, 'second')]) {
    change();
    (await RespClient.open(address)).close();
  }
  assert.deepEqual(passwords, ['first', 'second']);
});
