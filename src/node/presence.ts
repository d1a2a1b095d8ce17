/**
 * Node presence: ties a running process to its node id, even if the node's address has changed or its data
 * directory was copied. `node/process.ts` creates it before it opens the node. It has three jobs:
 * - It maintains the boot counter. A *boot* is one start of the process, and its number lets peers and the
 *   placement manager (PM) tell newer information about this node from older.
 * - It detects a data directory that was rolled back to an earlier state. The node may then have forgotten
 *   Raft votes, so `RollbackGuard` restricts its voting until it has caught up.
 * - It discovers the new addresses of peers and of PM, by exchanging addresses with the nodes that it can
 *   still reach.
 */

import type { Boot } from '../cluster/topology.js';
import {
  builtInPmAddresses,
  isWildcard,
  managerAddress,
  ownManagerAddress,
} from '../rpc/placement/manager-addresses.js';
import type { GrpcPlacementClient, PlacementClientOptions } from '../rpc/placement/placement-client.js';
import { hostPort, type Security } from '../rpc/security/credentials.js';
import type { ExchangeHandler } from '../rpc/services/address-service.js';
import { Discovery } from '../rpc/services/discovery.js';
import { AddressBook } from '../rpc/transport/address-book.js';
import { GrpcTransport } from '../rpc/transport/grpc-transport.js';
import type { TransportLimits } from '../rpc/transport/limits.js';
import { type Env, every, type Timer } from '../runtime/env.js';
import { nodeFiles } from '../storage/node-files.js';
import type { NodeConfig } from './config/config.js';
import { advertisedAddress } from './disk/data-directory-check.js';
import type { Identity } from './identity/data-directory.js';
import { incrementBootCounter } from './identity/data-directory.js';
import { RollbackGuard } from './identity/rollback-guard.js';
import { RunHistory, readBootFileId, TICK_INTERVAL_MS } from './identity/run-history.js';
import type { Node } from './node.js';

export interface PresenceDeps {
  readonly config: NodeConfig;
  readonly env: Env;
  readonly security: Security;
  /** Returns the node, or undefined while the node is still being opened. */
  node(): Node | undefined;
  placement(): GrpcPlacementClient | undefined;
}

export class Presence {
  private readonly addressBook = new AddressBook();
  private readonly timer: Timer;
  private discovery: Discovery | undefined;
  private nodeId = 0;
  private recordsWritten = 0;

  private constructor(
    private readonly deps: PresenceDeps,
    readonly boot: Boot,
    private readonly history: RunHistory,
    readonly rollbackGuard: RollbackGuard,
  ) {
    history.onRollback = (evidence) => void rollbackGuard.activate(evidence);
    this.timer = every(deps.env, TICK_INTERVAL_MS, () => this.tick());
  }

  /**
   * Increments the boot counter and records this boot. `previousBoot` is the last boot that used this data
   * directory.
   */
  static async start(deps: PresenceDeps, previousBoot: Boot | undefined): Promise<Presence> {
    const { config, env } = deps;
    const files = nodeFiles(config.dataDir);
    const history = await RunHistory.read(files, env);
    const guard = await RollbackGuard.read(files, env);
    const isCopy = history.isUncleanCopy(previousBoot, await readBootFileId(config.dataDir));
    if (isCopy)
      await guard.activate('the data directory was copied from a node that was running or had crashed');
    const boot = await incrementBootCounter(files, previousBoot, env.random);
    await history.recordBoot(boot, await readBootFileId(config.dataDir), isCopy);
    return new Presence(deps, boot, history, guard);
  }

  /** Handles address exchange requests, on both the peer port and the manager port. */
  readonly exchangeAddresses: ExchangeHandler = (request) => this.discovery?.handle(request);

  /** Creates the peer transport and starts discovering the addresses of peers that it cannot reach. */
  connect(
    identity: Identity,
    limits: Partial<TransportLimits>,
    onOutdated: (reason: string) => void,
  ): GrpcTransport {
    const { config, env, security, node, placement } = this.deps;
    const { boot, addressBook } = this;
    const { host, peerPort, managerPort = 0 } = advertisedAddress(config);
    const ownLocation = { nodeId: identity.nodeId, bootNumber: boot.number, host, peerPort, managerPort };
    const transport = new GrpcTransport({
      ...{ env, security, onOutdated, addressBook, limits },
      identity: { ...identity, boot, location: ownLocation },
      runMarks: this.history,
    });
    this.nodeId = identity.nodeId;
    const hasSeparatePm = (): boolean => node() !== undefined && node()!.manager.groupId === undefined;
    this.discovery = new Discovery({
      ...{
        env,
        security,
        addressBook,
        ownLocation,
        clusterId: identity.clusterId,
        bootId: boot.id,
        seeds: config.pm,
      },
      peerAddresses: () => transport.dialedAddresses,
      isFullyConnected: () => transport.areAllPeersUp && node()?.placementUp === true,
      pmAddress: () => (hasSeparatePm() ? placement()?.sessionAddress : undefined),
      onPmAddress: (address) => placement()?.follow(address),
    });
    this.discovery.start();
    return transport;
  }

  /**
   * Returns the PM address that a node has announced since `storedBoot`, the boot recorded for that node in
   * the topology. Returns undefined if there is none.
   */
  announcedManagerAddress(nodeId: number, storedBoot: Boot | undefined): string | undefined {
    const { config } = this.deps;
    if (nodeId === this.nodeId) return config.manager ? ownManagerAddress(config) : undefined;
    const location = this.addressBook.announcedLocation(nodeId, storedBoot?.number);
    return location?.managerPort ? managerAddress(location) : undefined;
  }

  /** Returns the placement client options that list possible PM addresses and describe this boot. */
  placementOptions(): Pick<
    PlacementClientOptions,
    'discoveredAddresses' | 'ownManager' | 'boot' | 'rollbackWarning'
  > {
    const { config, node } = this.deps;
    const loopback = hostPort('127.0.0.1', config.managerPort);
    return {
      boot: this.boot,
      rollbackWarning: () => this.rollbackGuard.warning,
      ...(config.manager &&
        isWildcard(config.host) && { ownManager: { address: ownManagerAddress(config), loopback } }),
      discoveredAddresses: () => {
        const stored = builtInPmAddresses(node()?.topology().known);
        if (stored.length === 0) return stored;
        const announced = this.addressBook.latestLocations().filter(({ managerPort }) => managerPort !== 0);
        return [...announced.map((location) => managerAddress(location)!), ...stored];
      },
    };
  }

  /** Records a clean shutdown. Must be called after the node has closed its data. */
  async close(): Promise<void> {
    this.timer.cancel();
    this.discovery?.close();
    await this.history.recordCleanShutdown();
  }

  private tick(): void {
    const node = this.deps.node();
    if (node === undefined) return;
    const { records } = node.binlog.stats;
    void this.history.tick(records !== this.recordsWritten);
    this.recordsWritten = records;
    // Wait until the built-in PM has a leader, because a PM without a leader may serve a stale topology.
    const { groupId, leaderAddress } = node.manager;
    if (node.placementUp && (groupId === undefined || leaderAddress !== undefined))
      void this.rollbackGuard.releaseIfCaughtUp();
  }
}
