/**
 * What `talus init` and `talus join` keep in a machine's data folder: the node's settings and the cluster's secrets. Commands that run on the
 * machine find them there.
 *
 *   node.yaml                settings, for `talus node --config`; people may add to them
 *   keys/node.pem            the node's key and certificate, with that of the authority
 *   keys/authority.pem       the certificate authority that all processes of the cluster trust
 *   keys/authority-key.pem   its key, which renews certificates and lets machines in
 *   keys/cluster-token
 */
import { accessSync, constants, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { NodeInfo, Topology } from '../cluster/topology.js';
import { loadConfig } from '../config.js';
import { type CertifiedKey, issueCertificate } from '../join/authority.js';
import type { NodeConfig } from '../node/world/config.js';
import { TOPOLOGY_FILE } from '../node/world/data-folder.js';
import { managerAddresses, ownManagerAddress } from '../rpc/manager-addresses.js';
import { writePrivately } from './settings-file.js';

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
  const { nodeConfigSchema } = await import('../node/world/config.js');
  const config = loadConfig(nodeConfigSchema, { file: files.settings });
  const { tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile } = config;
  return { pm: managersOf(config), tlsCertFile, tlsKeyFile, tlsCaFile, clusterTokenFile, files };
}

/** Addresses (`host:port`) of the cluster's managers: first the one on this machine, then those that its node knows. */
export function managersOf(config: NodeConfig): readonly string[] {
  const { dataDir, manager, pm } = config;
  const own = manager ? [ownManagerAddress(config)] : [];
  return [...new Set([...own, ...managerAddresses(knownNodes(dataDir)), ...pm])];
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
