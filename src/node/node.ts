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
 * simulator and in a real process.
 */

import type { Connection, RequestHandler } from '../resp/connection.js';
import { stateMachine } from '../scripting/state-machine.js';
import { SearchService } from '../search/service.js';
import type { Interval } from '../slot/model/position.js';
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
import { AccessHistories } from './limits/access-histories.js';
import { SizeLimits } from './limits/size-limits.js';
import { TwoPhaseCommit } from './mixed-cluster/two-phase-commit.js';
import type { NodeSlot } from './node-slot.js';
import { ClusterClock } from './peers/cluster-clock.js';
import { HealthMonitor } from './peers/health-monitor.js';
import { HeartbeatContent } from './peers/heartbeat-content.js';
import { NodeHeartbeat } from './peers/node-heartbeat.js';
import { type MessageHandlers, Peers } from './peers/peers.js';
import { Reporter } from './peers/reporter.js';
import { PubSub } from './pubsub/pubsub.js';
import { Registration } from './registration.js';
import { drainLeaderships } from './replicas/drain-leaderships.js';
import { GroupMaintenance } from './replicas/group-maintenance.js';
import { ManagerReplica } from './replicas/manager-replica.js';
import { Readiness } from './replicas/readiness.js';
import { Forwarder } from './routing/forwarder.js';
import { LeaderCache } from './routing/leader-cache.js';
import { Router } from './routing/router.js';
import { SessionQueue } from './routing/session-queue.js';
import type { NodeObserver, NodeRuntime } from './runtime.js';
import { IndexMaintenance } from './search/index-maintenance.js';
import { Tracer } from './stats/tracer.js';
import { Store, type StoreHooks } from './store.js';
import { memberNodeIds } from './topology/members.js';
import type { TopologyView } from './topology/topology-view.js';
import { LongScripts } from './txn/long-scripts.js';
import { Transactions } from './txn/transactions.js';

/** A part of a node. It implements only the methods that it needs. */
interface Component {
  start?(storage: OpenedStorage): void | Promise<void>;
  /** Called on all components before any is closed, to end waits that could block the shutdown. */
  interrupt?(): void;
  close?(): void | Promise<void>;
  peerUp?(peer: number): void;
  peerDown?(peer: number): void;
  /** Called when a topology has been persisted, before the replicas that it adds exist. */
  topologyChanged?(view: TopologyView): void;
  /** Called when a replica's role, term or leader has changed. */
  slotChanged?(slot: NodeSlot): void;
}

export class Node implements SessionDeps {
  readonly engine: OpenedStorage['engine'];
  readonly binlog: OpenedStorage['recovery']['binlog'];
  readonly checkpointer: OpenedStorage['checkpointer'];
  readonly replicas: Store['replicas'];
  readonly snapshots: Store['snapshots'];
  readonly registration: Registration;
  readonly router: Router;
  readonly leaders: LeaderCache;
  readonly passwordVerifier = new PasswordVerifier();
  readonly databases: DatabaseCreator;
  readonly pubsub: PubSub;
  readonly sentinel: MasterLocator;
  readonly accessHistories: AccessHistories;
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
  readonly scripts: ScriptManager;
  readonly longScripts: LongScripts;
  readonly readiness = new Readiness(this);
  stopping = false;
  private readonly peers: Peers;
  private readonly store: Store;
  private readonly forwarder: Forwarder;
  readonly distTxns: Transactions;
  private readonly groupMaintenance: GroupMaintenance;
  private readonly diskMonitor: DiskMonitor;
  private readonly reporter: Reporter;
  private readonly heartbeats: HeartbeatContent;
  /** Topologies that arrive in quick succession share one pass. */
  private reconciliationPass: Promise<void> | undefined;
  private readonly components: readonly Component[];

  private constructor(
    readonly runtime: NodeRuntime,
    readonly settings: NodeSettings,
    storage: OpenedStorage,
    readonly view: NodeServices,
    pid: number,
    observer: NodeObserver,
  ) {
    const { env, files, fatal } = runtime;
    this.engine = storage.engine;
    this.binlog = storage.recovery.binlog;
    this.checkpointer = storage.checkpointer;
    this.incarnation = env.random.u32().toString(36) + env.random.u32().toString(36);
    this.scripts = new ScriptManager(
      env.memory,
      () => new SessionQueue(this.router, `${this.incarnation}:scripts`),
      () => this.topology().featureLevel,
    );
    this.registration = new Registration(runtime, {
      onIdentity: (identity) => this.peers.connect(identity),
      beforeTopology: (next) =>
        storage.retiredLogs.saveDroppedTables(this.publishedTopology(), next, this.replicas.all),
      onTopology: (topology) => this.applyTopology(topology),
      onTransfers: (orders) => this.diskMonitor.executeTransferOrders(orders),
      onNotice: (text) => this.readiness.setNotice(text),
      onUp: () => this.reporter.report(),
    });
    this.peers = new Peers(runtime, this.createFailureDetector(), this.messageHandlers());
    this.store = new Store(runtime, settings, storage, this.registration, this.peers, this.hooks(observer));
    this.replicas = this.store.replicas;
    this.snapshots = this.store.snapshots;
    const { engine, binlog, checkpointer, replicas, peers } = this;
    const shared = { env, files, fatal, engine, binlog, checkpointer, replicas, node: this };
    const tracer = Tracer.create(runtime);
    this.distTxns = new Transactions({
      createTwoPhaseCommit: (node) => new TwoPhaseCommit(node),
      ...shared,
      stateMachine,
      settings: settings.slot,
    });
    this.longScripts = new LongScripts(env, this, peers);
    this.forwarder = new Forwarder(env, peers, replicas, this, settings.router, tracer);
    this.pubsub = new PubSub(env, peers, this, view.settings);
    this.accessHistories = new AccessHistories({ ...shared, transport: peers });
    this.sizeLimits = new SizeLimits(env, this, peers);
    this.indexMaintenance = new IndexMaintenance(env);
    this.checker = new ConsistencyChecker({ ...shared, transport: peers });
    this.clusterClock = ClusterClock.create(env, this, peers);
    this.heartbeats = new HeartbeatContent(env, replicas, runtime.cpuContention);
    this.leaders = new LeaderCache(env, {
      membersOf: (groupId) => this.members(groupId),
      queryLeader: (nodeId, groupId, onReply) => this.forwarder.queryLeader(nodeId, groupId, onReply),
    });
    this.sentinel = new MasterLocator(env, this, peers.liveness);
    this.manager = this.createManagerReplica(runtime);
    this.reporter = new Reporter(env, settings.reportIntervalMs, { ...shared, pid });
    const { leaders, forwarder, reporter } = this;
    const deps = { ...shared, leaders, forwarder, reporter };
    this.health = new HealthMonitor({ ...deps, runtime, nodeHeartbeat: peers.liveness });
    this.diskMonitor = new DiskMonitor(deps);
    this.groupMaintenance = new GroupMaintenance(deps);
    this.databases = new DatabaseCreator(env, settings.databases, this);
    this.router = new Router(env, this, replicas, forwarder, leaders, settings.router, tracer);
    this.components = this.listComponents();
  }

  /** Components start and receive events in this order, and close in the reverse order. */
  private listComponents(): readonly Component[] {
    const { engine, binlog, leaders, replicas } = this;
    const { jobs } = this.runtime.env;
    return [
      this.registration.topologyFile,
      { interrupt: () => engine.stopWaiting?.(), close: () => engine.close() },
      { interrupt: () => binlog.stopWaiting(), close: () => binlog.close() },
      { interrupt: () => jobs.cancelAll(), close: () => jobs.cancelAll() },
      // The cache must forget a failed leader before the forwarder retries that leader's requests.
      {
        peerDown: (peer) => leaders.forgetNode(peer),
        topologyChanged: (view) => {
          leaders.membersChanged(view.changedGroupIds, (id) => replicas.leadership(id));
          leaders.history.topologyChanged(view.topology.tables);
        },
        slotChanged: ({ descriptor: { groupId } }) => leaders.update(groupId, replicas.leadership(groupId)),
      },
      // The connections outlive the replicas, which answer their pending requests as they close.
      this.peers,
      this.forwarder,
      this.accessHistories,
      this.store,
      this.peers.liveness,
      // This connects to the peers and to PM, so all replicas must have been recovered.
      this.registration,
      this.clusterClock,
      this.heartbeats,
      this.databases,
      this.users,
      this.pubsub,
      this.sizeLimits,
      this.indexMaintenance,
      this.checker,
      this.manager,
      { slotChanged: () => this.readiness.update() },
      this.reporter,
      this.diskMonitor,
      this.groupMaintenance,
      this.distTxns,
      this.longScripts,
    ];
  }

  private messageHandlers(): MessageHandlers {
    return {
      raft: (_, message) => this.replicas.receiveAll(this.peers.raftCodec.decodeFrames(message)),
      heartbeat: (from, message) => this.heartbeats.onMessage(from, message, this.peers.liveness),
      clock: (from, message) => this.clusterClock.onMessage(from, message),
      accesses: (from, message) => this.accessHistories.onMessage(from, message),
      usage: (_, message) => this.sizeLimits.onMessage(message),
      scripts: (from, message) => this.longScripts.onMessage(from, message),
      request: (from, message) => this.forwarder.onRequest(from, message),
      reply: (from, message) => this.forwarder.onReply(message, from),
      pubsub: (from, message) => this.pubsub.onMessage(from, message),
      consistency: (from, message) => this.checker.onMessage(from, message),
      snapshot: (from, message) => this.snapshots.onMessage(from, message),
      snapshotAck: (_, message) => this.snapshots.onAck(message),
    };
  }

  private hooks(observer: NodeObserver): StoreHooks {
    return {
      statusChanged: (slot) => {
        for (const component of this.components) component.slotChanged?.(slot);
        observer.statusChanged?.(slot);
      },
      entryApplied: (slot, entry) => {
        this.onStateChanged(slot);
        observer.entryApplied?.(slot, entry);
      },
      snapshotInstalled: (slot) => {
        this.onStateChanged(slot);
        observer.snapshotInstalled?.(slot);
      },
      digestDue: (slot, step) => this.checker.digests.entryApplied(slot, step),
      stateMachineFor: (scope) => this.view.costs.instrument(stateMachine, scope),
      onLeaderDiscovered: (groupId, leader) => this.leaders.update(groupId, leader),
      channels: () => this.pubsub,
      distTxns: () => this.distTxns,
      wakeClient: (groupId, waiter) => this.forwarder.wakeClient(groupId, waiter),
      announceBusy: (forMs) => this.sendHeartbeat(forMs),
      clusterTime: (atMs) => this.clusterClock.timeAt(atMs),
    };
  }

  private createFailureDetector(): NodeHeartbeat {
    return new NodeHeartbeat(this.runtime.env, this.settings.nodeHeartbeat, {
      sendHeartbeat: () => {
        this.sendHeartbeat();
        this.clusterClock.tick();
      },
      onPeerDown: (peer) => {
        for (const component of this.components) component.peerDown?.(peer);
      },
      onPeerUp: (peer) => {
        for (const component of this.components) component.peerUp?.(peer);
      },
    });
  }

  private createManagerReplica(runtime: NodeRuntime): ManagerReplica {
    return new ManagerReplica({
      env: runtime.env,
      replicas: this.replicas,
      leaders: this.leaders,
      nodeId: () => this.nodeId,
      topology: () => this.publishedTopology(),
      sessionAddress: () => this.placement?.sessionAddress,
      onLivenessChanged: (address, isDown) => this.placement?.onPmNodeLivenessChanged?.(address, isDown),
      announcedManagerAddress: (nodeId) =>
        runtime.announcedManagerAddress?.(nodeId, this.publishedTopology().node(nodeId)?.boot),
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
    const storage = await openStorage(runtime, settings, () => node.replicas.degraded);
    const view = createView(() => node);
    const node: Node = new Node(runtime, settings, storage, view, pid, observer);
    const stopSampling = sampleSpaceDuringStart({ env: runtime.env, binlog: node.binlog });
    try {
      for (const component of node.components) await component.start?.(storage);
    } finally {
      stopSampling();
    }
    return node;
  }

  get nodeId(): number {
    return this.registration.nodeId;
  }

  get clusterId(): string {
    return this.registration.identity?.clusterId ?? '';
  }

  get placement(): Registration['placement'] {
    return this.registration.placement;
  }

  get placementUp(): boolean {
    return this.registration.isUp;
  }

  /**
   * Returns the topology used to route requests. It may include completed splits and merges that PM has not
   * published yet.
   */
  topology(): TopologyView {
    return this.registration.routing.view;
  }

  publishedTopology(): TopologyView {
    return this.registration.routing.published;
  }

  isReachable(nodeId: number): boolean {
    return this.peers.liveness.isReachable(nodeId);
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
    const { replicas, peers, runtime } = this;
    const desired = (groupId: number) => this.publishedTopology().desired(groupId);
    await drainLeaderships({ env: runtime.env, replicas, nodeHeartbeat: peers.liveness, desired }, timeoutMs);
  }

  /**
   * Stops all components and closes the storage. Acknowledged writes are durable whether or not this method
   * runs.
   */
  async close(): Promise<void> {
    this.stopping = true;
    for (const component of this.components) component.interrupt?.();
    for (const component of this.components.toReversed()) await component.close?.();
  }

  rangeReported(groupId: number, range: Interval, epoch: number): void {
    this.registration.routing.rangeReported(groupId, range, epoch);
  }

  private async applyTopology(view: TopologyView): Promise<void> {
    this.runtime.env.jobs.hasPeers = view.topology.nodes.length > 1;
    for (const component of this.components) component.topologyChanged?.(view);
    const pass = this.replicas.applyTopology(view, this.nodeId);
    if (pass === this.reconciliationPass) return pass;
    this.reconciliationPass = pass;
    await pass;
    // A merge can restart a backfill without applying another entry.
    for (const slot of this.replicas.all) this.indexMaintenance.slotChanged(slot);
  }

  /**
   * Sends a heartbeat to every peer. `busyMs` announces a long-running command, during which this node will
   * send no heartbeats.
   */
  sendHeartbeat(busyMs = 0): void {
    const heartbeat = this.heartbeats.encodeNext(this.stopping, busyMs);
    for (const { nodeId } of this.publishedTopology().topology.nodes) {
      if (nodeId !== this.nodeId) this.peers.send(nodeId, 'control', heartbeat);
    }
  }

  /** This runs for every applied entry, so it calls only the components that depend on a replica's data. */
  private onStateChanged(slot: NodeSlot): void {
    this.manager.slotChanged(slot);
    this.indexMaintenance.slotChanged(slot);
  }

  /** Returns the ids of the nodes that have a replica of the group or are about to get one. */
  members(groupId: number): readonly number[] {
    const configuration = this.replicas.get(groupId)?.status.configuration;
    const location = this.publishedTopology().locate(groupId) ?? this.topology().locate(groupId);
    return memberNodeIds(location?.group, configuration);
  }

  usesWriteIds(groupId: number): boolean {
    const view = this.topology();
    // A request may have been routed to a group that has since been merged away. That group logs no more
    // writes, but only an id can prove it if the rejection is lost.
    const table = (view.locate(groupId) ?? this.publishedTopology().locate(groupId))?.table;
    return table?.mode !== 'async';
  }

  nodesWithLog(groupId: number): readonly number[] {
    const view = this.publishedTopology();
    return view.isGroupGone(groupId)
      ? view.topology.nodes.map(({ nodeId }) => nodeId)
      : this.members(groupId);
  }
}
