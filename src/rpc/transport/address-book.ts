/**
 * The address book: tracks the addresses at which other nodes may be reachable. A node is identified by its
 * ID, and may have a different address after each restart.
 *
 * The topology alone is not enough, because updating it requires a quorum, which cannot form while the nodes
 * dial each other's old addresses. There are therefore two more sources: the address that a peer announces in
 * its handshake (`handshake.ts`), and gossip from other nodes (`rpc/services/discovery.ts`). An address from
 * a later boot supersedes the earlier ones. A gossiped address only adds a candidate to try, because it may
 * belong to a clone that was rejected.
 */
import { HOST_PATTERN } from '../../runtime/config-parsing.js';
import type { NodeId, PeerAddress } from './transport.js';

/** The address at which a node listens during one boot (process start). */
export interface NodeLocation {
  readonly nodeId: NodeId;
  readonly bootNumber: number;
  readonly host: string;
  readonly peerPort: number;
  /** The port of the node's built-in placement manager (PM), or 0 if it has none. */
  readonly managerPort: number;
}

/** Maximum number of nodes tracked. Locations of additional nodes are ignored. */
const NODES_MAX = 4096;

export class AddressBook {
  /** Called when the result of `candidates` may have changed for a node. */
  onChange: (nodeId: NodeId) => void = () => {};
  private readonly announced = new Map<NodeId, NodeLocation>();
  private readonly reported = new Map<NodeId, NodeLocation>();

  /** Records the address that a peer announced in an accepted handshake. */
  recordAnnounced(location: NodeLocation): void {
    this.put(this.announced, location);
  }

  /** Records an address learned through gossip. */
  recordReported(location: NodeLocation): void {
    if (location.bootNumber > (this.reported.get(location.nodeId)?.bootNumber ?? 0))
      this.put(this.reported, location);
  }

  forget(nodeId: NodeId): void {
    this.announced.delete(nodeId);
    this.reported.delete(nodeId);
  }

  /** Returns the address from the node's last handshake, unless the topology has a later boot of the node. */
  announcedLocation(nodeId: NodeId, storedBootNumber = 0): NodeLocation | undefined {
    const location = this.announced.get(nodeId);
    return location !== undefined && location.bootNumber >= storedBootNumber ? location : undefined;
  }

  /** Returns the latest known location of each node. */
  latestLocations(): readonly NodeLocation[] {
    const latestLocations = new Map(this.reported);
    for (const [nodeId, location] of this.announced)
      if (location.bootNumber >= (latestLocations.get(nodeId)?.bootNumber ?? 0))
        latestLocations.set(nodeId, location);
    return [...latestLocations.values()];
  }

  /** Returns the addresses to dial for a node, most likely first. `stored` is its address in the topology. */
  candidates(nodeId: NodeId, stored: PeerAddress | undefined): readonly PeerAddress[] {
    const storedBootNumber = stored?.boot?.number ?? 0;
    const announced = this.announcedLocation(nodeId, storedBootNumber);
    const bootNumber = announced?.bootNumber ?? storedBootNumber;
    const reported = this.reported.get(nodeId);
    const all: PeerAddress[] = [];
    const add = (address: PeerAddress): void => {
      if (!all.some((other) => isSameAddress(other, address))) all.push(address);
    };
    if (reported !== undefined && reported.bootNumber > bootNumber) add(toPeerAddress(reported));
    if (announced !== undefined) add(toPeerAddress(announced));
    if (stored !== undefined && storedBootNumber === bootNumber) add(stored);
    return all;
  }

  private put(locations: Map<NodeId, NodeLocation>, location: NodeLocation): void {
    if (locations.size >= NODES_MAX && !locations.has(location.nodeId)) return;
    locations.set(location.nodeId, location);
    this.onChange(location.nodeId);
  }
}

export function isSameAddress(a: PeerAddress, b: PeerAddress): boolean {
  return a.host === b.host && a.port === b.port;
}

/** Returns true if a location received over the network has a valid host and ports. */
export function isValidLocation({ host, peerPort, managerPort }: NodeLocation): boolean {
  const isPort = (port: number): boolean => Number.isInteger(port) && port > 0 && port <= 65535;
  return HOST_PATTERN.test(host) && isPort(peerPort) && (managerPort === 0 || isPort(managerPort));
}

function toPeerAddress({ nodeId, host, peerPort }: NodeLocation): PeerAddress {
  return { nodeId, host, port: peerPort };
}
