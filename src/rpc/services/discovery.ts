/**
 * Finds nodes whose addresses have changed, by gossip.
 *
 * While a peer or the placement manager is unreachable, the node exchanges its address book with a few of the addresses that it knows: those in
 * its `pm` setting and those of its peers. Both sides learn from each exchange. So the cluster comes together if each node can reach one other, or
 * is reached by one. A healthy cluster makes no calls.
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
  /** The configured addresses of managers. The first is asked in every round, because `talus join` puts the newest there. */
  readonly seeds: readonly string[];
  /** `host:port` of the peer ports that this node dials. */
  peerAddresses(): readonly string[];
  /** Whether all peers and the placement manager are connected. */
  isFullyConnected(): boolean;
  /** The separate placement manager that this node has a session with. */
  pmAddress(): string | undefined;
  /** Called with the address of another node's separate placement manager. */
  onPmAddress(address: string): void;
}

const INTERVAL_MIN_MS = 500;
const INTERVAL_MAX_MS = 4000;
const CALL_TIMEOUT_MS = 3000;
/** Addresses that are asked in one round, besides the first seed. */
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
