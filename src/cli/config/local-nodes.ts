/**
 * The names, ports and directories of the nodes on a machine that runs several (`local-nodes`).
 *
 * All nodes read the same node.yaml, and get their individual settings as flags. Node 1 uses the machine's
 * data directory itself, so a single node can grow without moving data. Node k has a complete data directory
 * in `nodes/<k>`, with its own copy of `keys/`, because each node renews and replaces its own keys.
 */
import { existsSync, readdirSync } from 'node:fs';
import { readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { LOCAL_NODES_MAX, type NodeConfig } from '../../node/config/config.js';
import { resolvePorts } from '../../node/disk/data-directory-check.js';
import { IDENTITY_FILE, type Identity, LOCAL_NODES_DIRECTORY } from '../../node/identity/data-directory.js';
import { namedPorts } from '../../node/startup-checks.js';
import { requireFreePort } from '../../rpc/net/port-check.js';
import { writePrivateFile } from './config-file.js';
import { knownPmAddresses, nodePaths } from './node-directory.js';

/** Offsets of the built-in PM's ports from `port`, for all nodes of a machine except the first. */
export const MANAGER_OFFSET = 300;
export const MANAGER_HTTP_OFFSET = 700;

/** Marks the directory of a node whose removal has started. A removal is always completed. */
const LEAVING_FILE = 'leaving';
/** Marks the directory of a node that is no longer a member of the cluster. */
const REMOVED_FILE = 'removed';

/** Parses the value of `--nodes`. */
export function parseNodeCount(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= LOCAL_NODES_MAX) return Number(text);
  throw new Error(
    `--nodes: ${JSON.stringify(text)} is not valid, expected an integer from 1 to ${LOCAL_NODES_MAX}`,
  );
}

/** Returns the directory that contains the supervisor's files and the directories of nodes 2 and up. */
export function supervisorDirectory({ dataDir }: NodeConfig): string {
  return resolve(dataDir, LOCAL_NODES_DIRECTORY);
}

export function localNodeDirectory(config: NodeConfig, number: number): string {
  return number === 1 ? resolve(config.dataDir) : join(supervisorDirectory(config), `${number}`);
}

/** The separator is a dot, because `talus join` appends `-<n>` to distinguish machines with the same name. */
export function localNodeName({ name }: NodeConfig, number: number): string {
  return number === 1 ? name : `${name}.${number}`;
}

/** Returns the standalone port of the machine's first node. */
export function firstNodePort({ port, localNodes }: NodeConfig): number {
  return localNodes > 1 ? port + 1 : port;
}

/**
 * Returns the numbers of the nodes that must run: the configured ones, followed by any surplus nodes that have
 * not been removed yet.
 */
export function localNodeNumbers(config: NodeConfig): readonly number[] {
  const configured = Array.from({ length: config.localNodes }, (_, at) => at + 1);
  const surplus = listDirectories(config).filter(
    (number) => number > config.localNodes && existsSync(keysDirectory(localNodeDirectory(config, number))),
  );
  return [...configured, ...surplus];
}

/** Returns the settings in which a node differs from node.yaml. */
export function localNodeSettings(config: NodeConfig, number: number): Partial<NodeConfig> {
  const { port, advertiseHost, advertisePeerPort, host, machine } = config;
  const { cluster, peer, http, sentinel, replica } = resolvePorts(config);
  const offset = number - 1;
  const settings = {
    name: localNodeName(config, number),
    dataDir: localNodeDirectory(config, number),
    machine: machine || (advertiseHost ?? host),
    ...(advertiseHost !== undefined && { advertiseHost }),
    // `port` itself is the shared port.
    port: port + number,
    ...{ clusterPort: cluster + offset, peerPort: peer + offset, httpPort: http + offset },
    ...(sentinel && { sentinelPort: sentinel + offset }),
    ...(replica && { replicaPort: replica + offset }),
    ...(advertisePeerPort !== undefined && { advertisePeerPort: advertisePeerPort + offset }),
  };
  if (number === 1) return settings;
  return {
    ...settings,
    ...keyFileSettings(config, settings.dataDir),
    managerPort: port + offset + MANAGER_OFFSET,
    managerHttpPort: port + offset + MANAGER_HTTP_OFFSET,
    pm: [...knownPmAddresses(config)],
  };
}

/** Redirects every setting that names a file in the first node's `keys/` to the copy in `directory`. */
function keyFileSettings(config: NodeConfig, directory: string): Partial<NodeConfig> {
  const source = keysDirectory(resolve(config.dataDir));
  return Object.fromEntries(
    Object.entries(config).flatMap(([key, path]) =>
      key.endsWith('File') && typeof path === 'string' && resolve(path).startsWith(source + sep)
        ? [[key, join(keysDirectory(directory), relative(source, path))]]
        : [],
    ),
  );
}

/** Rejects if the nodes' names are too long, or if one of their ports is assigned twice or is in use. */
export async function checkLocalNodes(config: NodeConfig): Promise<void> {
  const claims = new Map([[config.port, 'the shared client port']]);
  for (const number of localNodeNumbers(config)) {
    const node = { ...config, ...localNodeSettings(config, number) };
    if (node.name.length > NAME_LENGTH_MAX)
      throw new Error(`node name ${node.name} exceeds ${NAME_LENGTH_MAX} characters: use a shorter --name`);
    for (const [purpose, port] of Object.entries(namedPorts(node))) {
      const claim = `${purpose} of ${node.name}`;
      if (port > 65535) throw new Error(`${claim} would be ${port}: use a lower --port`);
      if (claims.has(port)) throw new Error(`${claims.get(port)} and ${claim} are both set to ${port}`);
      claims.set(port, claim);
    }
  }
  for (const [port, claim] of claims) await requireFreePort(claim, config.host, port);
}

const NAME_LENGTH_MAX = 64;

/** Creates a node's directory with a copy of the first node's current keys, unless it already has keys. */
export async function createLocalNode(config: NodeConfig, number: number): Promise<void> {
  const source = keysDirectory(config.dataDir);
  const target = keysDirectory(localNodeDirectory(config, number));
  if (existsSync(target)) return;
  const partial = `${target}.new`;
  await rm(partial, { recursive: true, force: true });
  for (const name of await readdir(source, { recursive: true })) {
    const path = join(source, name);
    if ((await stat(path)).isFile())
      await writePrivateFile({ path: join(partial, name), text: await readFile(path, 'utf8') });
  }
  await rename(partial, target);
}

/** Returns true if the node is surplus, or if an earlier run started to remove it. */
export function isLeaving(config: NodeConfig, number: number): boolean {
  return number > config.localNodes || existsSync(join(localNodeDirectory(config, number), LEAVING_FILE));
}

/** Returns the identity of the node in `directory`, or undefined if the node has not registered yet. */
export async function readIdentity(directory: string): Promise<Identity | undefined> {
  const path = join(directory, IDENTITY_FILE);
  return existsSync(path) ? JSON.parse(await readFile(path, 'utf8')) : undefined;
}

export function markLeaving(directory: string): Promise<void> {
  return writePrivateFile({ path: join(directory, LEAVING_FILE), text: '' });
}

/** Deletes the files of a node that has been removed from the cluster. */
export async function deleteLocalNode(directory: string): Promise<void> {
  await writePrivateFile({ path: join(directory, REMOVED_FILE), text: '' });
  for (const name of await readdir(directory))
    if (name !== REMOVED_FILE) await rm(join(directory, name), { recursive: true, force: true });
  await rm(join(directory, REMOVED_FILE));
  // The directory may be a mount point or a link to another disk.
  await rmdir(directory).catch(() => {});
}

/** Completes any `deleteLocalNode` that was interrupted. */
export async function finishDeletions(config: NodeConfig): Promise<void> {
  for (const number of listDirectories(config)) {
    const directory = localNodeDirectory(config, number);
    if (existsSync(join(directory, REMOVED_FILE))) await deleteLocalNode(directory);
  }
}

function listDirectories(config: NodeConfig): readonly number[] {
  const parent = supervisorDirectory(config);
  const names = existsSync(parent) ? readdirSync(parent) : [];
  return names
    .filter((name) => /^([2-9]|[1-9]\d)$/.test(name))
    .map(Number)
    .sort((a, b) => a - b);
}

function keysDirectory(directory: string): string {
  return dirname(nodePaths(directory).nodePem);
}
