/**
 * Tests HTTP and HTTPS on the same admin port: both are served, a renewed certificate takes effect
 * immediately, and no connection delays shutdown.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { connect } from 'node:net';
import { test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { Registry } from 'prom-client';
import { createCa, issueCertificate } from '../../src/join/certificate-authority.js';
import { startOpsHttp } from '../../src/rpc/http/ops-http.js';
import type { ServerCertificate } from '../../src/rpc/http/same-port-tls.js';
import { MEMBER_NAME } from '../../src/rpc/security/credentials.js';

const host = '127.0.0.1';

test('one port serves requests with and without TLS, despite stalled or malformed connections', async () => {
  const ca = await createCa(Date.now());
  const issue = async (name: string): Promise<ServerCertificate> => {
    const { certificate, key } = await issueCertificate(ca, name, Date.now());
    return { cert: Buffer.from(certificate), key: Buffer.from(key) };
  };
  let current = await issue('first');
  const healthy = () => ({ ok: true, reasons: [] });
  const http = await startOpsHttp({
    host,
    port: 0,
    metrics: new Registry(),
    health: healthy,
    ready: healthy,
    certificate: () => current,
  });
  const { port } = http;
  const presentedName = async (): Promise<unknown> => {
    const request = get({
      host,
      port,
      path: '/healthz',
      ca: ca.certificate,
      servername: MEMBER_NAME,
      agent: false,
    });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    assert.equal(response.resume().statusCode, 200);
    return (response.socket as TLSSocket).getPeerCertificate().subject.CN;
  };
  const open = () =>
    connect(port, host)
      .on('error', () => {})
      .resume();
  const closed = (socket: ReturnType<typeof open>) => new Promise((resolve) => socket.once('close', resolve));
  const [silent, halfway] = [open(), open()];
  halfway.write(Buffer.from([0x16, 3]));
  await closed(open().end());
  await closed(open().end(Buffer.from('\x16 is no handshake')));

  assert.equal((await fetch(`http://${host}:${port}/readyz`)).status, 200);
  assert.equal(await presentedName(), 'first');
  current = await issue('renewed');
  assert.equal(await presentedName(), 'renewed');
  await Promise.all([closed(silent), closed(halfway), http.close()]);
});
