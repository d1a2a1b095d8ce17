/**
 * The client side of `talus join`: adds a new node to an existing cluster by using a join token.
 *
 * Joining takes two connections. The first only reads the server's certificate chain. If one of the
 * certificates matches the CA fingerprint in the token, the second connection trusts that CA and presents the
 * token's secret. The secret is therefore never sent to an unverified server.
 */
import { X509Certificate } from 'node:crypto';
import { connect, type DetailedPeerCertificate, type TLSSocket } from 'node:tls';
import { ChannelCredentials, Metadata, status } from '@grpc/grpc-js';
import { type CallerSecurity, GrpcClient, grpcErrorMessage } from '../rpc/grpc/grpc-client.js';
import { checkClusterCertificate } from '../rpc/security/credentials.js';
import type { Env } from '../runtime/env.js';
import { caFingerprint } from './certificate-authority.js';
import type { JoinToken } from './join-token.js';
import { type JoinRequest, type JoinResponse, joinService } from './join-wire.js';

export interface JoinResult extends JoinResponse {
  /** The `host:port` of the placement manager that responded. */
  readonly manager: string;
  /** This machine's address on the network through which it reaches the cluster. */
  readonly ownAddress: string;
}

const TIMEOUT_MS = 5000;

/** Tries each address until one accepts the join. Rejects with a one-line error for the operator. */
export async function joinCluster(
  joinToken: JoinToken,
  addresses: readonly string[],
  fields: Omit<JoinRequest, 'secret'>,
  env: Env,
): Promise<JoinResult> {
  const failures: string[] = [];
  for (const address of addresses) {
    try {
      return await joinAt(address, joinToken, fields, env);
    } catch (error) {
      if (error instanceof JoinRejected) throw error;
      failures.push(`${address}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  throw new Error(`cannot reach any node of the cluster: ${failures.join('; ')}`);
}

/**
 * The cluster rejected the join token or the node name. Its other nodes would do the same, so they are not
 * tried.
 */
class JoinRejected extends Error {
  override readonly name = 'JoinRejected';
}

async function joinAt(
  address: string,
  { fingerprint, secret }: JoinToken,
  fields: Omit<JoinRequest, 'secret'>,
  env: Env,
): Promise<JoinResult> {
  const probe = await fetchCertificates(address);
  const ca = probe.certificates.find((certificate) => caFingerprint(certificate).equals(fingerprint));
  if (ca === undefined)
    throw new Error(
      'this node belongs to a different cluster than the join token, or the token was revoked by `talus ca rotate`',
    );
  const client = new GrpcClient(joinService(), address, securityTrustingCa(ca));
  try {
    const request: JoinRequest = { host: probe.ownAddress, ...fields, secret };
    const response = await client.unary<JoinResponse>('Join', request, env.wallMs() + TIMEOUT_MS);
    return { ...response, manager: address, ownAddress: probe.ownAddress };
  } catch (error) {
    throw isJoinRejection(error)
      ? new JoinRejected(grpcErrorMessage(error))
      : new Error(grpcErrorMessage(error));
  } finally {
    client.close();
  }
}

function isJoinRejection(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return (
    code === status.UNAUTHENTICATED || code === status.ALREADY_EXISTS || code === status.FAILED_PRECONDITION
  );
}

function securityTrustingCa(ca: Buffer): CallerSecurity {
  const pem = Buffer.from(new X509Certificate(ca).toString());
  return {
    channelCredentials: ChannelCredentials.createSsl(pem, null, null, {
      checkServerIdentity: checkClusterCertificate,
    }),
    callMetadata: () => new Metadata(),
  };
}

interface ServerProbe {
  /** The certificate chain in DER format, from the server's own certificate to the root. */
  readonly certificates: readonly Buffer[];
  readonly ownAddress: string;
}

/** Fetches the server's certificate chain. Sends nothing but the TLS handshake. */
function fetchCertificates(address: string): Promise<ServerProbe> {
  const at = address.lastIndexOf(':');
  const host = address.slice(0, at).replace(/^\[(.*)\]$/, '$1');
  const port = Number(address.slice(at + 1));
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, rejectUnauthorized: false, ALPNProtocols: ['h2'] });
    const timer = setTimeout(
      () => socket.destroy(new Error(`connection timed out after ${TIMEOUT_MS} ms`)),
      TIMEOUT_MS,
    );
    socket.once('secureConnect', () => {
      const ownAddress = (socket.localAddress ?? '').replace(/^::ffff:/, '');
      resolve({ certificates: readCertificateChain(socket), ownAddress });
      socket.destroy();
    });
    socket.once('close', () => clearTimeout(timer));
    socket.once('error', (error: NodeJS.ErrnoException) => reject(new Error(describeConnectError(error))));
  });
}

function readCertificateChain(socket: TLSSocket): readonly Buffer[] {
  const chain: Buffer[] = [];
  let certificate: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true);
  while (certificate?.raw !== undefined && !chain.some((previous) => previous.equals(certificate!.raw))) {
    chain.push(certificate.raw);
    certificate = certificate.issuerCertificate;
  }
  return chain;
}

function describeConnectError({ code, message }: NodeJS.ErrnoException): string {
  switch (code) {
    case 'ECONNREFUSED':
      return "connection refused; check that Talus is running on that machine and that the address uses that node's manager-port";
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return 'cannot resolve the host name; use an IP address instead';
    case 'EHOSTUNREACH':
    case 'ENETUNREACH':
      return 'no route to that address';
    default:
      return /wrong version number|ECONNRESET|socket hang up|disconnected/i.test(`${code} ${message}`)
        ? 'the server does not use TLS, so it is not part of a cluster created by `talus init`'
        : message;
  }
}
