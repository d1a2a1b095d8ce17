/**
 * Tracks the open gRPC connections of a process, in both directions, so that they can be closed when their
 * CA is no longer trusted. TLS itself checks a certificate only during the handshake.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { TLSSocket } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';

/** A connection that is older than this many certificates is closed by a rotation, and then reconnects. */
const OWN_CERTIFICATES_MAX = 16;

interface Restriction {
  readonly ca: X509Certificate;
  readonly exempt: ReadonlySet<string>;
}

export class ConnectionRegistry {
  /** The peer's certificate for each connection, in DER format. */
  private readonly sockets = new Map<TLSSocket, Buffer>();
  private restriction: Restriction | undefined;
  private own: readonly string[] = [];

  /** Fingerprints of the certificates that this process has presented, which its connections may still use. */
  get ownFingerprints(): readonly string[] {
    return this.own;
  }

  addOwnCertificate(pem: Buffer): void {
    const fingerprints = new Set([...this.own, fingerprint(new X509Certificate(pem).raw)]);
    this.own = [...fingerprints].slice(-OWN_CERTIFICATES_MAX);
  }

  /**
   * Registers a connection whose handshake has succeeded. Closes it and returns false if its CA was revoked
   * during the handshake.
   */
  admit(socket: TLSSocket): boolean {
    const certificate: Buffer | undefined = socket.getPeerCertificate()?.raw;
    if (certificate === undefined || !this.isAllowed(certificate)) {
      socket.destroy();
      return false;
    }
    this.sockets.set(socket, certificate);
    socket.once('close', () => this.sockets.delete(socket));
    return true;
  }

  /** Wraps channel credentials so that their connections are registered. */
  track(credentials: ChannelCredentials): ChannelCredentials {
    const tracked = Object.create(credentials) as ChannelCredentials;
    tracked._createSecureConnector = (target, options, callCredentials) => {
      const connector = credentials._createSecureConnector(target, options, callCredentials);
      const connect = connector.connect.bind(connector);
      connector.connect = async (tcpSocket) => {
        const result = await connect(tcpSocket);
        if (result.socket instanceof TLSSocket && !this.admit(result.socket))
          throw new Error("the server's certificate is no longer trusted");
        return result;
      };
      return connector;
    };
    return tracked;
  }

  /**
   * Closes every connection whose peer certificate was not issued by `caPem`, unless it has one of the
   * `exempt` fingerprints. Returns the number of closed connections. A second call for the same CA has no
   * effect.
   */
  restrictTo(caPem: string, exempt: readonly string[]): number {
    const ca = new X509Certificate(caPem);
    if (this.restriction?.ca.raw.equals(ca.raw)) return 0;
    this.restriction = { ca, exempt: new Set([...exempt, ...this.own]) };
    const untrusted = [...this.sockets].filter(([, certificate]) => !this.isAllowed(certificate));
    for (const [socket] of untrusted) socket.destroy();
    return untrusted.length;
  }

  /** Must be called when the set of trusted CAs changes. */
  liftRestriction(): void {
    this.restriction = undefined;
  }

  private isAllowed(certificate: Buffer): boolean {
    if (this.restriction === undefined) return true;
    const { ca, exempt } = this.restriction;
    return exempt.has(fingerprint(certificate)) || new X509Certificate(certificate).verify(ca.publicKey);
  }
}

function fingerprint(der: Buffer): string {
  return createHash('sha256').update(der).digest('base64url');
}
