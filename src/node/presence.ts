/**
 * Ties a running process to its node id, whatever its address and whichever copy of the data directory it runs on: the number of this start,
 * the detection of rollbacks, and the discovery of peers that have moved.
 */
import type { Boot } from '../cluster/topology.js';
import {
  carriedManagers,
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
import { addressOf } from './disk/data-directory-check.js';
import { raiseBoot } from './identity/data-directory.js';
import { RollbackGuard } from './identity/rollback-guard.js';
import { bootFileIdIn, RunHistory, TICK_INTERVAL_MS } from './identity/run-history.js';
import type { Identity, Node } from './node.js';

export interface PresenceParts {
  readonly config: NodeConfig;
  readonly env: Env;
  readonly security: Security;
  /** Undefined while the node is being opened. */
  node(): Node | undefined;
  placement(): GrpcPlacementClient | undefined;
}

export class Presence {
  private readonly book = new AddressBook();
  private readonly timer: Timer;
  private discovery: Discovery | undefined;
  private nodeId = 0;
  private recordsWritten = 0;

  private constructor(
    private readonly parts: PresenceParts,
    readonly boot: Boot,
    private readonly history: RunHistory,
    readonly rollbackGuard: RollbackGuard,
  ) {
    history.onRollback = (evidence) => void rollbackGuard.activate(evidence);
    this.timer = every(parts.env, TICK_INTERVAL_MS, () => this.tick());
  }

  /** Gives this start its number. `last` is the previous start with this data directory. */
  static async begin(parts: PresenceParts, last: Boot | undefined): Promise<Presence> {
    const { config, env } = parts;
    const files = nodeFiles(config.dataDir);
    const history = await RunHistory.read(files, env);
    const guard = await RollbackGuard.read(files, env);
    const isCopy = history.isUncleanCopy(last, await bootFileIdIn(config.dataDir));
    if (isCopy)
      await guard.activate('the data directory is a copy of a node that was running or had crashed');
    const boot = await raiseBoot(files, last, env.random);
    await history.begin(boot, await bootFileIdIn(config.dataDir), isCopy);
    return new Presence(parts, boot, history, guard);
  }

  /** Serves the address service on the peer port and the manager port. */
  readonly exchangeAddresses: ExchangeHandler = (request) => this.discovery?.handle(request);

  /** Creates the transport, and starts to look for peers that it can't reach. */
  connect(
    identity: Identity,
    limits: Partial<TransportLimits>,
    outdated: (why: string) => void,
  ): GrpcTransport {
    const { config, env, security, node, placement } = this.parts;
    const { boot, book } = this;
    const { host, peerPort, managerPort = 0 } = addressOf(config);
    const own = { nodeId: identity.nodeId, bootNumber: boot.number, host, peerPort, managerPort };
    const transport = new GrpcTransport({
      ...{ env, security, outdated, book, limits },
      identity: { ...identity, boot, location: own },
      runMarks: this.history,
    });
    this.nodeId = identity.nodeId;
    const hasSeparatePm = (): boolean => node() !== undefined && node()!.manager.groupId === undefined;
    this.discovery = new Discovery({
      ...{ env, security, book, own, clusterId: identity.clusterId, bootId: boot.id, seeds: config.pm },
      peerAddresses: () => transport.dialledAddresses,
      isComplete: () => transport.areAllUp && node()?.placementUp === true,
      pmAddress: () => (hasSeparatePm() ? placement()?.sessionAddress : undefined),
      onPmAddress: (address) => placement()?.follow(address),
    });
    this.discovery.start();
    return transport;
  }

  /** The manager address that a node has announced since the topology recorded its start `storedBoot`, if any. */
  announcedManager(nodeId: number, storedBoot: Boot | undefined): string | undefined {
    const { config } = this.parts;
    if (nodeId === this.nodeId) return config.manager ? ownManagerAddress(config) : undefined;
    const location = this.book.greeting(nodeId, storedBoot?.number);
    return location?.managerPort ? managerAddress(location) : undefined;
  }

  /** The options of the placement client that say where managers may be, and what to report about this start. */
  placementOptions(): Pick<PlacementClientOptions, 'learnt' | 'ownManager' | 'boot' | 'rollbackWarning'> {
    const { config, node } = this.parts;
    const loopback = hostPort('127.0.0.1', config.managerPort);
    return {
      boot: this.boot,
      rollbackWarning: () => this.rollbackGuard.warning,
      ...(config.manager &&
        isWildcard(config.host) && { ownManager: { address: ownManagerAddress(config), loopback } }),
      learnt: () => {
        const stored = carriedManagers(node()?.topology().known);
        if (stored.length === 0) return stored;
        const announced = this.book.newest().filter(({ managerPort }) => managerPort !== 0);
        return [...announced.map((location) => managerAddress(location)!), ...stored];
      },
    };
  }

  /** To be called when the node has closed its data. */
  async close(): Promise<void> {
    this.timer.cancel();
    this.discovery?.close();
    await this.history.end();
  }

  private tick(): void {
    const node = this.parts.node();
    if (node === undefined) return;
    const { records } = node.binlog.figures;
    void this.history.tick(records !== this.recordsWritten);
    this.recordsWritten = records;
    // A manager without a leader may serve an old topology.
    const { groupId, leaderAddress } = node.manager;
    if (node.placementUp && (groupId === undefined || leaderAddress !== undefined))
      void this.rollbackGuard.releaseIfCaughtUp();
  }
}
