/**
 * A node: creates its parts and connects them. No other file knows all of them.
 *
 * Clock, disk, network and randomness come in through NodeWorld, so that a whole node runs in the simulator as it runs in a process. A node
 * opens its disk, gets an identity from PM (saved before anything else happens), connects to its peers, and follows the topology. The topology is
 * saved too: a node that has an identity serves without PM.
 */

import type { PlacementClient, Topology } from '../cluster/topology.js';
import type { Connection, RequestHandler } from '../resp/connection.js';
import type { Reply } from '../resp/reply.js';
import { createCodec } from '../rpc/codec/raft-codec.js';
import type { Lane, NodeId, PeerTransport } from '../rpc/transport/transport.js';
import { stateMachine } from '../scripting/state-machine.js';
import { Checkpointer } from '../slot/checkpoint/checkpointer.js';
import {
  appliedIn,
  finishInstalls,
  lastMarkedState,
  type StoredState,
  type StoredStates,
} from '../slot/checkpoint/stored-states.js';
import type { Interval } from '../slot/model/position.js';
import { Pump } from '../slot/raft-scheduler.js';
import { SharedPool } from '../slot/state/pool/shared-pool.js';
import type { Binlog } from '../storage/binlog/binlog.js';
import { decodeEntries, encodeEntries } from '../storage/binlog/record.js';
import type { OpenedBinlog } from '../storage/binlog/recovery.js';
import type { ViewableEngine } from '../storage/engine/read-view.js';
import { invariant } from '../util/assert.js';
import { Access } from './clients/auth/password-verifier.js';
import { Users } from './clients/auth/users.js';
import { NewDatabases } from './clients/database-creator.js';
import { SharedScripts } from './clients/script-manager.js';
import { ClientSession, type Port, type SessionHost } from './clients/session.js';
import type { ServingView } from './clients/session-deps.js';
import type { NodeSettings } from './config/settings.js';
import { ConsistencyChecker } from './consistency/checker.js';
import { DiskWatch, sampleSpaceDuringStart } from './disk/disk-monitor.js';
import { openNodeBinlog } from './disk/open-binlog.js';
import { openNodeEngine } from './disk/open-engine.js';
import { IDENTITY_FILE, type Identity, identityRow, TOPOLOGY_FILE } from './identity/data-directory.js';
import { fileKeeper, readJson, registrationKey, writeJson } from './identity/json-files.js';
import type { NodeSlot } from './node-slot.js';
import { ClusterClock } from './peers/cluster-clock.js';
import { HealthMonitor } from './peers/health-monitor.js';
import { HeartbeatContent } from './peers/heartbeat-content.js';
import { deliver, type Receivers, tellDown } from './peers/message-dispatch.js';
import { NodeHeartbeat } from './peers/node-heartbeat.js';
import { Outbox } from './peers/outbox.js';
import { Reporter } from './peers/reporter.js';
import { Channels } from './pubsub/pubsub.js';
import { handAllOver } from './replicas/drain-leaderships.js';
import { MembershipReconciler } from './replicas/group-maintenance.js';
import { ManagerReplica } from './replicas/manager-replica.js';
import { Readiness } from './replicas/readiness.js';
import { Replicas } from './replicas/replicas.js';
import { Snapshots } from './replicas/snapshots.js';
import { Forwarder } from './routing/forwarder.js';
import { Leaders } from './routing/leader-cache.js';
import { Router } from './routing/router.js';
import { SessionQueue } from './routing/session-queue.js';
import type { NodeObserver, NodeWorld } from './runtime.js';
import { Tracer } from './stats/tracer.js';
import { nodesOf, peersOf } from './topology/members.js';
import { RoutingTopology } from './topology/routing-topology.js';
import { TopologyFile } from './topology/topology-file.js';
import { TopologyView } from './topology/topology-view.js';
import { Units } from './txn/dist-txn-manager.js';

export type { Identity };

/** Wraps the observer, so that the manager's replica also learns of applied entries and installed snapshots. */
function withManager(observer: NodeObserver, manager: () => ManagerReplica): NodeObserver {
  return {
    ...observer,
    entryApplied: (slot, entry) => {
      manager().changed(slot);
      observer.entryApplied?.(slot, entry);
    },
    snapshotInstalled: (slot) => {
      manager().changed(slot);
      observer.snapshotInstalled?.(slot);
    },
  };
}

export class Node implements SessionHost {
  readonly router: Router;
  readonly leaders: Leaders;
  readonly access = new Access();
  readonly databases: NewDatabases;
  readonly channels: Channels;
  readonly checker: ConsistencyChecker;
  readonly clusterClock: ClusterClock;
  /** The placement manager's slot, for the manager that this node carries. */
  readonly manager: ManagerReplica;
  readonly health: HealthMonitor;
  readonly users = new Users(this);
  /** A random id of this start of the node; not a member's incarnation. */
  readonly incarnation: string;
  readonly scripts = new SharedScripts(() => new SessionQueue(this.router, `${this.incarnation}:scripts`));
  private identity: Identity | undefined;
  private readonly routing = new RoutingTopology();
  private adopting: Promise<void> = Promise.resolve();
  /** The newest topology received. It is adopted once the previous one is on disk. */
  private newestTopology = TopologyView.empty.topology;
  private transport: PeerTransport | undefined;
  private outbox: Outbox | undefined;
  private readonly forwarder: Forwarder;
  private readonly units: Units;
  private readonly membershipReconciler: MembershipReconciler;
  placement: PlacementClient | undefined;
  private readonly diskWatch: DiskWatch;
  private readonly reporter: Reporter;
  private readonly nodeHeartbeat: NodeHeartbeat;
  private readonly heartbeats: HeartbeatContent;
  private readonly receivers: Receivers;
  /** Whether the session with the placement manager is up. */
  placementUp = false;
  stopping = false;
  readonly readiness = new Readiness(this);
  private closed = false;
  private readonly keep: ReturnType<typeof fileKeeper>;
  private readonly topologyFile: TopologyFile;

  private constructor(
    private readonly world: NodeWorld,
    readonly settings: NodeSettings,
    readonly engine: ViewableEngine,
    readonly binlog: Binlog,
    readonly replicas: Replicas,
    private readonly pump: Pump<Reply>,
    readonly checkpointer: Checkpointer,
    readonly snapshots: Snapshots<Reply>,
    readonly view: ServingView,
    pid: number,
  ) {
    const { env } = world;
    this.keep = fileKeeper(env, () => this.closed);
    this.topologyFile = new TopologyFile(world.files);
    this.incarnation = env.random.u32().toString(36) + env.random.u32().toString(36);
    // Nothing can be sent before there are peers.
    const lane: Pick<PeerTransport, 'send' | 'unsentBytes'> = {
      send: (to, name, bytes) => this.transport?.send(to, name, bytes) ?? false,
      unsentBytes: (to, name) => this.transport?.unsentBytes(to, name) ?? 0,
    };
    this.units = new Units({ env, replicas, machine: stateMachine, node: this, fatal: world.fatal });
    replicas.units = this.units;
    const tracer = Tracer.of(world, () => this.topologyView.featureLevel);
    const { requestTimeoutMs, peerRequestBytesMax } = settings.router;
    this.forwarder = new Forwarder(env, lane, replicas, requestTimeoutMs, tracer, peerRequestBytesMax);
    this.channels = new Channels(env, lane, this, view.settings);
    const checking = { env, engine, replicas, transport: lane, node: this, fatal: world.fatal };
    this.checker = new ConsistencyChecker(checking);
    replicas.digests = this.checker.digests;
    this.clusterClock = ClusterClock.of(env, this, lane);
    this.heartbeats = new HeartbeatContent(env, replicas, world.slowness);
    this.nodeHeartbeat = new NodeHeartbeat(env, settings.nodeHeartbeat, {
      sendHeartbeat: () => this.heartbeatDue(),
      onGone: (peer) => this.peerDown(peer),
      onBack: (peer) => this.peerUp(peer),
    });
    this.leaders = this.createLeaders(world);
    this.manager = this.createManagerReplica(world);
    this.reporter = new Reporter(env, settings.reportIntervalMs, {
      ...{ replicas, engine, health: () => this.health },
      facts: () => ({ nodeId: this.nodeId, epoch: this.topologyView.epoch, pid }),
      mismatches: () => this.checker.mismatches,
      send: (report) => {
        if (this.placementUp) this.placement?.report(report);
      },
    });
    const { leaders, forwarder, reporter, channels, clusterClock, heartbeats, nodeHeartbeat, checker } = this;
    const codec = createCodec({ encodeEntries, decodeEntries });
    this.receivers = {
      channels,
      checker,
      clusterClock,
      forwarder,
      heartbeats,
      nodeHeartbeat,
      replicas,
      snapshots,
      codec,
    };
    const parts = { env, replicas, node: this, leaders, forwarder, reporter };
    this.health = new HealthMonitor({ ...parts, world, nodeHeartbeat });
    this.diskWatch = new DiskWatch({ ...parts, binlog, checkpointer, fatal: world.fatal });
    this.membershipReconciler = new MembershipReconciler(parts);
    this.databases = new NewDatabases(env, settings.databases, this);
    this.router = new Router(env, this, replicas, forwarder, leaders, settings.router, tracer);
  }

  private createLeaders({ env }: NodeWorld): Leaders {
    return new Leaders(env, {
      membersOf: (groupId) => this.members(groupId),
      // This node's own replica is asked like the others: in a group of one it is the only one that knows.
      ask: (nodeId, groupId, answer) => {
        if (nodeId === this.nodeId) answer(this.replicas.leadership(groupId));
        else this.forwarder.ask(nodeId, groupId, answer);
      },
    });
  }

  private createManagerReplica(world: NodeWorld): ManagerReplica {
    return new ManagerReplica({
      env: world.env,
      replicas: this.replicas,
      leaders: this.leaders,
      nodeId: () => this.nodeId,
      topology: () => this.topologyView,
      sessionAddress: () => this.placement?.sessionAddress,
      announcedManager: (nodeId) => world.announcedManager?.(nodeId, this.topologyView.node(nodeId)?.boot),
    });
  }

  /** Opens the node's data and starts all parts. Rejects with a message for the operator. */
  static async open(
    world: NodeWorld,
    settings: NodeSettings,
    makeView: (node: () => Node) => ServingView,
    pid: number,
    observer: NodeObserver = {},
  ): Promise<Node> {
    const { env } = world;
    const observers = withManager(observer, () => node.manager);
    const { engine, states, notes } = await openNodeEngine(world);
    const checkpointer = new Checkpointer(env, engine, settings.checkpoint, states.lastStateId, world.fatal);
    const onPinned = (): void => void checkpointer.round();
    const recovery = await openNodeBinlog(world, { ...settings.binlog, onPinned }, appliedIn(states));
    const { binlog } = recovery;
    checkpointer.skipStateIds(lastMarkedState(recovery.replicas.values()));
    const pump = new Pump<Reply>(env, binlog, settings.tickMs, world.fatal, () => node.outbox?.flush());
    const shared = { env, engine, checkpointer, fatal: world.fatal };
    const snapshots = new Snapshots<Reply>({
      ...shared,
      settings: settings.snapshot,
      slotOf: (groupId) => replicas.get(groupId),
      send: (to, lane, bytes) => node.transport?.send(to, lane, bytes) ?? false,
      isReachable: (nodeId) => node.isReachable(nodeId),
      isToBeSplit: (groupId) => node.topologyView.cutOf(groupId) !== undefined,
      diskLow: () => replicas.diskLow,
      installed: (slot) => observers.snapshotInstalled?.(slot),
      damaged: (slot, why) => replicas.shut(slot, why),
    });
    const replicas = new Replicas({
      ...shared,
      binlog,
      pump,
      machineIn: (place) => node.view.costs.around(stateMachine, place),
      ...{ settings: settings.slot, pool: new SharedPool(settings.slot), notes },
      snapshots,
      post: (to, groupId, message) => node.outbox?.post(to, groupId, message),
      leaderHeard: (groupId, leader) => node.leaders.learn(groupId, leader),
      statusChanged: (slot) => {
        node.slotChanged(slot);
        observers.statusChanged?.(slot);
      },
      entryApplied: (slot, entry) => observers.entryApplied?.(slot, entry),
      channels: () => node.channels,
      wakeClient: (groupId, waiter) => node.forwarder.wakeClient(groupId, waiter),
      isDown: (nodeId) => nodeId !== node.nodeId && !node.isReachable(nodeId),
      announceBusy: (forMs) => node.sendHeartbeat(forMs),
      featureLevel: () => node.topologyView.featureLevel,
      clusterTime: (atMs) => node.clusterClock.timeAt(atMs),
      intervalOf: (groupId) => node.topologyView.intervalOf(groupId),
      rollbackGuard: world.rollbackGuard,
    });
    const node: Node = new Node(
      world,
      settings,
      engine,
      binlog,
      replicas,
      pump,
      checkpointer,
      snapshots,
      makeView(() => node),
      pid,
    );
    await node.recover(recovery, states);
    return node;
  }

  get nodeId(): number {
    return this.identity?.nodeId ?? 0;
  }

  get clusterId(): string {
    return this.identity?.clusterId ?? '';
  }

  /** The topology by which requests are routed. It may include splits and merges that PM has not published yet. */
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
    return this.world.env.wallMs();
  }

  monotonicMs(): number {
    return this.world.env.monotonicMs();
  }

  /** A new client connection's handler. */
  openSession(connection: Connection, port: Port): RequestHandler {
    return new ClientSession(this, connection, port);
  }

  /** Hands leaderships over to other nodes, for at most `timeoutMs`. */
  async resign(timeoutMs: number): Promise<void> {
    this.stopping = true;
    // Announce the stop at once, or other stopping nodes would hand their leaderships over to this one.
    this.sendHeartbeat();
    // PM would give leaderships to a node that has none, but not to one that has closed its session.
    await this.placement?.close();
    const { replicas, nodeHeartbeat, world } = this;
    const desired = (groupId: number) => this.topologyView.desired(groupId);
    await handAllOver({ env: world.env, replicas, nodeHeartbeat, desired }, timeoutMs);
  }

  /** Stops everything and closes the disk; nothing acknowledged depends on this. */
  async close(): Promise<void> {
    this.stopping = true;
    this.closed = true;
    this.reporter.close();
    this.diskWatch.close();
    this.nodeHeartbeat.close();
    this.membershipReconciler.close();
    this.units.close();
    this.checker.close();
    this.binlog.stopWaiting();
    this.engine.stopWaiting?.();
    await this.placement?.close();
    await this.adopting;
    this.pump.close();
    this.replicas.reshapes.close();
    await this.snapshots.close();
    // A last checkpoint spares the next start a replay. It must come before the slots close, which can't be checkpointed afterwards.
    await this.checkpointer.round();
    await this.checkpointer.close();
    for (const slot of this.replicas.all) slot.close();
    await this.transport?.close();
    await this.binlog.close();
    await this.engine.close();
    await this.topologyFile.close();
  }

  /** Finishes what a crash has interrupted, and starts all parts. */
  private async recover(recovery: OpenedBinlog, states: StoredStates): Promise<void> {
    if (recovery.replicasMayBeMissing) this.replicas.unidentified.suspect(recovery.damage[0]!);
    const stored = await finishInstalls(this.engine, states, recovery.replicas.values());
    const stopSampling = sampleSpaceDuringStart({ env: this.world.env, binlog: this.binlog });
    await this.start(recovery.replicas, stored).finally(stopSampling);
  }

  private async start(
    recovered: OpenedBinlog['replicas'],
    stored: ReadonlyMap<number, StoredState>,
  ): Promise<void> {
    this.identity = await readJson<Identity>(this.world.files, IDENTITY_FILE);
    const topology = await this.topologyFile.read();
    if (topology !== undefined) this.routing.adopt(new TopologyView(topology));
    for (const replica of recovered.values())
      await this.replicas.reopen(replica, stored.get(replica.replicaId));
    await this.replicas.settleDamage(this.topologyView, this.nodeId);
    this.pump.start();
    this.nodeHeartbeat.start();
    this.checkpointer.start();
    if (this.identity !== undefined) await this.meetPeers(this.identity);
    if (topology !== undefined) await this.follow();
    this.startPlacement(await registrationKey(this.world.files, this.world.env.random));
    this.reporter.start();
    this.diskWatch.start();
    this.membershipReconciler.start();
    this.units.start();
    this.checker.start();
  }

  private startPlacement(registrationKey: string): void {
    this.placement = this.world.placement(registrationKey, this.identity);
    this.placement.start({
      onRegistered: (identity) => this.registered(identity),
      onTopology: (topology) => void this.adopt(topology),
      onTransfers: (orders) => this.diskWatch.transfer(orders),
      onNotice: (text) => this.readiness.setNotice(text),
      onUp: () => {
        this.placementUp = true;
        this.reporter.report();
      },
      onDown: (why) => {
        if (this.placementUp) this.world.env.log.warn('placement manager lost; running on', { why });
        this.placementUp = false;
      },
    });
  }

  private async registered(identity: Identity): Promise<void> {
    if (this.closed || this.identity !== undefined) return;
    const { files, name } = this.world;
    await this.keep(IDENTITY_FILE, () => writeJson(files, IDENTITY_FILE, identityRow(identity, name)));
    if (this.closed) return;
    this.identity = identity;
    await this.meetPeers(identity).catch(this.world.fatal);
  }

  private async meetPeers(identity: Identity): Promise<void> {
    const transport = await this.world.connectPeers(identity);
    transport.handlers = {
      onMessage: (from, lane, message) => this.received(from, lane, message),
      onUp: (peer) => this.nodeHeartbeat.connected(peer),
      onDown: (peer) => this.nodeHeartbeat.disconnected(peer),
    };
    this.transport = transport;
    this.outbox = new Outbox(transport, this.receivers.codec);
  }

  /** Starts a new placement manager here from `topology`, after the former one's metadata was lost or moved. Rejects unless the epoch is newer. */
  async beginManager(topology: Topology): Promise<void> {
    const { clusterId, epoch } = topology;
    if (clusterId !== this.clusterId) throw new Error(`the node belongs to cluster ${this.clusterId}`);
    if (epoch <= this.topologyView.epoch)
      throw new Error(`the node knows epoch ${this.topologyView.epoch}, which is newer than ${epoch}`);
    this.world.env.log.warn('the placement manager begins anew on this node', { epoch });
    await this.adopt(topology);
  }

  /**
   * Saves a topology and then follows it, one at a time: a node must not act on a topology that it would not know after a restart. Of those
   * that come meanwhile only the newest is saved.
   */
  private adopt(topology: Topology): Promise<void> {
    if (topology.epoch > this.newestTopology.epoch) this.newestTopology = topology;
    this.adopting = this.adopting.then(() => this.adoptNow(this.newestTopology)).catch(this.world.fatal);
    return this.adopting;
  }

  private async adoptNow(topology: Topology): Promise<void> {
    if (this.closed || topology.epoch <= this.topologyView.epoch) return;
    await this.keep(TOPOLOGY_FILE, () => this.topologyFile.save(topology));
    if (this.closed) return;
    const { epoch } = this.topologyView;
    invariant(topology.epoch > epoch, 'two topologies were adopted at once', { epoch, next: topology.epoch });
    const view = new TopologyView(topology, this.topologyView);
    this.leaders.membersChanged(view.changedGroupIds, (id) => this.replicas.leadership(id));
    this.routing.adopt(view);
    this.databases.topologyChanged();
    this.users.topologyChanged();
    this.reporter.epochChanged();
    await this.follow();
  }

  rangeReported(groupId: number, range: Interval, epoch: number): void {
    this.routing.rangeReported(groupId, range, epoch);
  }

  private async follow(): Promise<void> {
    const { nodes, removedNodeIds } = this.topologyView.topology;
    const members = nodes.map(({ nodeId }) => nodeId);
    this.transport?.setPeers(peersOf(nodes, this.nodeId), removedNodeIds, members);
    this.channels.topologyChanged(nodes);
    await this.replicas.follow(this.topologyView, this.nodeId);
  }

  private received(from: NodeId, lane: Lane, message: Buffer): void {
    if (this.closed) return;
    if (lane === 'control') this.nodeHeartbeat.heard(from);
    try {
      deliver(this.receivers, from, lane, message);
    } catch (why) {
      // Invalid messages of a peer are ignored; a broken invariant of our own stops the process.
      if ((why as Error).name !== 'FormatError') return this.world.fatal(why);
      this.world.env.log.error('malformed message from a peer', { from, lane, why: String(why) });
    }
  }

  private peerDown(peer: NodeId): void {
    this.leaders.forgetNode(peer);
    tellDown(this.receivers, peer);
    this.carrierChanged(peer, true);
  }

  private peerUp(peer: NodeId): void {
    for (const part of [this.clusterClock, this.heartbeats, this.channels]) part.peerUp(peer);
    this.carrierChanged(peer, false);
  }

  /** Tells the placement client that a peer which carries the manager has failed or is back. */
  private carrierChanged(peer: NodeId, isGone: boolean): void {
    const address = this.manager.groupId === undefined ? undefined : this.topologyView.managerAddress(peer);
    if (address !== undefined) this.placement?.carrierChanged?.(address, isGone);
  }

  private heartbeatDue(): void {
    this.sendHeartbeat();
    this.clusterClock.tick();
  }

  /** Sends a heartbeat to every peer. `busyMs` announces a long command, during which no heartbeat follows. */
  sendHeartbeat(busyMs = 0): void {
    const word = this.heartbeats.next(this.stopping, busyMs);
    for (const { nodeId } of this.topologyView.topology.nodes) {
      if (nodeId !== this.nodeId) this.transport?.send(nodeId, 'control', word);
    }
  }

  private slotChanged(slot: NodeSlot): void {
    this.snapshots.slotChanged(slot);
    this.manager.changed(slot);
    this.leaders.learn(slot.descriptor.groupId, this.replicas.leadership(slot.descriptor.groupId));
    this.readiness.update();
    this.reporter.soon();
  }

  /** Nodes that have a replica of the group, or will have one soon. */
  members(groupId: number): readonly number[] {
    const configuration = this.replicas.get(groupId)?.status.configuration;
    const place = this.topologyView.place(groupId) ?? this.topology().place(groupId);
    return nodesOf(place?.group, configuration);
  }
}
