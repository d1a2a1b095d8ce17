/**
 * The layout of a data directory created by `talus init` or `talus join`, which holds the node's
 * configuration and the cluster's secrets. CLI commands on the same machine read these files to find and
 * authenticate to the cluster.
 *
 * - `node.yaml`: the configuration for `talus node --config`. Operators may add settings.
 * - `local-address`: the `advertise-host` from node.yaml, recorded once it has been seen on a local
 *   interface.
 * - `keys/node.pem`: the node's key and certificate, followed by the CA certificate.
 * - `keys/authority.pem`: the certificate of the CA that all processes in the cluster trust.
 * - `keys/authority-key.pem`: the CA's key, used to renew certificates and to admit new nodes.
 * - `keys/cluster-token`: the cluster token.
 */
import { accessSync, constants, existsSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { parseDocument } from 'yaml';
import type { NodeInfo, Topology } from '../../cluster/topology.js';
import { type CertificateAndKey, issueCertificate } from '../../join/certificate-authority.js';
import type { NodeConfig } from '../../node/config/config.js';
import { TOPOLOGY_FILE } from '../../node/identity/data-directory.js';
import { isWildcard, managerAddresses, ownManagerAddress } from '../../rpc/placement/manager-addresses.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { loadConfig } from '../../runtime/config.js';
import { writePrivateFile } from './config-file.js';
import { currentLocalAddress } from './local-address.js';

export interface NodePaths {
  readonly directory: string;
  /** The path of node.yaml. */
  readonly configFile: string;
  /** The path of the node's own key and certificate. */
  readonly nodePem: string;
  readonly ca: string;
  readonly caKey: string;
  readonly token: string;
}

/** The PM addresses and credentials of the cluster that this machine's node belongs to. */
export interface LocalMembership {
  readonly pm: readonly string[];
  readonly tlsCertFile: string | undefined;
  readonly tlsKeyFile: string | undefined;
  readonly tlsCaFile: string | undefined;
  readonly clusterTokenFile: string | undefined;
  readonly files: NodePaths;
}

/**
 * Returns the default data directory: a system-wide directory for root, and a per-user directory for anyone
 * else.
 */
export function defaultDataDirectory(): string {
  if (process.getuid?.() === 0) return SYSTEM_DATA_DIRECTORY;
  return join(process.env.XDG_DATA_HOME || join(homedir(), '.local', 'share'), 'talus');
}

const SYSTEM_DATA_DIRECTORY = '/var/lib/talus';

export function nodePaths(directory: string): NodePaths {
  const keyPath = (name: string): string => join(directory, 'keys', name);
  return {
    directory,
    configFile: join(directory, 'node.yaml'),
    nodePem: keyPath('node.pem'),
    ca: keyPath('authority.pem'),
    caKey: keyPath('authority-key.pem'),
    token: keyPath('cluster-token'),
  };
}

/** Returns the settings that point a node to its secret files. */
export function secretSettings(files: NodePaths): Readonly<Record<string, string>> {
  return {
    'cluster-token-file': files.token,
    'tls-cert-file': files.nodePem,
    'tls-key-file': files.nodePem,
    'tls-ca-file': files.ca,
    'tls-ca-key-file': files.caKey,
  };
}

export async function writeSecrets(
  files: NodePaths,
  ca: CertificateAndKey,
  {
    name,
    clusterToken,
    nowMs,
  }: { readonly name: string; readonly clusterToken: string; readonly nowMs: number },
): Promise<void> {
  const nodeCertificate = await issueCertificate(ca, name, nowMs);
  const contents = {
    [files.ca]: ca.certificate,
    [files.caKey]: ca.key,
    [files.token]: `${clusterToken}\n`,
    [files.nodePem]: nodeCertificate.key + nodeCertificate.certificate + ca.certificate,
  };
  for (const [path, text] of Object.entries(contents)) await writePrivateFile({ path, text });
}

/**
 * Returns the addresses and credentials of the cluster that this machine's node belongs to. Returns undefined
 * if `talus init` or `talus join` has not created a node here, or if another user owns it.
 */
export async function findLocalMembership(): Promise<LocalMembership | undefined> {
  const directories = [process.env.TALUS_DATA_DIR ?? defaultDataDirectory(), SYSTEM_DATA_DIRECTORY];
  const files = directories.map(nodePaths).find(({ nodePem }) => isReadable(nodePem));
  if (files === undefined) return undefined;
  const { nodeConfigSchema } = await import('../../node/config/config.js');
  const config = withCurrentAddress(loadConfig(nodeConfigSchema, { file: files.configFile }));
  const { tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile } = config;
  return { pm: knownPmAddresses(config), tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile, files };
}

/**
 * Returns the addresses (`host:port`) of the cluster's placement managers (PMs): first the local one, then
 * the others that the node knows about.
 */
export function knownPmAddresses(config: NodeConfig): readonly string[] {
  const { dataDir, manager, pm } = config;
  const localAddresses = manager ? [ownManagerAddress(config)] : [];
  return [...new Set([...localAddresses, ...managerAddresses(readKnownNodes(dataDir)), ...pm])];
}

/**
 * Returns the node's `pm` setting with `address` moved or added to the front. Keeps at most `SEEDS_MAX`
 * entries and drops the oldest.
 */
export function prependSeed(address: string, { configFile }: NodePaths): readonly string[] {
  const pm: unknown = existsSync(configFile)
    ? parseDocument(readFileSync(configFile, 'utf8')).toJS()?.pm
    : [];
  const known = [pm ?? []].flat().flatMap((entry) => String(entry).split(','));
  return [...new Set([address, ...known.map((entry) => entry.trim())])].slice(0, SEEDS_MAX);
}

const SEEDS_MAX = 8;
const LOCAL_ADDRESS_FILE = 'local-address';

/**
 * Returns the configuration, updated with the machine's current IP address. The advertised address is
 * replaced only if it once belonged to a local interface, because a host name or a NAT address is a
 * deliberate choice by the operator. The `machine` setting is also updated if it was derived from the
 * address.
 */
export function withCurrentAddress(config: NodeConfig): NodeConfig {
  const { dataDir, host, advertiseHost, machine, pm } = config;
  if (advertiseHost === undefined || !wasLocalAddress(config, advertiseHost)) return config;
  const nodes = readKnownNodes(dataDir);
  const peers = [...pm.map((seed) => seed.replace(/^\[|\]?:\d+$/g, '')), ...nodes.map((node) => node.host)];
  // Without a network, a single node can still serve local clients on loopback. In a larger cluster,
  // advertising loopback would mislead the peers once the network is up.
  const offline = nodes.length > 1 ? advertiseHost : '127.0.0.1';
  const address = isWildcard(host) ? (currentLocalAddress(advertiseHost, peers) ?? offline) : host;
  return { ...config, advertiseHost: address, machine: machine === advertiseHost ? address : machine };
}

/**
 * Detects whether the machine's address has changed. Call it on every node start. Returns the configuration
 * to run with, and appends messages for the log to `notes`.
 */
export async function detectAddress(config: NodeConfig, notes: string[]): Promise<NodeConfig> {
  const { dataDir, advertiseHost } = config;
  const isManagedNode = existsSync(nodePaths(dataDir).nodePem);
  if (!isManagedNode || advertiseHost === undefined || isIP(advertiseHost) === 0) return config;
  const isLocal = currentLocalAddress(advertiseHost, []) === advertiseHost;
  if (isLocal && readRecordedAddress(dataDir) !== advertiseHost) {
    // A full disk must not prevent the node from starting. The next start retries the write.
    await writePrivateFile({ path: join(dataDir, LOCAL_ADDRESS_FILE), text: `${advertiseHost}\n` }).catch(
      () => {},
    );
  }
  const current = withCurrentAddress(config);
  if (current.advertiseHost !== advertiseHost)
    notes.push(
      `this machine's address has changed: advertising ${current.advertiseHost} instead of ${advertiseHost}`,
    );
  else if (!isLocal)
    notes.push(
      `advertise-host ${advertiseHost} is not an address of this machine: if the address has changed, update node.yaml`,
    );
  return current;
}

/**
 * Returns true if the address once belonged to a local interface. Older versions did not record this, but
 * their `talus init` took the address from an interface and made it the only entry of `pm`.
 */
function wasLocalAddress({ dataDir, machine, pm, managerPort }: NodeConfig, address: string): boolean {
  if (isIP(address) === 0) return false;
  const recorded = readRecordedAddress(dataDir);
  if (recorded !== undefined) return recorded === address;
  return machine === address && pm.join() === hostPort(address, managerPort);
}

function readRecordedAddress(directory: string): string | undefined {
  const path = join(directory, LOCAL_ADDRESS_FILE);
  return isReadable(path) ? readFileSync(path, 'utf8').trim() : undefined;
}

/**
 * Returns the nodes in the last full topology that this node wrote to disk. Returns an empty list if the node
 * has not joined yet.
 */
function readKnownNodes(directory: string): readonly NodeInfo[] {
  try {
    return (JSON.parse(readFileSync(join(directory, TOPOLOGY_FILE), 'utf8')) as Topology).nodes;
  } catch {
    return [];
  }
}

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}
