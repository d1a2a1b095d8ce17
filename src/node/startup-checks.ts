/**
 * Startup checks that run before a node process writes anything: its ports must be free, and no other process
 * may have its storage engine open.
 */
import { join } from 'node:path';
import { requireFreePort } from '../rpc/net/port-check.js';
import {
  loadSecurityFromSettings,
  requireAdminToken,
  requireSafeListen,
} from '../rpc/security/credentials.js';
import { isLevelLocked } from '../storage/engine/level-lock.js';
import type { NodeConfig } from './config/config.js';
import { resolvePorts } from './disk/data-directory-check.js';

export async function requirePorts(config: NodeConfig): Promise<void> {
  requireSafeListen(loadSecurityFromSettings(config), config.host, 'the peer port');
  if (config.manager) requireAdminToken(config);
  await requireFreePorts(config);
}

/** Returns all ports that the node listens on, keyed by the name used for each in error messages. */
export function namedPorts(config: NodeConfig): Readonly<Record<string, number>> {
  const { manager, managerPort, managerHttpPort = managerPort + 1 } = config;
  const { resp, cluster, peer, http, sentinel, replica } = resolvePorts(config);
  return {
    ...{ 'the RESP port': resp, 'the cluster port': cluster, 'the peer port': peer, 'the HTTP port': http },
    ...(sentinel && { 'the Sentinel port': sentinel }),
    ...(replica && { 'the replica port': replica }),
    ...(manager && {
      "the placement manager's gRPC port": managerPort,
      "the placement manager's HTTP port": managerHttpPort,
    }),
  };
}

/**
 * Rejects if a port is already in use, or if two of the node's own listeners are configured with the same
 * port.
 */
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
 * Rejects if another process has the engine open, because that process's writes would look like corruption.
 * The other process may run in another container that shares the volume, so neither its sockets nor its pid
 * need be visible here.
 */
export async function requireUnlockedEngine({ dataDir }: NodeConfig): Promise<void> {
  const engine = join(dataDir, 'engine');
  if (await isLevelLocked(engine))
    throw new Error(`data-dir ${dataDir} is in use by another process, which has ${engine} open`);
}
