/** Opens a TCP or TLS connection to a server, and translates socket errors into readable messages. */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { formatAddress, type ServerAddress } from './server-address.js';

const CONNECT_TIMEOUT_MS = 10_000;

/** The server is unreachable or the connection was lost. The operation can be retried. */
export class LinkBroken extends Error {
  override readonly name = 'LinkBroken';
}

export function openSocket(address: ServerAddress): Promise<Socket> {
  const { host, port, isTls, tls } = address;
  return new Promise((resolve, reject) => {
    const socket = isTls
      ? connectTls({ host, port, ...tls, ...(isIP(host) === 0 && { servername: host }) })
      : connect({ host, port });
    const fail = (reason: string): void => {
      socket.destroy();
      reject(new LinkBroken(`cannot connect to ${formatAddress(address)}: ${reason}`));
    };
    socket
      .setNoDelay(true)
      .setTimeout(CONNECT_TIMEOUT_MS, () => fail(`timed out after ${CONNECT_TIMEOUT_MS} ms`));
    socket.once('error', (error: NodeJS.ErrnoException) => fail(describeSocketError(error)));
    socket.once(isTls ? 'secureConnect' : 'connect', () => {
      socket.setTimeout(0).removeAllListeners('error').removeAllListeners('timeout');
      resolve(socket);
    });
  });
}

const CLIENT_CERTIFICATE_REQUIRED =
  'the server requires a client certificate (use --tls-cert-file and --tls-key-file)';
const UNKNOWN_CA = "the server's certificate is signed by an unknown CA (use --tls-ca-file)";
const ERROR_DESCRIPTIONS: Readonly<Record<string, string>> = {
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'temporary failure in name resolution',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset by the server',
  EHOSTUNREACH: 'no route to host',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: CLIENT_CERTIFICATE_REQUIRED,
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE: CLIENT_CERTIFICATE_REQUIRED,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_CA,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_CA,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_CA,
  ERR_SSL_WRONG_VERSION_NUMBER: 'the server does not use TLS on this port',
};

export function describeSocketError(error: NodeJS.ErrnoException): string {
  return ERROR_DESCRIPTIONS[error.code ?? ''] ?? error.message;
}
