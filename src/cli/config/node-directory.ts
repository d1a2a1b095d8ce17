/**
 * What `talus init` and `talus join` keep in a machine's data folder: the node's settings and the cluster's secrets. Commands that run on the
 * machine find them there.
 *
 *   node.yaml                settings, for `talus node --config`; people may add to them
 *   local-address            the `advertise-host` of node.yaml, once it was seen on one of the machine's interfaces
 *   keys/node.pem            the node's key and certificate, with that of the authority
 *   keys/authority.pem       the certificate authority that all processes of the cluster trust
 *   keys/authority-key.pem   its key, which renews certificates and lets machines in
 *   keys/cluster-token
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
  readonly configFile: string;
  readonly nodePem: string;
  readonly ca: string;
  readonly caKey: string;
  readonly token: string;
}

export interface LocalMembership {
  readonly pm: readonly string[];
  readonly tlsCertFile: string | undefined;
  readonly tlsKeyFile: string | undefined;
  readonly tlsCaFile: string | undefined;
  readonly clusterTokenFile: string | undefined;
  readonly files: NodePaths;
}

/** The data folder when none is named: root's node belongs to the machine, another user's to that user. */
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

/** The settings by which a node finds its secrets. */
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

/** What commands on this machine need to reach its cluster. Undefined where no node of `talus init` or `join` is, or another user owns it. */
export async function findLocalMembership(): Promise<LocalMembership | undefined> {
  const directories = [process.env.TALUS_DATA_DIR ?? defaultDataDirectory(), SYSTEM_DATA_DIRECTORY];
  const files = directories.map(nodePaths).find(({ nodePem }) => isReadable(nodePem));
  if (files === undefined) return undefined;
  const { nodeConfigSchema } = await import('../../node/config/config.js');
  const config = withCurrentAddress(loadConfig(nodeConfigSchema, { file: files.configFile }));
  const { tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile } = config;
  return { pm: knownPmAddresses(config), tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile, files };
}

/** Addresses (`host:port`) of the cluster's managers: first the one on this machine, then those that its node knows. */
export function knownPmAddresses(config: NodeConfig): readonly string[] {
  const { dataDir, manager, pm } = config;
  const localAddresses = manager ? [ownManagerAddress(config)] : [];
  return [...new Set([...localAddresses, ...managerAddresses(readKnownNodes(dataDir)), ...pm])];
}

/** The `pm` setting of a member, with `address` in front. Old entries are dropped beyond `SEEDS_MAX`. */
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
 * The configuration with the address that the machine has now. Only an address that once belonged to the machine is replaced: a host name, or an
 * address behind NAT, is the operator's choice. `machine` follows the address if it was derived from it.
 */
export function withCurrentAddress(config: NodeConfig): NodeConfig {
  const { dataDir, host, advertiseHost, machine, pm } = config;
  if (advertiseHost === undefined || !wasLocalAddress(config, advertiseHost)) return config;
  const nodes = readKnownNodes(dataDir);
  const peers = [...pm.map((seed) => seed.replace(/^\[|\]?:\d+$/g, '')), ...nodes.map((node) => node.host)];
  // Without a network a single node still serves its own machine. In a cluster, loopback would mislead the peers once the network is up.
  const offline = nodes.length > 1 ? advertiseHost : '127.0.0.1';
  const address = isWildcard(host) ? (currentLocalAddress(advertiseHost, peers) ?? offline) : host;
  return { ...config, advertiseHost: address, machine: machine === advertiseHost ? address : machine };
}

/** To be called at each start of a node. Returns the configuration to run with, and adds to `notes` what the log should say about it. */
export async function detectAddress(config: NodeConfig, notes: string[]): Promise<NodeConfig> {
  const { dataDir, advertiseHost } = config;
  const isManagedNode = existsSync(nodePaths(dataDir).nodePem);
  if (!isManagedNode || advertiseHost === undefined || isIP(advertiseHost) === 0) return config;
  const isLocal = currentLocalAddress(advertiseHost, []) === advertiseHost;
  if (isLocal && readRecordedAddress(dataDir) !== advertiseHost) {
    // A full disk must not keep the node from starting; the next start tries again.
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

/** Earlier versions recorded nothing, but `talus init` took the address from an interface, and made it the only entry of `pm`. */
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

/** The nodes in this node's copy of the topology, as last written whole. Empty before it has joined. */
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
