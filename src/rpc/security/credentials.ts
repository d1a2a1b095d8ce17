/**
 * Which callers may use this cluster's gRPC services: one rule for peers, placement and admin.
 *
 * Two means, alone or together: mutual TLS (each side shows a certificate of the cluster's own authority) and a cluster
 * token (a shared secret in the metadata of every call). Without either, only loopback may be listened on.
 *
 * So that the token can be changed process by process, two may be valid at once: one on each line, of which the first is sent.
 *
 * Without TLS the token is sent in clear: it keeps out other clusters and unknown callers, but not an attacker who reads the network.
 */
import { createHash, timingSafeEqual, X509Certificate } from 'node:crypto';
import { checkServerIdentity } from 'node:tls';
import { ChannelCredentials, Metadata, ServerCredentials } from '@grpc/grpc-js';
import { readPemFile } from '../../runtime/config-parsing.js';

/** Security settings of the configuration. */
export interface SecurityConfig {
  readonly tls?: TlsFiles | undefined;
  readonly clusterToken?: string | undefined;
}

/** PEM files. `caFile` holds the authority that signed every certificate of the cluster, and no other. */
export interface TlsFiles {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

/** A process' certificate and key, and the authority that it trusts, as PEM. */
export interface TlsIdentity {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

export interface Security {
  /** The present credentials: read them for each new channel. */
  readonly channelCredentials: ChannelCredentials;
  readonly serverCredentials: ServerCredentials;
  /** The present certificates; undefined without TLS. */
  readonly tls: TlsIdentity | undefined;
  /** End of this process's certificate, in milliseconds since 1970; undefined without TLS. */
  readonly certificateEndsMs: number | undefined;
  /** True when unknown callers are kept out: by a token, or mutual TLS. */
  readonly requiresAuth: boolean;
  /** New gRPC metadata with the token, if there is one. */
  callMetadata(): Metadata;
  /** Whether a call with this metadata has a valid token, if one is needed. Takes the same time for every wrong token. */
  isAuthorized(metadata: Metadata): boolean;
  /** Applies the token file's new content to later calls; those under way go on. False: nothing has changed. Throws as `loadSecurity`. */
  renewToken(text: string): boolean;
  /** Applies new certificates to later connections. False: nothing has changed. Throws as `loadSecurity`. */
  renewCertificates(next: TlsIdentity): boolean;
}

/**
 * A name in every certificate that Talus itself issues (join/certificate-authority.ts): it stands for a member of the cluster, whatever its address is.
 * Other certificates must name the address that was dialled.
 */
export const MEMBER_NAME = 'member.talus.internal';

const TOKEN_KEY = 'authorization';
const TOKEN_SCHEME = 'Bearer ';

/** Reads the files once; throws an Error of one line that names the file or the key. */
export function loadSecurity(config: SecurityConfig): Security {
  const { clusterToken } = config;
  let tokens = clusterToken === undefined ? [] : parseTokens(clusterToken);
  let expectedDigests = tokens.map((token) => digest(TOKEN_SCHEME + token));
  let transport = config.tls === undefined ? plainText() : mutualTls(readIdentity(config.tls), config.tls);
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
      return matches.includes(true);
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
      transport = mutualTls(next, config.tls);
      return true;
    },
  };
}

/** Names of these settings in every process's configuration, and on the command line. */
export interface SecuritySettings {
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
  readonly clusterToken?: string | undefined;
}

/** Like loadSecurity; also throws when only some of the TLS files are named. */
export function loadSecurityFromSettings(keys: SecuritySettings): Security {
  const { tlsCertFile: certFile, tlsKeyFile: keyFile, tlsCaFile: caFile, clusterToken } = keys;
  if (certFile !== undefined && keyFile !== undefined && caFile !== undefined) {
    return loadSecurity({ tls: { certFile, keyFile, caFile }, clusterToken });
  }
  if (certFile === undefined && keyFile === undefined && caFile === undefined)
    return loadSecurity({ clusterToken });
  throw new Error('tls-cert-file, tls-key-file and tls-ca-file must be set together: set all three or none');
}

/**
 * Throws unless `host` may be listened on: anywhere when guarded, else on loopback only.
 * `what` is for the message, e.g. `the peer port`.
 */
export function requireSafeListen(security: Security, host: string, portName: string): void {
  if (security.requiresAuth || isLoopback(host)) return;
  throw new Error(
    `${portName} would accept unauthenticated connections on ${host}: set cluster-token or tls (certFile, keyFile, caFile), or listen on 127.0.0.1`,
  );
}

/** Names other than `localhost` are not resolved: what they mean may change after the check. */
export function isLoopback(host: string): boolean {
  const unbracketed = host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;
  return (
    unbracketed === 'localhost' || unbracketed === '::1' || /^(::ffff:)?127(\.\d{1,3}){3}$/.test(unbracketed)
  );
}

/** `host:port` as gRPC and messages want it: IPv6 in brackets. */
export function hostPort(host: string, port: number): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]:${port}` : `${host}:${port}`;
}

const TOKENS_MAX = 2;

/** HTTP headers hold printable ASCII; a token of spaces would be trimmed on the way. */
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

/** `files` are named in error messages. */
function mutualTls(identity: TlsIdentity, files: TlsFiles): TransportSecurity {
  const { ca, cert, key } = identity;
  try {
    return {
      channelCredentials: ChannelCredentials.createSsl(ca, key, cert, {
        checkServerIdentity: checkClusterCertificate,
      }),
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

/** Checks a certificate that the authority has signed: it must name a member of the cluster, or the address. */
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

/** Digests have equal length, as timingSafeEqual needs it. */
function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
