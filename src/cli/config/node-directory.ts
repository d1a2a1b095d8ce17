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
import { type CertifiedKey, issueCertificate } from '../../join/certificate-authority.js';
import type { NodeConfig } from '../../node/config/config.js';
import { TOPOLOGY_FILE } from '../../node/identity/data-directory.js';
import { isWildcard, managerAddresses, ownManagerAddress } from '../../rpc/placement/manager-addresses.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { loadConfig } from '../../runtime/config.js';
import { writePrivately } from './config-file.js';
import { ownCurrentAddress } from './local-address.js';

export interface MachineFiles {
  readonly folder: string;
  readonly settings: string;
  readonly own: string;
  readonly authority: string;
  readonly authorityKey: string;
  readonly token: string;
}

export interface OwnCluster {
  readonly pm: readonly string[];
  readonly tlsCertFile: string | undefined;
  readonly tlsKeyFile: string | undefined;
  readonly tlsCaFile: string | undefined;
  readonly clusterTokenFile: string | undefined;
  readonly files: MachineFiles;
}

/** The data folder when none is named: root's node belongs to the machine, another user's to that user. */
export function defaultFolder(): string {
  if (process.getuid?.() === 0) return MACHINE_FOLDER;
  return join(process.env.XDG_DATA_HOME || join(homedir(), '.local', 'share'), 'talus');
}

const MACHINE_FOLDER = '/var/lib/talus';

export function machineFiles(folder: string): MachineFiles {
  const key = (name: string): string => join(folder, 'keys', name);
  return {
    folder,
    settings: join(folder, 'node.yaml'),
    own: key('node.pem'),
    authority: key('authority.pem'),
    authorityKey: key('authority-key.pem'),
    token: key('cluster-token'),
  };
}

/** The settings by which a node finds its secrets. */
export function secretSettings(files: MachineFiles): Readonly<Record<string, string>> {
  return {
    'cluster-token-file': files.token,
    'tls-cert-file': files.own,
    'tls-key-file': files.own,
    'tls-ca-file': files.authority,
    'tls-ca-key-file': files.authorityKey,
  };
}

export async function writeSecrets(
  files: MachineFiles,
  authority: CertifiedKey,
  {
    name,
    clusterToken,
    nowMs,
  }: { readonly name: string; readonly clusterToken: string; readonly nowMs: number },
): Promise<void> {
  const own = await issueCertificate(authority, name, nowMs);
  const texts = {
    [files.authority]: authority.certificate,
    [files.authorityKey]: authority.key,
    [files.token]: `${clusterToken}\n`,
    [files.own]: own.key + own.certificate + authority.certificate,
  };
  for (const [path, text] of Object.entries(texts)) await writePrivately({ path, text });
}

/** What commands on this machine need to reach its cluster. Undefined where no node of `talus init` or `join` is, or another user owns it. */
export async function ownCluster(): Promise<OwnCluster | undefined> {
  const folders = [process.env.TALUS_DATA_DIR ?? defaultFolder(), MACHINE_FOLDER];
  const files = folders.map(machineFiles).find(({ own }) => isReadable(own));
  if (files === undefined) return undefined;
  const { nodeConfigSchema } = await import('../../node/config/config.js');
  const config = withCurrentAddress(loadConfig(nodeConfigSchema, { file: files.settings }));
  const { tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile } = config;
  return { pm: managersOf(config), tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile, files };
}

/** Addresses (`host:port`) of the cluster's managers: first the one on this machine, then those that its node knows. */
export function managersOf(config: NodeConfig): readonly string[] {
  const { dataDir, manager, pm } = config;
  const own = manager ? [ownManagerAddress(config)] : [];
  return [...new Set([...own, ...managerAddresses(knownNodes(dataDir)), ...pm])];
}

/** The `pm` setting of a member, with `address` in front. Old entries are dropped beyond `SEEDS_MAX`. */
export function seedsWith(address: string, { settings }: MachineFiles): readonly string[] {
  const pm: unknown = existsSync(settings) ? parseDocument(readFileSync(settings, 'utf8')).toJS()?.pm : [];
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
  if (advertiseHost === undefined || !wasLocal(config, advertiseHost)) return config;
  const nodes = knownNodes(dataDir);
  const peers = [...pm.map((seed) => seed.replace(/^\[|\]?:\d+$/g, '')), ...nodes.map((node) => node.host)];
  // Without a network a single node still serves its own machine. In a cluster, loopback would mislead the peers once the network is up.
  const offline = nodes.length > 1 ? advertiseHost : '127.0.0.1';
  const address = isWildcard(host) ? (ownCurrentAddress(advertiseHost, peers) ?? offline) : host;
  return { ...config, advertiseHost: address, machine: machine === advertiseHost ? address : machine };
}

/** To be called at each start of a node. Returns the configuration to run with, and adds to `notes` what the log should say about it. */
export async function detectAddress(config: NodeConfig, notes: string[]): Promise<NodeConfig> {
  const { dataDir, advertiseHost } = config;
  const isMachine = existsSync(machineFiles(dataDir).own);
  if (!isMachine || advertiseHost === undefined || isIP(advertiseHost) === 0) return config;
  const isLocal = ownCurrentAddress(advertiseHost, []) === advertiseHost;
  if (isLocal && recordedAddress(dataDir) !== advertiseHost) {
    // A full disk must not keep the node from starting; the next start tries again.
    await writePrivately({ path: join(dataDir, LOCAL_ADDRESS_FILE), text: `${advertiseHost}\n` }).catch(
      () => {},
    );
  }
  const current = withCurrentAddress(config);
  if (current.advertiseHost !== advertiseHost)
    notes.push(
      `the address of this machine has changed: announcing ${current.advertiseHost} instead of ${advertiseHost}`,
    );
  else if (!isLocal)
    notes.push(
      `advertise-host ${advertiseHost} is not an address of this machine: if the machine has moved, correct it in node.yaml`,
    );
  return current;
}

/** Earlier versions recorded nothing, but `talus init` took the address from an interface, and made it the only entry of `pm`. */
function wasLocal({ dataDir, machine, pm, managerPort }: NodeConfig, address: string): boolean {
  if (isIP(address) === 0) return false;
  const recorded = recordedAddress(dataDir);
  if (recorded !== undefined) return recorded === address;
  return machine === address && pm.join() === hostPort(address, managerPort);
}

function recordedAddress(folder: string): string | undefined {
  const path = join(folder, LOCAL_ADDRESS_FILE);
  return isReadable(path) ? readFileSync(path, 'utf8').trim() : undefined;
}

/** The nodes in this node's copy of the topology, as last written whole. Empty before it has joined. */
function knownNodes(folder: string): readonly NodeInfo[] {
  try {
    return (JSON.parse(readFileSync(join(folder, TOPOLOGY_FILE), 'utf8')) as Topology).nodes;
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
