/**
 * Ownership checks that run before a node process modifies its data directory: the directory must belong to
 * this node, the node must not be running elsewhere, and the placement manager (PM) must accept the node's
 * identity. This file also derives the node's ports and advertised address from its configuration.
 *
 * A failed check writes nothing: it creates no log or pid file, and leaves a torn binlog tail as it is. PM is
 * also sent the directory's boot number, which increases with every start and so reveals an outdated copy of
 * the directory. If PM is unreachable, only the directory is checked. Peers and PM receive the boot number
 * later, and can still reject the node then.
 */

import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { Topology } from '../../cluster/topology.js';
import { countersOf } from '../../cluster/topology-counters.js';
import { canConnect } from '../../rpc/net/port-probe.js';
import { checkRegistration } from '../../rpc/placement/startup-check.js';
import type { NodeAddress } from '../../rpc/placement/topology-wire.js';
import { hostPort, loadSecurityFromSettings, type Security } from '../../rpc/security/credentials.js';
import { exchangeAddresses } from '../../rpc/services/address-service.js';
import { formatCloneRejection, STALL_MAX_MS } from '../../rpc/transport/known-boots.js';
import { rejectIfDirectoryLocked } from '../../runtime/directory-lock.js';
import { type Env, pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { nodeFiles } from '../../storage/node-files.js';
import type { NodeConfig } from '../config/config.js';
import { type DataDirectoryInfo, type Identity, readDataDirectory } from '../identity/data-directory.js';
import { REGISTRATION_FILE, readJson } from '../identity/json-files.js';
import { readTopologyIfIntact } from '../topology/topology-file.js';

const PROBE_MS = 500;

export interface Ports {
  readonly resp: number;
  readonly cluster: number;
  readonly peer: number;
  readonly http: number;
  readonly sentinel?: number;
  readonly replica?: number;
}

/** Returns the node's ports. Ports that are not configured are derived from `port`. */
export function resolvePorts(config: NodeConfig): Ports {
  const { port, clusterPort, peerPort, httpPort, sentinelPort: sentinel } = config;
  const replica = config.replicaPort ?? (sentinel && sentinel + 100);
  return {
    resp: port,
    cluster: clusterPort ?? port + 100,
    peer: peerPort ?? port + 200,
    http: httpPort ?? port + 400,
    ...(sentinel && { sentinel }),
    ...(replica && { replica }),
  };
}

/** Returns the node's address as PM publishes it in the topology. */
export function advertisedAddress(config: NodeConfig): NodeAddress {
  const ports = resolvePorts(config);
  return {
    name: config.name,
    host: config.advertiseHost ?? config.host,
    peerPort: config.advertisePeerPort ?? ports.peer,
    respPort: ports.resp,
    clusterPort: ports.cluster,
    httpPort: ports.http,
    ...(ports.sentinel && { sentinelPort: ports.sentinel }),
    ...(ports.replica && { replicaPort: ports.replica }),
    ...(config.manager && { managerPort: config.managerPort }),
    zone: config.zone,
    ...(config.machine === '' ? {} : { machine: config.machine }),
  };
}

/** Reads the directory's identity. Rejects if the directory belongs to another node or has another format. */
export function readOwnDataDirectory({ dataDir, name }: NodeConfig): Promise<DataDirectoryInfo> {
  return readDataDirectory(nodeFiles(dataDir), dataDir, name).catch(treatNonDirectoryAsEmpty);
}

/**
 * Checks that the node may start on its data directory. Otherwise rejects with a one-sentence message for the
 * operator.
 */
export async function checkDataDirectory(
  config: NodeConfig,
  address: NodeAddress,
): Promise<DataDirectoryInfo> {
  const { dataDir, pm } = config;
  await rejectIfDirectoryLocked(dataDir);
  const files = nodeFiles(dataDir);
  const directoryInfo = await readOwnDataDirectory(config);
  const { identity, boot = { number: 0, id: '' } } = directoryInfo;
  if (identity === undefined) return directoryInfo;
  const registration = await readJson<{ readonly key: string }>(files, REGISTRATION_FILE);
  const clientOptions = {
    addresses: pm,
    security: loadSecurityFromSettings(config),
    env: systemEnv(silentLog),
  };
  const topology = await readTopologyIfIntact(files);
  await rejectClone(config, identity, topology, address, clientOptions);
  const registrationKey = registration?.key ?? '';
  const request = { registrationKey, ...identity, address, boot, featureLevel: FEATURE_LEVEL };
  const counters = topology && countersOf(topology);
  const reason = await checkRegistration(clientOptions, { ...request, ...counters }, topology);
  if (reason === undefined) return directoryInfo;
  throw new Error(
    `the placement manager rejected data-dir ${dataDir} (node id ${identity.nodeId} of cluster ${identity.clusterId}): ${reason}`,
  );
}

/**
 * Rejects if a node with this identity is already running at the address in the directory's stored topology.
 * This check does not need PM. It waits for a node that is stalled, because its peers would accept the clone in its place.
 */
async function rejectClone(
  { dataDir, name }: NodeConfig,
  { clusterId, nodeId }: Identity,
  topology: Topology | undefined,
  own: NodeAddress,
  clientOptions: { readonly security: Security; readonly env: Env },
): Promise<void> {
  const recorded = topology?.nodes.find((node) => node.nodeId === nodeId);
  if (recorded === undefined) return;
  const address = hostPort(recorded.host, recorded.peerPort);
  const { env } = clientOptions;
  // A proxy may accept connections at the node's own address before the node listens.
  const waitUntilMs = env.monotonicMs() + (address === hostPort(own.host, own.peerPort) ? 0 : STALL_MAX_MS);
  const mayBeStalled = async (): Promise<boolean> =>
    env.monotonicMs() < waitUntilMs &&
    Promise.race([canConnect(recorded.host, recorded.peerPort), pause(env, PROBE_MS).then(() => false)]);
  let running = await exchangeAddresses(address, clientOptions);
  while (running === undefined && (await mayBeStalled())) {
    await pause(env, PROBE_MS);
    running = await exchangeAddresses(address, clientOptions);
  }
  if (running?.clusterId === clusterId && running.nodeId === nodeId)
    throw new Error(`cannot use data-dir ${dataDir}: ${formatCloneRejection(nodeId, name, address)}`);
}

/**
 * Treats a path that is not a directory as an empty directory. The error is reported later, when the
 * directory is opened.
 */
function treatNonDirectoryAsEmpty(error: NodeJS.ErrnoException): DataDirectoryInfo {
  if (error.code !== 'ENOTDIR') throw error;
  return { identity: undefined, boot: undefined };
}
