/** HTTP and HTTPS on the port for operations: both are answered, a renewed certificate counts at once, and no connection holds up a stop. */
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

test('one port answers with and without TLS, whatever other connections do', async () => {
  const ca = await createCa(Date.now());
  const issue = async (name: string): Promise<ServerCertificate> => {
    const { certificate, key } = await issueCertificate(ca, name, Date.now());
    return { cert: Buffer.from(certificate), key: Buffer.from(key) };
  };
  let shown = await issue('first');
  const well = () => ({ ok: true, reasons: [] });
  const http = await startOpsHttp({
    host,
    port: 0,
    metrics: new Registry(),
    health: well,
    ready: well,
    certificate: () => shown,
  });
  const { port } = http;
  const nameShown = async (): Promise<unknown> => {
    const asked = get({
      host,
      port,
      path: '/healthz',
      ca: ca.certificate,
      servername: MEMBER_NAME,
      agent: false,
    });
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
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
  assert.equal(await nameShown(), 'first');
  shown = await issue('renewed');
  assert.equal(await nameShown(), 'renewed');
  await Promise.all([closed(silent), closed(halfway), http.close()]);
});
