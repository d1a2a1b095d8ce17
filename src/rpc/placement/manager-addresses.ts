/** Addresses of the placement managers that nodes carry. Pure. */
import { isManagerTable } from '../../cluster/manager-table.js';
import type { NodeInfo, Topology } from '../../cluster/topology.js';
import { hostPort } from '../security/credentials.js';

/** Undefined when the node doesn't carry the manager. */
export function managerAddress({
  host,
  managerPort,
}: Pick<NodeInfo, 'host' | 'managerPort'>): string | undefined {
  return managerPort === undefined ? undefined : hostPort(reachableHost(host), managerPort);
}

export function managerAddresses(nodes: readonly NodeInfo[]): readonly string[] {
  return nodes.flatMap((node) => managerAddress(node) ?? []);
}

/** Where other processes reach the manager of a node with these settings. */
export function ownManagerAddress(config: {
  readonly host: string;
  readonly advertiseHost?: string | undefined;
  readonly managerPort: number;
}): string {
  return hostPort(reachableHost(config.advertiseHost ?? config.host), config.managerPort);
}

/** Whether the host stands for all addresses of a machine: valid to listen on, but not to connect to. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || /^\[?[0:]*:[0:]*\]?$/.test(host);
}

/** An address to reach a listener at: loopback for one that listens everywhere. */
export function reachableHost(host: string): string {
  return isWildcard(host) ? '127.0.0.1' : host;
}

/** Addresses of the nodes' managers. Empty while a PM process manages the cluster, even if nodes have `manager: true`. */
export function builtInPmAddresses(topology: Topology | undefined): readonly string[] {
  return topology?.tables.some(isManagerTable) ? managerAddresses(topology.nodes) : [];
}
