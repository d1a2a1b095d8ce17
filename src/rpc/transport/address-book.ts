/**
 * The addresses at which other nodes may be reached. A node is identified by its id, and may have another address at each start.
 *
 * The topology alone is not enough: updating it takes a quorum, which can't form while the nodes dial each other's old addresses. So there are two
 * more sources: a peer's own greeting (handshake.ts), and reports by other nodes (rpc/services/discovery.ts). An address of a later start supersedes the earlier ones.
 * A report never does, because it may describe a clone that was rejected; it only adds an address to try.
 */
import { HOST_PATTERN } from '../../runtime/config-parsing.js';
import type { NodeId, PeerAddress } from './transport.js';

/** Where one start of a node listens. */
export interface NodeLocation {
  readonly nodeId: NodeId;
  readonly bootNumber: number;
  readonly host: string;
  readonly peerPort: number;
  /** 0 if the node carries no manager. */
  readonly managerPort: number;
}

/** Locations of further nodes are ignored. */
const NODES_MAX = 4096;

export class AddressBook {
  /** Called when `candidates` may have changed for a node. */
  onChange: (nodeId: NodeId) => void = () => {};
  private readonly announced = new Map<NodeId, NodeLocation>();
  private readonly reported = new Map<NodeId, NodeLocation>();

  /** Records the address in a greeting that was accepted. */
  recordAnnounced(location: NodeLocation): void {
    this.put(this.announced, location);
  }

  /** Records an address that another node has reported. */
  recordReported(location: NodeLocation): void {
    if (location.bootNumber > (this.reported.get(location.nodeId)?.bootNumber ?? 0))
      this.put(this.reported, location);
  }

  forget(nodeId: NodeId): void {
    this.announced.delete(nodeId);
    this.reported.delete(nodeId);
  }

  /** The address in the node's last greeting, unless the topology has a later start. */
  announcedLocation(nodeId: NodeId, storedBootNumber = 0): NodeLocation | undefined {
    const location = this.announced.get(nodeId);
    return location !== undefined && location.bootNumber >= storedBootNumber ? location : undefined;
  }

  /** The newest known location of each node. */
  latestLocations(): readonly NodeLocation[] {
    const latestLocations = new Map(this.reported);
    for (const [nodeId, location] of this.announced)
      if (location.bootNumber >= (latestLocations.get(nodeId)?.bootNumber ?? 0))
        latestLocations.set(nodeId, location);
    return [...latestLocations.values()];
  }

  /** The addresses to dial for a node, the most likely first. `stored` is its address in the topology. */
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

/** Whether a location that came over the network can be dialed. */
export function isValidLocation({ host, peerPort, managerPort }: NodeLocation): boolean {
  const isPort = (port: number): boolean => Number.isInteger(port) && port > 0 && port <= 65535;
  return HOST_PATTERN.test(host) && isPort(peerPort) && (managerPort === 0 || isPort(managerPort));
}

function toPeerAddress({ nodeId, host, peerPort }: NodeLocation): PeerAddress {
  return { nodeId, host, port: peerPort };
}
