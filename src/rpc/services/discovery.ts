/**
 * Gossip-based address discovery: finds nodes whose addresses have changed.
 *
 * While any peer or the placement manager (PM) is unreachable, the node periodically exchanges its address
 * book with a few known addresses, taken from its `pm` setting and from its peers. Both sides learn from each
 * exchange, so the cluster reconnects as long as each node can reach, or is reached by, one other node. A
 * healthy cluster makes no calls.
 */

import { ADDRESS_PATTERN } from '../../runtime/config-parsing.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Security } from '../security/credentials.js';
import { type AddressBook, isValidLocation, type NodeLocation } from '../transport/address-book.js';
import { type ExchangeHandler, exchangeAddresses, type KnownAddresses } from './address-service.js';

export interface DiscoveryOptions {
  readonly env: Env;
  readonly security: Security;
  readonly clusterId: string;
  readonly bootId: string;
  readonly ownLocation: NodeLocation;
  readonly addressBook: AddressBook;
  /**
   * The configured PM addresses. The first one is contacted in every round, because `talus join` puts the
   * most recent address there.
   */
  readonly seeds: readonly string[];
  /** Returns the `host:port` of each peer that this node dials. */
  peerAddresses(): readonly string[];
  /** Returns true if the node is connected to all peers and to PM. */
  isFullyConnected(): boolean;
  /** Returns the address of the standalone PM with which this node has a session, if any. */
  pmAddress(): string | undefined;
  /** Called with the address of the standalone PM that another node uses. */
  onPmAddress(address: string): void;
}

const INTERVAL_MIN_MS = 500;
const INTERVAL_MAX_MS = 4000;
const CALL_TIMEOUT_MS = 3000;
/** Number of addresses contacted in each round, in addition to the first seed. */
const ROTATING_CALLS = 2;

export class Discovery {
  private timer: Timer | undefined;
  private intervalMs = INTERVAL_MIN_MS;
  private position = 0;

  constructor(private readonly options: DiscoveryOptions) {}

  start(): void {
    const { env } = this.options;
    this.timer = env.after(this.intervalMs * (0.5 + env.random.float() / 2), () => {
      const isFullyConnected = this.options.isFullyConnected();
      this.intervalMs = isFullyConnected ? INTERVAL_MIN_MS : Math.min(this.intervalMs * 2, INTERVAL_MAX_MS);
      if (!isFullyConnected) for (const address of this.nextTargets()) void this.exchangeWith(address);
      this.start();
    });
  }

  close(): void {
    this.timer?.cancel();
  }

  /**
   * Serves an exchange that another process started. Any caller learns this node's identity, but addresses
   * are exchanged only within the same cluster.
   */
  readonly handle: ExchangeHandler = (request) => {
    const { clusterId, bootId, ownLocation } = this.options;
    const identity = { clusterId, nodeId: ownLocation.nodeId, bootId };
    if (request.clusterId !== clusterId) return identity;
    this.mergeAddresses(request.known);
    return { ...identity, known: this.known() };
  };

  private nextTargets(): ReadonlySet<string> {
    const { seeds } = this.options;
    const targets = new Set(seeds.slice(0, 1));
    const others = [...seeds.slice(1), ...this.options.peerAddresses()];
    for (let count = 0; count < Math.min(ROTATING_CALLS, others.length); count++)
      targets.add(others[this.position++ % others.length]!);
    return targets;
  }

  private async exchangeWith(address: string): Promise<void> {
    const { clusterId } = this.options;
    const request = { clusterId, known: this.known() };
    const response = await exchangeAddresses(address, this.options, request, CALL_TIMEOUT_MS);
    if (response?.clusterId === clusterId) this.mergeAddresses(response.known);
  }

  private known(): KnownAddresses {
    const { ownLocation, addressBook } = this.options;
    return {
      nodes: [ownLocation, ...addressBook.latestLocations()],
      pmAddress: this.options.pmAddress() ?? '',
    };
  }

  private mergeAddresses(known: KnownAddresses | null | undefined): void {
    if (!known) return;
    const { ownLocation, addressBook } = this.options;
    for (const location of known.nodes)
      if (location.nodeId !== ownLocation.nodeId && isValidLocation(location))
        addressBook.recordReported(location);
    if (ADDRESS_PATTERN.test(known.pmAddress)) this.options.onPmAddress(known.pmAddress);
  }
}
