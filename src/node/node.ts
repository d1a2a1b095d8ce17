/**
 * The composition root of a Talus node: creates all components of the node and wires them together. No other
 * file depends on all of them.
 *
 * Data is divided into *slots*, which are shards that are each replicated by one Raft group. All replicas on
 * a node share one write-ahead log (the *binlog*) and one storage engine, to which checkpoints write their
 * applied state. The placement manager (PM) publishes the *topology*: the nodes, tables and slots of the
 * cluster, versioned by an epoch.
 *
 * The clock, disk, network and random source are injected through `NodeRuntime`, so the same node runs in the
 * simulator and in a real process. At startup a node opens its data directory, obtains an identity from PM
 * and persists it before doing anything else, connects to its peers, and applies the topology. The topology
 * is persisted too, so a node that has an identity can serve clients while PM is down.
 */

import { WRITE_IDS_LEVEL } from '../cluster/features.js';
import type { PlacementClient, Topology } from '../cluster/topology.js';
import type { Connection, RequestHandler } from '../resp/connection.js';
import type { Reply } from '../resp/reply.js';
import { createRaftCodec } from '../rpc/codec/raft-codec.js';
import type { NodeId, PeerTransport, StreamKind } from '../rpc/transport/transport.js';
import { stateMachine } from '../scripting/state-machine.js';
import { SearchService } from '../search/service.js';
import type { Checkpointer } from '../slot/checkpoint/checkpointer.js';
import type { StoredState } from '../slot/checkpoint/stored-states.js';
import type { Interval } from '../slot/model/position.js';
import { RaftScheduler } from '../slot/raft-scheduler.js';
import { SharedPool } from '../slot/state/pool/shared-pool.js';
import type { Binlog } from '../storage/binlog/binlog.js';
import { decodeEntries, encodeEntries } from '../storage/binlog/record.js';
import type { OpenedBinlog } from '../storage/binlog/recovery.js';
import type { ViewableEngine } from '../storage/engine/read-view.js';
import { invariant } from '../util/assert.js';
import { PasswordVerifier } from './clients/auth/password-verifier.js';
import { Users } from './clients/auth/users.js';
import { DatabaseCreator } from './clients/database-creator.js';
import { ScriptManager } from './clients/script-manager.js';
import { MasterLocator } from './clients/sentinel/master-locator.js';
import { ClientSession, type Port, type SessionDeps } from './clients/session.js';
import type { NodeServices } from './clients/session-deps.js';
import type { NodeSettings } from './config/settings.js';
import { ConsistencyChecker } from './consistency/checker.js';
import { DiskMonitor, sampleSpaceDuringStart } from './disk/disk-monitor.js';
import { type OpenedStorage, openStorage } from './disk/open-storage.js';
import { IDENTITY_FILE, type Identity, TOPOLOGY_FILE, toStoredIdentity } from './identity/data-directory.js';
import {
  createRetryingWriter,
  loadOrCreateRegistrationKey,
  readJson,
  writeJson,
} from './identity/json-files.js';
import { SizeLimits } from './limits/size-limits.js';
import type { NodeSlot } from './node-slot.js';
import { ClusterClock } from './peers/cluster-clock.js';
import { HealthMonitor } from './peers/health-monitor.js';
import { HeartbeatContent } from './peers/heartbeat-content.js';
import { dispatchPeerMessage, notifyPeerDown, type Receivers } from './peers/message-dispatch.js';
import { NodeHeartbeat } from './peers/node-heartbeat.js';
import { Outbox } from './peers/outbox.js';
import { Reporter } from './peers/reporter.js';
import { PubSub } from './pubsub/pubsub.js';
import { drainLeaderships } from './replicas/drain-leaderships.js';
import { GroupMaintenance } from './replicas/group-maintenance.js';
import { ManagerReplica } from './replicas/manager-replica.js';
import { Readiness } from './replicas/readiness.js';
import { Replicas } from './replicas/replicas.js';
import { Snapshots } from './replicas/snapshots.js';
import { Forwarder } from './routing/forwarder.js';
import { LeaderCache } from './routing/leader-cache.js';
import { Router } from './routing/router.js';
import { SessionQueue } from './routing/session-queue.js';
import { type NodeObserver, type NodeRuntime, withStateNotifications } from './runtime.js';
import { IndexMaintenance } from './search/index-maintenance.js';
import { Tracer } from './stats/tracer.js';
import { memberNodeIds, peerAddresses } from './topology/members.js';
import { RoutingTopology } from './topology/routing-topology.js';
import { TopologyFile } from './topology/topology-file.js';
import { TopologyView } from './topology/topology-view.js';
import { DistTxnManager } from './txn/dist-txn-manager.js';
import { findUnresolvedTables } from './txn/dropping-tables.js';

export type { Identity };

/**
 * A running node: its storage, its slot replicas, request routing, and the connections to its peers and to
 * PM.
 */
export class Node implements SessionDeps {
  readonly router: Router;
  readonly leaders: LeaderCache;
  readonly passwordVerifier = new PasswordVerifier();
  readonly databases: DatabaseCreator;
  readonly pubsub: PubSub;
  readonly sentinel: MasterLocator;
  readonly sizeLimits: SizeLimits;
  readonly checker: ConsistencyChecker;
  readonly clusterClock: ClusterClock;
  /** Gives the built-in PM on this node access to the slot that stores PM's metadata. */
  readonly manager: ManagerReplica;
  readonly health: HealthMonitor;
  readonly users = new Users(this);
  readonly search = new SearchService();
  private readonly indexMaintenance: IndexMaintenance;
  /**
   * A random id that is generated each time the node starts. It is unrelated to the incarnation of a Raft
   * member.
   */
  readonly incarnation: string;
  readonly scripts = new ScriptManager(() => new SessionQueue(this.router, `${this.incarnation}:scripts`));
  private identity: Identity | undefined;
  private readonly routing = new RoutingTopology();
  private pendingAdoption: Promise<void> = Promise.resolve();
  /** The newest topology received from PM. It is adopted after the previous topology has been persisted. */
  private newestTopology = TopologyView.empty.topology;
  private transport: PeerTransport | undefined;
  private outbox: Outbox | undefined;
  private readonly forwarder: Forwarder;
  private readonly distTxns: DistTxnManager;
  private readonly membershipReconciler: GroupMaintenance;
  placement: PlacementClient | undefined;
  private readonly diskWatch: DiskMonitor;
  private readonly reporter: Reporter;
  private readonly nodeHeartbeat: NodeHeartbeat;
  private readonly heartbeats: HeartbeatContent;
  private readonly receivers: Receivers;
  /** Whether the session with PM is established. */
  placementUp = false;
  stopping = false;
  readonly readiness = new Readiness(this);
  private closed = false;
  private readonly writeWithRetry: ReturnType<typeof createRetryingWriter>;
  private readonly topologyFile: TopologyFile;

  private constructor(
    private readonly runtime: NodeRuntime,
    readonly settings: NodeSettings,
    readonly engine: ViewableEngine,
    readonly binlog: Binlog,
    readonly replicas: Replicas,
    private readonly scheduler: RaftScheduler<Reply>,
    readonly checkpointer: Checkpointer,
    readonly snapshots: Snapshots<Reply>,
    readonly view: NodeServices,
    pid: number,
  ) {
    const { env } = runtime;
    this.writeWithRetry = createRetryingWriter(env, () => this.closed);
    this.topologyFile = new TopologyFile(runtime.files);
    this.incarnation = env.random.u32().toString(36) + env.random.u32().toString(36);
    // Sends fail until the node has an identity and has created its transport.
    const peerSender: Pick<PeerTransport, 'send' | 'unsentBytes'> = {
      send: (to, name, bytes) => this.transport?.send(to, name, bytes) ?? false,
      unsentBytes: (to, name) => this.transport?.unsentBytes(to, name) ?? 0,
    };
    this.distTxns = new DistTxnManager({ env, replicas, stateMachine, node: this, fatal: runtime.fatal });
    replicas.distTxns = this.distTxns;
    const tracer = Tracer.create(runtime, () => this.topologyView.featureLevel);
    this.forwarder = new Forwarder(env, peerSender, replicas, this, settings.router, tracer);
    this.pubsub = new PubSub(env, peerSender, this, view.settings);
    this.sizeLimits = new SizeLimits(env, this, peerSender);
    this.indexMaintenance = new IndexMaintenance(env);
    const { files, fatal } = runtime;
    const checkerDeps = { env, files, engine, replicas, transport: peerSender, node: this, fatal };
    this.checker = new ConsistencyChecker(checkerDeps);
    replicas.digests = this.checker.digests;
    this.clusterClock = ClusterClock.create(env, this, peerSender);
    this.heartbeats = new HeartbeatContent(env, replicas, runtime.cpuContention);
    this.nodeHeartbeat = new NodeHeartbeat(env, settings.nodeHeartbeat, {
      sendHeartbeat: () => this.onHeartbeatDue(),
      onPeerDown: (peer) => this.peerDown(peer),
      onPeerUp: (peer) => this.peerUp(peer),
    });
    this.leaders = this.createLeaders(runtime);
    this.sentinel = new MasterLocator(env, this, this.nodeHeartbeat);
    this.manager = this.createManagerReplica(runtime);
    this.reporter = new Reporter(env, settings.reportIntervalMs, {
      ...{ replicas, engine, health: () => this.health },
      nodeInfo: () => ({
        nodeId: this.nodeId,
        epoch: this.topologyView.epoch,
        pid,
        unresolvedTableIds: findUnresolvedTables(this.topologyView, replicas),
      }),
      mismatches: () => this.checker.mismatches,
      send: (report) => {
        if (this.placementUp) this.placement?.report(report);
      },
    });
    const { leaders, forwarder, reporter, pubsub, clusterClock, heartbeats, nodeHeartbeat, checker } = this;
    const codec = createRaftCodec({ encodeEntries, decodeEntries });
    this.receivers = {
      ...{ channels: pubsub, checker, clusterClock, forwarder, heartbeats, nodeHeartbeat },
      ...{ replicas, sizeLimits: this.sizeLimits, snapshots, codec },
    };
    const deps = { env, replicas, node: this, leaders, forwarder, reporter };
    this.health = new HealthMonitor({ ...deps, runtime, nodeHeartbeat });
    this.diskWatch = new DiskMonitor({ ...deps, binlog, checkpointer, fatal: runtime.fatal });
    this.membershipReconciler = new GroupMaintenance(deps);
    this.databases = new DatabaseCreator(env, settings.databases, this);
    this.router = new Router(env, this, replicas, forwarder, leaders, settings.router, tracer);
  }

  private createLeaders({ env }: NodeRuntime): LeaderCache {
    return new LeaderCache(env, {
      membersOf: (groupId) => this.members(groupId),
      // Query the local replica like any other member. In a single-member group, no other replica knows the
      // leader.
      queryLeader: (nodeId, groupId, onReply) => {
        if (nodeId === this.nodeId) onReply(this.replicas.leadership(groupId));
        else this.forwarder.queryLeader(nodeId, groupId, onReply);
      },
    });
  }

  private createManagerReplica(runtime: NodeRuntime): ManagerReplica {
    return new ManagerReplica({
      env: runtime.env,
      replicas: this.replicas,
      leaders: this.leaders,
      nodeId: () => this.nodeId,
      topology: () => this.topologyView,
      sessionAddress: () => this.placement?.sessionAddress,
      announcedManagerAddress: (nodeId) =>
        runtime.announcedManagerAddress?.(nodeId, this.topologyView.node(nodeId)?.boot),
    });
  }

  /**
   * Opens the node's data and starts all components: opens the storage engine, recovers the binlog, creates
   * the components, and reopens the replicas. `createView` creates the node-level services that commands such
   * as INFO and CONFIG use. If startup fails, rejects with a message for the operator.
   */
  static async open(
    runtime: NodeRuntime,
    settings: NodeSettings,
    createView: (node: () => Node) => NodeServices,
    pid: number,
    observer: NodeObserver = {},
  ): Promise<Node> {
    const { env, fatal, rollbackGuard, backupsNeedLog } = runtime;
    const observers = withStateNotifications(observer, (slot) => node.onStateChanged(slot));
    const featureLevel = (): number => node.topologyView.featureLevel;
    const storage = await openStorage(runtime, settings, featureLevel, () => node.replicas.degraded);
    const { engine, checkpointer, corruptionLog, retiredLogs } = storage;
    const { binlog } = storage.recovery;
    const flushMessages = (): void => node.outbox?.flush();
    const scheduler = new RaftScheduler<Reply>(env, binlog, settings.tickMs, fatal, flushMessages);
    const shared = { env, engine, checkpointer, fatal };
    const snapshots = new Snapshots<Reply>({
      ...shared,
      settings: settings.snapshot,
      getSlot: (groupId) => replicas.get(groupId),
      send: (to, stream, bytes) => node.transport?.send(to, stream, bytes) ?? false,
      isReachable: (nodeId) => node.isReachable(nodeId),
      hasPendingSplit: (groupId) => node.topologyView.plannedSplit(groupId) !== undefined,
      diskLow: () => replicas.diskLow,
      onInstalled: (slot) => observers.snapshotInstalled?.(slot),
    });
    const replicas = new Replicas({
      ...shared,
      binlog,
      scheduler,
      stateMachineFor: (scope) => node.view.costs.instrument(stateMachine, scope),
      ...{ settings: settings.slot, pool: new SharedPool(settings.slot), corruptionLog },
      snapshots,
      sendRaftMessage: (to, groupId, message) => node.outbox?.enqueue(to, groupId, message),
      onLeaderDiscovered: (groupId, leader) => node.leaders.update(groupId, leader),
      statusChanged: (slot) => {
        node.onSlotChanged(slot);
        observers.statusChanged?.(slot);
      },
      entryApplied: (slot, entry) => observers.entryApplied?.(slot, entry),
      channels: () => node.pubsub,
      wakeClient: (groupId, waiter) => node.forwarder.wakeClient(groupId, waiter),
      isDown: (nodeId) => nodeId !== node.nodeId && !node.isReachable(nodeId),
      announceBusy: (forMs) => node.sendHeartbeat(forMs),
      ...{ featureLevel, rollbackGuard, backupsNeedLog },
      retiredLogs,
      engineRepair: runtime.engineRepair,
      clusterTime: (atMs) => node.clusterClock.timeAt(atMs),
      intervalOf: (groupId) => node.topologyView.intervalOf(groupId),
    });
    const node: Node = new Node(
      runtime,
      settings,
      engine,
      binlog,
      replicas,
      scheduler,
      checkpointer,
      snapshots,
      createView(() => node),
      pid,
    );
    await node.recover(storage);
    return node;
  }

  get nodeId(): number {
    return this.identity?.nodeId ?? 0;
  }

  get clusterId(): string {
    return this.identity?.clusterId ?? '';
  }

  /**
   * Returns the topology used to route requests. It may include completed splits and merges that PM has not
   * published yet.
   */
  topology(): TopologyView {
    return this.routing.view;
  }

  publishedTopology(): TopologyView {
    return this.routing.published;
  }

  private get topologyView(): TopologyView {
    return this.routing.published;
  }

  isReachable(nodeId: number): boolean {
    return this.nodeHeartbeat.isReachable(nodeId);
  }

  wallMs(): number {
    return this.runtime.env.wallMs();
  }

  monotonicMs(): number {
    return this.runtime.env.monotonicMs();
  }

  /** Creates the request handler for a new client connection. */
  openSession(connection: Connection, port: Port): RequestHandler {
    return new ClientSession(this, connection, port);
  }

  /** Marks the node as stopping and transfers its leaderships to other nodes. Gives up after `timeoutMs`. */
  async transferLeaderships(timeoutMs: number): Promise<void> {
    this.stopping = true;
    // Announce the shutdown immediately. Otherwise other nodes that are shutting down could transfer their
    // leaderships to this node.
    this.sendHeartbeat();
    // Close the session first. PM moves leaderships to a node that has none, unless that node has closed its
    // session.
    await this.placement?.close();
    const { replicas, nodeHeartbeat, runtime } = this;
    const desired = (groupId: number) => this.topologyView.desired(groupId);
    await drainLeaderships({ env: runtime.env, replicas, nodeHeartbeat, desired }, timeoutMs);
  }

  /**
   * Stops all components and closes the storage. Acknowledged writes are durable whether or not this method
   * runs.
   */
  async close(): Promise<void> {
    this.stopping = true;
    this.closed = true;
    this.reporter.close();
    this.diskWatch.close();
    this.nodeHeartbeat.close();
    this.membershipReconciler.close();
    for (const part of [this.distTxns, this.pubsub, this.sizeLimits]) part.close();
    await this.checker.close();
    this.indexMaintenance.close();
    this.binlog.stopWaiting();
    this.engine.stopWaiting?.();
    await this.placement?.close();
    await this.pendingAdoption;
    this.scheduler.close();
    this.replicas.splitMergeApplier.close();
    await this.snapshots.close();
    // A final checkpoint avoids replaying the log at the next startup. It must run before the slots close,
    // because a closed slot cannot be checkpointed.
    await this.checkpointer.runRound();
    await this.checkpointer.close();
    for (const slot of this.replicas.all) slot.close();
    await this.transport?.close();
    await this.binlog.close();
    await this.engine.close();
    await this.topologyFile.close();
  }

  private async recover({ recovery, stored }: OpenedStorage): Promise<void> {
    if (recovery.replicasMayBeMissing) this.replicas.unidentified.suspectLoss(recovery.corruption[0]!);
    for (const id of stored.keys())
      if (!recovery.replicas.has(id))
        this.replicas.unidentified.add(id, `the binlog has no record of replica ${id}`);
    const stopSampling = sampleSpaceDuringStart({ env: this.runtime.env, binlog: this.binlog });
    await this.start(recovery.replicas, stored).finally(stopSampling);
  }

  private async start(
    recovered: OpenedBinlog['replicas'],
    stored: ReadonlyMap<number, StoredState>,
  ): Promise<void> {
    this.identity = await readJson<Identity>(this.runtime.files, IDENTITY_FILE);
    const topology = await this.topologyFile.read();
    if (topology !== undefined) this.routing.adopt(new TopologyView(topology));
    for (const replica of recovered.values())
      await this.replicas.reopen(replica, stored.get(replica.replicaId));
    const { corruption } = this.topologyFile;
    if (corruption !== undefined) {
      // The built-in PM needs the topology in order to start, so only another node can supply it.
      if ([...this.replicas.all].every(({ unreadable }) => unreadable.isOnlyCopy)) throw corruption;
      this.runtime.env.log.error('the stored topology is corrupt; waiting for the placement manager');
    }
    await this.replicas.finishRecovery(this.topologyView, this.nodeId);
    this.scheduler.start();
    this.nodeHeartbeat.start();
    this.checkpointer.start();
    if (this.identity !== undefined) await this.connectToPeers(this.identity);
    if (topology !== undefined) await this.applyTopology();
    this.startPlacement(await loadOrCreateRegistrationKey(this.runtime.files, this.runtime.env.random));
    this.reporter.start();
    this.diskWatch.start();
    this.membershipReconciler.start();
    this.distTxns.start();
    this.checker.start();
  }

  private startPlacement(registrationKey: string): void {
    this.placement = this.runtime.placement(registrationKey, this.identity);
    this.placement.start({
      onRegistered: (identity) => this.onRegistered(identity),
      onTopology: (topology) => void this.adopt(topology),
      onTransfers: (orders) => this.diskWatch.executeTransferOrders(orders),
      onNotice: (text) => this.readiness.setNotice(text),
      onUp: () => {
        this.placementUp = true;
        this.reporter.report();
      },
      onDown: (reason) => {
        if (this.placementUp)
          this.runtime.env.log.warn(
            'lost connection to the placement manager; continuing with the last known topology',
            { why: reason },
          );
        this.placementUp = false;
      },
    });
  }

  private async onRegistered(identity: Identity): Promise<void> {
    if (this.closed || this.identity !== undefined) return;
    const { files, name } = this.runtime;
    await this.writeWithRetry(IDENTITY_FILE, () =>
      writeJson(files, IDENTITY_FILE, toStoredIdentity(identity, name)),
    );
    if (this.closed) return;
    this.identity = identity;
    await this.connectToPeers(identity).catch(this.runtime.fatal);
  }

  private async connectToPeers(identity: Identity): Promise<void> {
    const transport = await this.runtime.connectPeers(identity);
    transport.handlers = {
      onMessage: (from, stream, message) => this.onPeerMessage(from, stream, message),
      onUp: (peer) => this.nodeHeartbeat.onConnected(peer),
      onDown: (peer) => this.nodeHeartbeat.onDisconnected(peer),
    };
    this.transport = transport;
    this.outbox = new Outbox(transport, this.receivers.codec);
  }

  /**
   * Initializes a new built-in PM on this node from `topology`, after the previous PM's metadata was lost or
   * migrated. Rejects unless `topology` has a newer epoch than the node's.
   */
  async initializeManager(topology: Topology): Promise<void> {
    const { clusterId, epoch } = topology;
    if (clusterId !== this.clusterId)
      throw new Error(`the node belongs to a different cluster (${this.clusterId})`);
    if (epoch <= this.topologyView.epoch)
      throw new Error(
        `topology epoch ${epoch} is not newer than the node's epoch ${this.topologyView.epoch}`,
      );
    this.runtime.env.log.warn('initializing a new placement manager on this node', { epoch });
    await this.adopt(topology);
  }

  /**
   * Persists a topology and then applies it. The order matters: a node must not act on a topology that it
   * would forget in a restart. Topologies are adopted one at a time, and if several arrive in the meantime,
   * only the newest is adopted.
   */
  private adopt(topology: Topology): Promise<void> {
    if (topology.epoch > this.newestTopology.epoch) this.newestTopology = topology;
    this.pendingAdoption = this.pendingAdoption
      .then(() => this.adoptNow(this.newestTopology))
      .catch(this.runtime.fatal);
    return this.pendingAdoption;
  }

  private async adoptNow(topology: Topology): Promise<void> {
    if (this.closed || topology.epoch <= this.topologyView.epoch) return;
    await this.writeWithRetry(TOPOLOGY_FILE, () => this.topologyFile.save(topology));
    if (this.closed) return;
    const { epoch } = this.topologyView;
    invariant(topology.epoch > epoch, 'two topologies were adopted concurrently', {
      epoch,
      next: topology.epoch,
    });
    const view = new TopologyView(topology, this.topologyView);
    this.leaders.membersChanged(view.changedGroupIds, (id) => this.replicas.leadership(id));
    this.routing.adopt(view);
    this.databases.topologyChanged();
    this.users.topologyChanged();
    this.reporter.epochChanged();
    await this.applyTopology();
  }

  rangeReported(groupId: number, range: Interval, epoch: number): void {
    this.routing.rangeReported(groupId, range, epoch);
  }

  private async applyTopology(): Promise<void> {
    const { nodes, removedNodeIds } = this.topologyView.topology;
    const members = nodes.map(({ nodeId }) => nodeId);
    this.transport?.setPeers(peerAddresses(nodes, this.nodeId), removedNodeIds, members);
    this.pubsub.topologyChanged(nodes);
    this.sizeLimits.update();
    await this.replicas.applyTopology(this.topologyView, this.nodeId);
    // A merge can restart a backfill without applying another entry.
    for (const slot of this.replicas.all) this.indexMaintenance.onSlotChanged(slot);
  }

  private onPeerMessage(from: NodeId, stream: StreamKind, message: Buffer): void {
    if (this.closed) return;
    if (stream === 'control') this.nodeHeartbeat.onMessage(from);
    try {
      dispatchPeerMessage(this.receivers, from, stream, message);
    } catch (error) {
      // A malformed message from a peer is logged and dropped. Any other error is a local bug and stops the
      // process.
      if ((error as Error).name !== 'FormatError') return this.runtime.fatal(error);
      this.runtime.env.log.error('malformed message from a peer', { from, lane: stream, why: String(error) });
    }
  }

  private peerDown(peer: NodeId): void {
    this.leaders.forgetNode(peer);
    notifyPeerDown(this.receivers, peer);
    this.notifyManagerReachability(peer, true);
  }

  private peerUp(peer: NodeId): void {
    for (const part of [this.clusterClock, this.heartbeats, this.pubsub]) part.peerUp(peer);
    this.notifyManagerReachability(peer, false);
  }

  /** Notifies the placement client that a peer which runs the built-in PM has gone down or come back. */
  private notifyManagerReachability(peer: NodeId, isDown: boolean): void {
    const address = this.manager.groupId === undefined ? undefined : this.topologyView.managerAddress(peer);
    if (address !== undefined) this.placement?.onPmNodeLivenessChanged?.(address, isDown);
  }

  private onHeartbeatDue(): void {
    this.sendHeartbeat();
    this.clusterClock.tick();
  }

  /**
   * Sends a heartbeat to every peer. `busyMs` announces a long-running command, during which this node will
   * send no heartbeats.
   */
  sendHeartbeat(busyMs = 0): void {
    const heartbeat = this.heartbeats.encodeNext(this.stopping, busyMs);
    for (const { nodeId } of this.topologyView.topology.nodes) {
      if (nodeId !== this.nodeId) this.transport?.send(nodeId, 'control', heartbeat);
    }
  }

  private onStateChanged(slot: NodeSlot): void {
    this.manager.onSlotChanged(slot);
    this.indexMaintenance.onSlotChanged(slot);
  }

  private onSlotChanged(slot: NodeSlot): void {
    this.snapshots.slotChanged(slot);
    this.onStateChanged(slot);
    this.leaders.update(slot.descriptor.groupId, this.replicas.leadership(slot.descriptor.groupId));
    this.readiness.update();
    this.reporter.soon();
  }

  /** Returns the ids of the nodes that have a replica of the group or are about to get one. */
  members(groupId: number): readonly number[] {
    const configuration = this.replicas.get(groupId)?.status.configuration;
    const location = this.topologyView.locate(groupId) ?? this.topology().locate(groupId);
    return memberNodeIds(location?.group, configuration);
  }

  usesWriteIds(groupId: number): boolean {
    const view = this.topology();
    // A request may have been routed to a group that has since been merged away. That group logs no more
    // writes, but only an id can prove it if the rejection is lost.
    const table = (view.locate(groupId) ?? this.publishedTopology().locate(groupId))?.table;
    return view.featureLevel >= WRITE_IDS_LEVEL && table?.mode !== 'async';
  }

  nodesWithLog(groupId: number): readonly number[] {
    const view = this.topologyView;
    return view.isGroupGone(groupId)
      ? view.topology.nodes.map(({ nodeId }) => nodeId)
      : this.members(groupId);
  }
}
