/**
 * Helpers that compute the addresses of the built-in placement managers (PMs). PM is the cluster's control
 * plane. It runs either as a standalone process, or built into the nodes that have a `managerPort`.
 */
import { isManagerTable } from '../../cluster/manager-table.js';
import type { NodeInfo, Topology } from '../../cluster/topology.js';
import { hostPort } from '../security/credentials.js';

/** Returns the address of a node's built-in PM, or undefined if it has none. */
export function managerAddress({
  host,
  managerPort,
}: Pick<NodeInfo, 'host' | 'managerPort'>): string | undefined {
  return managerPort === undefined ? undefined : hostPort(reachableHost(host), managerPort);
}

export function managerAddresses(nodes: readonly NodeInfo[]): readonly string[] {
  return nodes.flatMap((node) => managerAddress(node) ?? []);
}

/** Returns the address at which other processes reach the built-in PM of a node with this configuration. */
export function ownManagerAddress(config: {
  readonly host: string;
  readonly advertiseHost?: string | undefined;
  readonly managerPort: number;
}): string {
  return hostPort(reachableHost(config.advertiseHost ?? config.host), config.managerPort);
}

/** Returns true for a wildcard address, which is valid to listen on but not to connect to. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || /^\[?[0:]*:[0:]*\]?$/.test(host);
}

/** Returns a host at which a listener can be reached, replacing a wildcard address with loopback. */
export function reachableHost(host: string): string {
  return isWildcard(host) ? '127.0.0.1' : host;
}

/**
 * Returns the addresses of the nodes' built-in PMs. They keep their metadata in a special table. If the
 * topology lacks that table, a standalone PM manages the cluster, and no addresses are returned even if nodes
 * have `manager: true`.
 */
export function builtInPmAddresses(topology: Topology | undefined): readonly string[] {
  return topology?.tables.some(isManagerTable) ? managerAddresses(topology.nodes) : [];
}
