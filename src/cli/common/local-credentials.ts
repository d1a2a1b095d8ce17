/**
 * Supplies admin commands with the credentials of the local node, whichever member of the node's cluster they
 * connect to.
 *
 * The same machine may also be used to administer other clusters. For an address that the local node does not
 * know, a TLS handshake determines whether the server belongs to the node's cluster. The handshake sends
 * neither a client certificate nor the token, so another cluster never sees them.
 */
import { connect } from 'node:tls';
import { MEMBER_NAME } from '../../rpc/security/credentials.js';
import { environmentName } from '../../runtime/config.js';
import { readPemFile } from '../../runtime/config-parsing.js';
import { findLocalMembership, type LocalMembership } from '../config/node-directory.js';

type Options = Readonly<Record<string, unknown>>;

const TOKEN_OPTIONS = ['clusterToken', 'clusterTokenFile'];
const TLS_OPTIONS = ['tlsCertFile', 'tlsKeyFile', 'tlsCaFile'];
const HANDSHAKE_TIMEOUT_MS = 3000;

/** Returns true if a flag or an environment variable sets any of the given options. */
export function isOptionSet(options: Options, keys: readonly string[]): boolean {
  return keys.some((key) => options[key] !== undefined || process.env[environmentName(key)] !== undefined);
}

export function hasCredentials(options: Options): boolean {
  return isOptionSet(options, [...TOKEN_OPTIONS, ...TLS_OPTIONS]);
}

/** Returns the local node's token file and TLS files, except those that the operator has set. */
export function missingCredentials(local: LocalMembership, options: Options): Options {
  const { clusterTokenFile, tlsCertFile, tlsKeyFile, tlsCaFile } = local;
  return {
    ...(!isOptionSet(options, TOKEN_OPTIONS) && { clusterTokenFile }),
    ...(!isOptionSet(options, TLS_OPTIONS) && { tlsCertFile, tlsKeyFile, tlsCaFile }),
  };
}

/**
 * Returns the credentials that are missing from `options` if the first reachable address belongs to the local
 * node's cluster. Otherwise returns none.
 */
export async function localCredentialsFor(addresses: readonly string[], options: Options): Promise<Options> {
  if (isOptionSet(options, TOKEN_OPTIONS) && isOptionSet(options, TLS_OPTIONS)) return {};
  const local = await tryFindLocalMembership();
  if (local === undefined) return {};
  for (const address of addresses) {
    const peer = await identifyPeer(local, address);
    if (peer !== 'unreachable') return peer === 'member' ? missingCredentials(local, options) : {};
  }
  return {};
}

/**
 * Like `findLocalMembership`, but prints a warning instead of failing. An invalid local node.yaml must not
 * block commands for another cluster.
 */
export function tryFindLocalMembership(): Promise<LocalMembership | undefined> {
  return findLocalMembership().catch((error: Error) => {
    process.stderr.write(`talus: ignoring the local node's credentials: ${error.message}\n`);
    return undefined;
  });
}

type PeerKind = 'member' | 'foreign' | 'unreachable';

/**
 * Determines whether the server at `address` belongs to the local node's cluster, by checking its certificate
 * against the cluster's CA.
 */
export async function identifyPeer({ pm, tlsCaFile }: LocalMembership, address: string): Promise<PeerKind> {
  if (pm.includes(address)) return 'member';
  const [, host, port] = /^\[?(.+?)\]?:(\d{1,5})$/.exec(address) ?? [];
  if (tlsCaFile === undefined || host === undefined || Number(port) > 65_535) return 'unreachable';
  // Only the issuer matters here. The command's actual connection verifies the server name.
  const trust = { ca: readPemFile(tlsCaFile), checkServerIdentity: () => undefined };
  const socket = connect({
    host,
    port: Number(port),
    servername: MEMBER_NAME,
    ALPNProtocols: ['h2'],
    ...trust,
  });
  return new Promise<PeerKind>((resolve) => {
    let failure: PeerKind = 'unreachable';
    socket.once('connect', () => {
      failure = 'foreign';
    });
    socket.once('secureConnect', () => resolve('member'));
    socket.on('error', () => resolve(failure));
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => resolve(failure));
  }).finally(() => socket.destroy());
}
