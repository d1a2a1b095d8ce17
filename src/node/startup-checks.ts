/**
 * Checks of the machine before a node process writes anything: its ports are free, and no other process has its engine open.
 */
import { join } from 'node:path';
import { requireFreePort } from '../rpc/net/port-check.js';
import { loadSecurityFromSettings, requireSafeListen } from '../rpc/security/credentials.js';
import { isLevelLocked } from '../storage/engine/level-lock.js';
import type { NodeConfig } from './config/config.js';
import { resolvePorts } from './disk/data-directory-check.js';

export async function requirePorts(config: NodeConfig): Promise<void> {
  requireSafeListen(loadSecurityFromSettings(config), config.host, 'the peer port');
  await requireFreePorts(config);
}

/** All ports that the node listens on, by what messages call them. */
export function namedPorts(config: NodeConfig): Readonly<Record<string, number>> {
  const { manager, managerPort, managerHttpPort = managerPort + 1 } = config;
  const { resp, cluster, peer, http } = resolvePorts(config);
  return {
    ...{ 'the RESP port': resp, 'the cluster port': cluster, 'the peer port': peer, 'the HTTP port': http },
    ...(manager && {
      "the placement manager's gRPC port": managerPort,
      "the placement manager's HTTP port": managerHttpPort,
    }),
  };
}

/** Rejects when a port is taken, also by another one of the node's own listeners. */
export async function requireFreePorts(config: NodeConfig): Promise<void> {
  const names = new Map<number, string>();
  for (const [name, port] of Object.entries(namedPorts(config))) {
    await requireFreePort(name, config.host, port);
    const other = names.get(port);
    if (other !== undefined && port !== 0) throw new Error(`${other} and ${name} are both set to ${port}`);
    names.set(port, name);
  }
}

/**
 * Rejects when another process has the engine open: its writes would look like damage. That process may run in another container with the same
 * volume, so that neither its sockets nor its pid can be seen.
 */
export async function requireUnlockedEngine({ dataDir }: NodeConfig): Promise<void> {
  const engine = join(dataDir, 'engine');
  if (await isLevelLocked(engine))
    throw new Error(`data-dir ${dataDir} is in use by another process, which has ${engine} open`);
}
