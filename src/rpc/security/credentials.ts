/**
 * Authentication for the cluster's gRPC services. The same rules apply to the peer, placement and admin
 * services.
 *
 * There are two mechanisms, which can be used alone or together. With mutual TLS, each side presents a
 * certificate signed by the cluster's CA. With a cluster token, every call carries a shared secret in its
 * metadata. If neither is configured, a process may listen only on loopback.
 *
 * Two tokens can be valid at once, so that the token can be rotated one process at a time. They are given on
 * separate lines, and the first one is sent. An unexpired admin token (`admin-token.ts`) is also accepted.
 *
 * Without TLS, the token is sent in clear text. It keeps out other clusters and unknown callers, but not an
 * attacker who can read network traffic.
 */
import { createHash, timingSafeEqual, X509Certificate } from 'node:crypto';
import { checkServerIdentity } from 'node:tls';
import { ChannelCredentials, Metadata, ServerCredentials } from '@grpc/grpc-js';
import { readPemFile } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { isValidAdminToken } from './admin-token.js';
import { ConnectionRegistry } from './connection-registry.js';

/** The security settings of a process. */
export interface SecurityConfig {
  readonly tls?: TlsFiles | undefined;
  readonly clusterToken?: string | undefined;
}

/** Paths of PEM files. `caFile` must contain only the CA that signed all of the cluster's certificates. */
export interface TlsFiles {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

/** A process's certificate and private key, and the CA that it trusts, in PEM format. */
export interface TlsIdentity {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** The current credentials of a process, for making gRPC calls and for authenticating callers. */
export interface Security {
  /** The current credentials. They can be renewed, so read them again for each new channel. */
  readonly channelCredentials: ChannelCredentials;
  readonly serverCredentials: ServerCredentials;
  /** The current certificates, or undefined without TLS. */
  readonly tls: TlsIdentity | undefined;
  /** Expiry time of this process's certificate in Unix milliseconds, or undefined without TLS. */
  readonly certificateEndsMs: number | undefined;
  /** The accepted cluster tokens. The first one is sent. */
  readonly tokens: readonly string[];
  /** The open TLS connections that use these credentials. */
  readonly connections: ConnectionRegistry;
  /** True if callers must authenticate, with a token or with mutual TLS. */
  readonly requiresAuth: boolean;
  /** Returns new gRPC call metadata that contains the cluster token, if there is one. */
  callMetadata(): Metadata;
  /**
   * Returns true if the call metadata has a valid token, or if no token is required. The comparison takes
   * constant time.
   */
  isAuthorized(metadata: Metadata): boolean;
  /**
   * Switches to the tokens in `text` for future calls. Calls in progress are unaffected. Returns false if
   * nothing changed, and throws like `loadSecurity`.
   */
  renewToken(text: string): boolean;
  /**
   * Switches to new certificates for future connections. Returns false if nothing changed, and throws like
   * `loadSecurity`.
   */
  renewCertificates(next: TlsIdentity): boolean;
}

/**
 * The DNS name in every certificate that Talus issues itself (`join/certificate-authority.ts`). It identifies
 * a member of the cluster, regardless of its address. Any other certificate must match the dialed address.
 */
export const MEMBER_NAME = 'member.talus.internal';

const TOKEN_KEY = 'authorization';
const TOKEN_SCHEME = 'Bearer ';

/**
 * Loads the credentials, reading the files once. Throws a one-line error that names the offending file or
 * setting.
 */
export function loadSecurity(config: SecurityConfig): Security {
  const { clusterToken } = config;
  let tokens = clusterToken === undefined ? [] : parseTokens(clusterToken);
  let expectedDigests = tokens.map((token) => digest(TOKEN_SCHEME + token));
  const connections = new ConnectionRegistry();
  let transport =
    config.tls === undefined ? plainText() : mutualTls(readIdentity(config.tls), config.tls, connections);
  return {
    get channelCredentials() {
      return transport.channelCredentials;
    },
    get serverCredentials() {
      return transport.serverCredentials;
    },
    get tls() {
      return transport.tls;
    },
    get certificateEndsMs() {
      return transport.certificateEndsMs;
    },
    get tokens() {
      return tokens;
    },
    connections,
    requiresAuth: clusterToken !== undefined || config.tls !== undefined,
    callMetadata: () => {
      const metadata = new Metadata();
      if (tokens[0] !== undefined) metadata.set(TOKEN_KEY, TOKEN_SCHEME + tokens[0]);
      return metadata;
    },
    isAuthorized: (metadata) => {
      if (expectedDigests.length === 0) return true;
      const [presented] = metadata.get(TOKEN_KEY);
      if (typeof presented !== 'string') return false;
      const matches = expectedDigests.map((expectedDigest) =>
        timingSafeEqual(digest(presented), expectedDigest),
      );
      return matches.includes(true) || hasAdminToken(presented, tokens);
    },
    renewToken: (text) => {
      const next = parseTokens(text);
      if (next.join('\n') === tokens.join('\n')) return false;
      tokens = next;
      expectedDigests = next.map((token) => digest(TOKEN_SCHEME + token));
      return true;
    },
    renewCertificates: (next) => {
      if (config.tls === undefined || isSameIdentity(next, transport.tls!)) return false;
      const isSameCa = next.ca.equals(transport.tls!.ca);
      transport = mutualTls(next, config.tls, connections);
      if (!isSameCa) connections.liftRestriction();
      return true;
    },
  };
}

function hasAdminToken(header: string, tokens: readonly string[]): boolean {
  const nowMs = systemEnv(silentLog).wallMs();
  return (
    header.startsWith(TOKEN_SCHEME) && isValidAdminToken(header.slice(TOKEN_SCHEME.length), tokens, nowMs)
  );
}

/** The security settings as they are named in every process's configuration and on the command line. */
export interface SecuritySettings {
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
  readonly clusterToken?: string | undefined;
}

/** Like `loadSecurity`, but also throws if only some of the TLS files are specified. */
export function loadSecurityFromSettings(keys: SecuritySettings): Security {
  const { tlsCertFile: certFile, tlsKeyFile: keyFile, tlsCaFile: caFile, clusterToken } = keys;
  if (certFile !== undefined && keyFile !== undefined && caFile !== undefined) {
    return loadSecurity({ tls: { certFile, keyFile, caFile }, clusterToken });
  }
  if (certFile === undefined && keyFile === undefined && caFile === undefined)
    return loadSecurity({ clusterToken });
  throw new Error('tls-cert-file, tls-key-file and tls-ca-file must be set together');
}

/**
 * Throws if `host` is not a loopback address and callers are not authenticated. `portName` appears in the
 * error message, for example `the peer port`.
 */
export function requireSafeListen(security: Security, host: string, portName: string): void {
  if (security.requiresAuth || isLoopback(host)) return;
  throw new Error(
    `${portName} would accept unauthenticated connections on ${host}: set cluster-token-file, enable mutual TLS (tls-cert-file, tls-key-file and tls-ca-file), or listen on 127.0.0.1`,
  );
}

/** Throws if admin calls must present a token that does not exist, because every caller would be accepted. */
export function requireAdminToken(settings: {
  readonly adminTokenRequired: boolean;
  readonly clusterToken?: string | undefined;
}): void {
  if (settings.adminTokenRequired && settings.clusterToken === undefined)
    throw new Error('admin-token-required is set, but there is no cluster token: set cluster-token-file');
}

/**
 * Returns true for a loopback address or `localhost`. Other names are not resolved, because their addresses
 * may change after the check.
 */
export function isLoopback(host: string): boolean {
  const unbracketed = host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;
  return (
    unbracketed === 'localhost' || unbracketed === '::1' || /^(::ffff:)?127(\.\d{1,3}){3}$/.test(unbracketed)
  );
}

/** Formats `host:port` for gRPC and for messages, with an IPv6 address in brackets. */
export function hostPort(host: string, port: number): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]:${port}` : `${host}:${port}`;
}

const TOKENS_MAX = 2;

/**
 * Parses one token per line. Tokens must be printable ASCII without spaces, because they are sent in an HTTP
 * header, where spaces would be trimmed.
 */
function parseTokens(text: string): readonly string[] {
  const tokens = text.split(/\r?\n/).filter((line) => line !== '');
  if (tokens.length === 0 || !tokens.every((token) => /^[\x21-\x7e]+$/.test(token)))
    throw new Error(
      'cluster-token must be one or more printable ASCII characters without spaces (its value is not shown)',
    );
  if (tokens.length > TOKENS_MAX)
    throw new Error(`cluster-token has ${tokens.length} lines; expected one, or two during a token rotation`);
  return tokens;
}

type TransportSecurity = Pick<
  Security,
  'channelCredentials' | 'serverCredentials' | 'tls' | 'certificateEndsMs'
>;

function plainText(): TransportSecurity {
  return {
    channelCredentials: ChannelCredentials.createInsecure(),
    serverCredentials: ServerCredentials.createInsecure(),
    tls: undefined,
    certificateEndsMs: undefined,
  };
}

function readIdentity({ caFile, keyFile, certFile }: TlsFiles): TlsIdentity {
  return {
    ca: readPem('tls.caFile', caFile),
    key: readPem('tls.keyFile', keyFile),
    cert: readPem('tls.certFile', certFile),
  };
}

/** Creates mutual TLS credentials. `files` is used only in error messages. */
function mutualTls(
  identity: TlsIdentity,
  files: TlsFiles,
  connections: ConnectionRegistry,
): TransportSecurity {
  const { ca, cert, key } = identity;
  try {
    const credentials = ChannelCredentials.createSsl(ca, key, cert, {
      checkServerIdentity: checkClusterCertificate,
    });
    connections.addOwnCertificate(cert);
    return {
      channelCredentials: connections.track(credentials),
      serverCredentials: ServerCredentials.createSsl(ca, [{ private_key: key, cert_chain: cert }], true),
      tls: identity,
      certificateEndsMs: Date.parse(new X509Certificate(cert).validTo),
    };
  } catch (error) {
    throw new Error(
      `tls: cannot use the certificate ${files.certFile} with the key ${files.keyFile}: ${(error as Error).message}`,
    );
  }
}

/**
 * Checks the name in a server certificate that the CA has signed. It must match either `MEMBER_NAME` or the
 * dialed host.
 */
export const checkClusterCertificate: typeof checkServerIdentity = (host, certificate) =>
  checkServerIdentity(MEMBER_NAME, certificate) && checkServerIdentity(host, certificate);

function isSameIdentity(a: TlsIdentity, b: TlsIdentity): boolean {
  return a.ca.equals(b.ca) && a.cert.equals(b.cert) && a.key.equals(b.key);
}

function readPem(key: string, path: string): Buffer {
  try {
    return readPemFile(path);
  } catch (error) {
    throw new Error(`${key}: cannot read ${path}: ${(error as NodeJS.ErrnoException).code ?? error}`);
  }
}

/** Hashes a token, so that `timingSafeEqual` always compares buffers of equal length. */
function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
