/**
 * A connection to a server, plain or TLS, and the reason in words when there is none.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { type ServerAddress, shown } from './server-address.js';

const CONNECT_MS_MAX = 10_000;

/** The server doesn't answer, or no longer: it may be tried again. */
export class LinkBroken extends Error {
  override readonly name = 'LinkBroken';
}

export function openSocket(address: ServerAddress): Promise<Socket> {
  const { host, port, isTls, tls } = address;
  return new Promise((resolve, reject) => {
    const socket = isTls
      ? connectTls({ host, port, ...tls, ...(isIP(host) === 0 && { servername: host }) })
      : connect({ host, port });
    const fail = (why: string): void => {
      socket.destroy();
      reject(new LinkBroken(`${shown(address)} can't be reached: ${why}`));
    };
    socket.setNoDelay(true).setTimeout(CONNECT_MS_MAX, () => fail(`no answer within ${CONNECT_MS_MAX} ms`));
    socket.once('error', (error: NodeJS.ErrnoException) => fail(reasonOf(error)));
    socket.once(isTls ? 'secureConnect' : 'connect', () => {
      socket.setTimeout(0).removeAllListeners('error').removeAllListeners('timeout');
      resolve(socket);
    });
  });
}

const WANTS_CERTIFICATE = 'it asks its clients for a certificate (--tls-cert-file, --tls-key-file)';
const UNKNOWN_AUTHORITY = 'its certificate is from an authority that is not known here (--tls-ca-file)';
const REASONS: Readonly<Record<string, string>> = {
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'its name is not found now',
  ECONNREFUSED: 'nothing listens there',
  ECONNRESET: 'it closed the connection',
  EHOSTUNREACH: 'no route leads there',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: WANTS_CERTIFICATE,
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE: WANTS_CERTIFICATE,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
  ERR_SSL_WRONG_VERSION_NUMBER: 'it does not speak TLS on that port',
};

export function reasonOf(error: NodeJS.ErrnoException): string {
  return REASONS[error.code ?? ''] ?? error.message;
}
