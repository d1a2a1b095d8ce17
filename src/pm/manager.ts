/**
 * The core of the placement manager (PM), the control plane of a Talus cluster. It registers nodes, creates,
 * changes and drops tables, publishes the topology to all nodes, and balances leaders. A table is a keyspace
 * that is divided into slots (shards), each replicated by one Raft group. The topology lists the nodes, the
 * tables and the desired members of each group, and its version is called the epoch.
 *
 * Decisions are persisted before they are published. A node's id, and a table's Raft groups with their
 * initial voters and desired members, are committed to the metadata store before any node sees them. Every
 * step is idempotent, so PM may crash at any point: a known registration key gets its existing id, an
 * existing table is not created again, and anything committed but not yet published is included in the next
 * topology.
 *
 * Only the PM leader makes changes. The other PMs cache the metadata and serve reads.
 */

import { findDatabaseTable } from '../cluster/databases.js';
import { desiredNodeIds } from '../cluster/group-members.js';
import type { NodeInfo, NodeReport, Topology } from '../cluster/topology.js';
import type { AdminCluster, BackupState } from '../rpc/admin/admin-wire.js';
import { type Env, pause, type Timer } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import { Catalog, type CatalogOptions } from './catalog.js';
import { divergenceRisks } from './consistency/mismatches.js';
import { DefaultTableBootstrap } from './default-table-bootstrap.js';
import { PmError } from './errors.js';
import { backupRisks, backupState } from './health/backup-risks.js';
import { HealthView } from './health/health-view.js';
import { networkRisks } from './health/network-risks.js';
import { placementRisks } from './health/placement-risks.js';
import { expiringCertificateRisks, type Risk, replicationRisks } from './health/risks.js';
import { StalledOperations } from './health/stalled-operations.js';
import { LeaderBalancer, preferredNodeIds } from './leader-balancer.js';
import { MetadataMigration } from './migration/manager-side.js';
import { describeMigration } from './migration/migration-state.js';
import { buildTopology, type ClusterRecord, type NodeRecord, requireSlot, type State } from './model.js';
import { ForeignClusterGuard } from './nodes/foreign-cluster-guard.js';
import { MissingNodes } from './nodes/missing-nodes.js';
import { NodeChanges } from './nodes/node-changes.js';
import {
  isBootRecorded,
  isSameNode,
  lookupRegisteredNode,
  planRegistration,
  type Registration,
} from './nodes/registration.js';
import { NodeRegistry, type NodeSession } from './nodes/registry.js';
import { rollbackRisks } from './nodes/rollback-risks.js';
import { UnsavedBoots } from './nodes/unsaved-boots.js';
import { Operations } from './operations/operations.js';
import { ReplicaMover } from './operations/replica-mover.js';
import { openTableRisks, type PasswordHashing, Passwords } from './passwords.js';
import { PlannerLoop } from './planner-loop.js';
import { DeadNodeReplacer } from './replicas/dead-node-replacement.js';
import { corruptReplicaPlanner } from './replicas/rebuild-corrupt.js';
import { soleReplicaPlanner } from './replicas/sole-replica.js';
import { SlotRecovery } from './replicas/unsafe-recovery.js';
import { upReplicationPlanner } from './replicas/up-replicate.js';
import { restoreRisks, TableRestores } from './restore/table-restores.js';
import { ScanSchedule } from './scan-schedule.js';
import { type AutoSplitLimits, AutoSplitter } from './slots/auto-split.js';
import { SplitMergePlanner } from './slots/split-merge-planner.js';
import { StaleMetadataGuard } from './stale-metadata-guard.js';
import type { MetadataStore, StoreCompare } from './store.js';
import { TableDrops } from './table-drops.js';
import { TableLimits } from './table-limits.js';
import {
  type PlacementView,
  planCreateDatabase,
  planCreateTable,
  planDropTable,
  planSetReplicas,
  rejectIfTableExists,
  type TableDefaults,
} from './tables.js';
import { Users } from './users.js';
import { checkDatabase, checkNewTable, checkNode, checkReplicas, type NewTable } from './validate.js';

export interface ManagerOptions extends PasswordHashing {
  readonly store: MetadataStore;
  readonly env: Env;
  /**
   * Returns the fencing comparison that makes a write fail once this PM has lost leadership, or undefined if
   * this PM is not the leader.
   */
  fence(): StoreCompare | undefined;
  readonly initialState?: CatalogOptions['initialState'];
  /** The number of nodes that must be alive before the default table is created. */
  readonly bootstrapNodes: number;
  readonly defaultTable: TableDefaults;
  readonly balanceLeaders: boolean;
  readonly spreadLeaders?: boolean;
  /**
   * When a node has been down for this long, its replicas are rebuilt on other nodes. If absent or 0, only an
   * operator can replace a node.
   */
  readonly replaceAfterMs?: number;
  /** Slots that exceed these limits are split automatically. If absent, only an operator can split slots. */
  readonly autoSplitLimits?: AutoSplitLimits;
  /** Returns the reason why the metadata cannot be changed now, or undefined if it can. */
  readonly unavailableReason?: () => string | undefined;
  /** Returns the address of the PM leader, if that is a different PM. */
  readonly otherLeader?: () => string | undefined;
  /** Returns this PM's address if it is the leader. */
  readonly leadingAddress?: () => string | undefined;
  /** Queries the PM at the given address for its cluster. */
  readonly queryPm?: (address: string) => Promise<AdminCluster>;
  /** Sends this PM's address to a node that has no session with it. */
  readonly sendAddress?: (node: NodeInfo, cluster: ClusterRecord) => Promise<void>;
  /** Returns whether the node that runs this built-in PM can reach the given node. */
  readonly isReachable?: ((nodeId: number) => boolean) | undefined;
  /**
   * The name of a node that should lead every slot it has a replica of. It also becomes the first leader of a
   * new table's slots.
   */
  readonly preferredLeader?: string | undefined;
}

const TICK_MS = 1000;
const TRANSFER_WAIT_MS = 5000;
const TRANSFER_POLL_MS = 100;

export class Manager {
  readonly catalog: Catalog;
  readonly nodeRegistry: NodeRegistry;
  readonly passwords: Passwords;
  readonly users: Users;
  readonly tableDrops: TableDrops;
  readonly tableLimits: TableLimits;
  readonly tableRestores: TableRestores;
  readonly nodeChanges: NodeChanges;
  readonly operations: Operations;
  readonly slotRecovery: SlotRecovery;
  readonly foreignClusterGuard: ForeignClusterGuard;
  readonly autoSplitter: AutoSplitter;
  readonly migration: MetadataMigration;
  readonly stalledOperations = new StalledOperations();
  /**
   * Delays decisions until the nodes have reported, and rejects them if the store was restored from an
   * outdated backup.
   */
  private readonly metadataGuard: StaleMetadataGuard;
  private readonly balancer: LeaderBalancer;
  private currentTopology: Topology | undefined;
  private readonly bootstrap: DefaultTableBootstrap;
  private readonly missingNodes: MissingNodes;
  private readonly unsavedBoots: UnsavedBoots;
  private readonly plannerLoop: PlannerLoop;
  private readonly scanSchedule: ScanSchedule;
  private timer: Timer | undefined;
  private closed = false;

  constructor(private readonly options: ManagerOptions) {
    const { store, env } = options;
    this.nodeRegistry = new NodeRegistry(env);
    this.scanSchedule = new ScanSchedule(this.nodeRegistry);
    this.balancer = new LeaderBalancer(env, this.nodeRegistry, options);
    this.catalog = new Catalog({
      store,
      env,
      fence: options.fence,
      initialState: options.initialState,
      guard: () => this.metadataGuard.check(),
      onState: (state) => this.publishTopology(state),
    });
    const { catalog, nodeRegistry } = this;
    const metadataGuard = new StaleMetadataGuard(
      env,
      catalog,
      nodeRegistry,
      options.fence,
      options.isReachable,
    );
    this.metadataGuard = metadataGuard;
    this.passwords = new Passwords(catalog, options, env.log, metadataGuard);
    this.tableDrops = new TableDrops(env, catalog, nodeRegistry);
    this.tableLimits = new TableLimits(catalog, env.log);
    const placementView = (state: State): PlacementView => this.placementView(state);
    this.tableRestores = new TableRestores(catalog, env.log, placementView);
    this.users = new Users(catalog, env.log);
    this.nodeChanges = new NodeChanges(env, catalog, nodeRegistry, metadataGuard);
    this.operations = new Operations(env, catalog, nodeRegistry, this.nodeChanges, metadataGuard);
    this.slotRecovery = new SlotRecovery(env, catalog, nodeRegistry, metadataGuard);
    this.migration = new MetadataMigration(store, catalog, placementView);
    this.missingNodes = new MissingNodes(env, nodeRegistry, options.sendAddress ?? (async () => {}));
    this.unsavedBoots = new UnsavedBoots((restarted) => this.commitRegistration(restarted), nodeRegistry);
    this.autoSplitter = new AutoSplitter(
      env,
      options.autoSplitLimits ?? { bytes: 0, ops: 0, slots: 0 },
      nodeRegistry,
    );
    this.plannerLoop = new PlannerLoop(env, catalog, metadataGuard, [
      corruptReplicaPlanner(nodeRegistry),
      new DeadNodeReplacer(env, options.replaceAfterMs ?? 0, nodeRegistry),
      new SplitMergePlanner(env, nodeRegistry, this.autoSplitter),
      upReplicationPlanner(nodeRegistry),
      soleReplicaPlanner(nodeRegistry),
      this.autoSplitter,
      new ReplicaMover(env, nodeRegistry),
      this.tableDrops,
    ]);
    this.foreignClusterGuard = new ForeignClusterGuard({
      env,
      state: () => this.state(),
      ...(options.queryPm && { queryPm: options.queryPm }),
    });
    this.bootstrap = new DefaultTableBootstrap({
      ...{ env, nodeRegistry: this.nodeRegistry, nodes: options.bootstrapNodes, table: options.defaultTable },
      state: () => (this.isLeading ? this.catalog.state : undefined),
      create: (desired) => this.createChecked(desired),
      setPassword: (password) => this.passwords.setConfigured(password),
    });
    this.scheduleTick();
  }

  get topology(): Topology | undefined {
    return this.currentTopology;
  }

  state(): State {
    return this.catalog.requireState();
  }

  /** Reads what previous leaders wrote. Called when this PM is elected. Rejects if the store fails. */
  initialize(): Promise<void> {
    return this.metadataGuard.load();
  }

  private get isLeading(): boolean {
    return (
      this.options.fence() !== undefined && !this.metadataGuard.isLoading && this.catalog.state !== undefined
    );
  }

  /** True while this PM has just become the leader and some nodes have not reported to it yet. */
  get isAwaitingReports(): boolean {
    return !this.metadataGuard.hasNodeReports;
  }

  get leadingAddress(): string | undefined {
    return this.options.leadingAddress?.();
  }

  backupState(): BackupState {
    return backupState(this.nodeRegistry.backup, this.options.env.wallMs());
  }

  /** Returns the risks to show to operators, the most severe first. */
  risks(): readonly Risk[] {
    const { notice } = this.foreignClusterGuard;
    const unavailableReason = this.options.unavailableReason?.();
    const pmRisks: Risk[] = notice === undefined ? [] : [{ kind: 'other-cluster', text: notice }];
    if (unavailableReason !== undefined)
      pmRisks.push({
        kind: 'no-pm',
        text: `${unavailableReason}; slots that have a quorum are still served, but the cluster's metadata (tables, users, replica placement) cannot be changed`,
      });
    const state = this.state();
    const leader = this.options.otherLeader?.();
    if (leader !== undefined) {
      const text = `this placement manager (PM) cannot reach the PM leader at ${leader}, so it cannot report the state of nodes and slots`;
      return [...pmRisks, { kind: 'unreachable-pm', text }];
    }
    const staleReason = this.isLeading ? this.metadataGuard.staleReason() : undefined;
    if (staleReason !== undefined) pmRisks.push({ kind: 'outdated-metadata', text: staleReason });
    const health = new HealthView(this.nodeRegistry);
    const nowMs = this.options.env.wallMs();
    return [
      ...pmRisks,
      ...rollbackRisks(state, this.nodeRegistry),
      ...this.bootstrap.risks(state),
      ...replicationRisks(state, health),
      ...divergenceRisks(state, this.nodeRegistry),
      ...networkRisks(state.nodes, health),
      ...this.stalledOperations.risks(),
      ...restoreRisks(state),
      ...openTableRisks(state),
      ...placementRisks(state, health),
      ...backupRisks(this.nodeRegistry.backup, nowMs),
      ...expiringCertificateRisks(state, this.nodeRegistry, nowMs),
    ];
  }

  async register(registration: Registration): Promise<{ clusterId: string; nodeId: number }> {
    checkNode(registration.address, registration.registrationKey);
    this.foreignClusterGuard.rejectForeignNode(registration.clusterId);
    const known = this.findRegisteredNode(registration);
    if (known && isSameNode(known, registration)) {
      if (!isBootRecorded(known, registration.boot)) this.unsavedBoots.save(known.nodeId, registration);
      return this.identity(known.nodeId);
    }
    if (!known) {
      await this.metadataGuard.check();
      await this.foreignClusterGuard.rejectIfOtherClusterExists(registration.pmAddresses ?? []);
    }
    const { name } = registration.address;
    const state = await this.commitRegistration(registration);
    const node = lookupRegisteredNode(state, registration);
    invariant(node !== undefined, 'node is missing from the metadata after registration', { name });
    this.options.env.log.info('node registered', { nodeId: node.nodeId, name });
    return this.identity(node.nodeId);
  }

  /** Does not wait for the nodes' reports, because a node cannot report until it has registered. */
  private commitRegistration(registration: Registration): Promise<State> {
    return this.catalog.commitUnguarded((state) => {
      this.metadataGuard.rejectIfStale('UNAVAILABLE');
      return planRegistration(state, registration);
    });
  }

  /**
   * Returns the record of a registering node, or undefined for a new node.
   *
   * A PM that is not the leader may have stale metadata, because after a restart its replica is only as
   * recent as the last checkpoint. A node that registered later therefore gets the retryable `UNAVAILABLE`. A
   * permanent rejection would keep the node from starting, although the next election may need its vote.
   * The same applies if the store is outdated, because `talus pm recover` needs that node's topology.
   */
  private findRegisteredNode(from: Omit<Registration, 'address'>): NodeRecord | undefined {
    const state = this.state();
    const { clusterId, nextNodeId } = state.cluster;
    if (from.clusterId === clusterId && (from.nodeId ?? 0) >= nextNodeId) {
      if (!this.isLeading)
        throw new PmError(
          'UNAVAILABLE',
          `this PM is not the leader, and its copy of the metadata does not include node ${from.nodeId} yet`,
        );
      this.metadataGuard.noteRegistration(from);
      this.metadataGuard.rejectIfStale('UNAVAILABLE');
    }
    const node = lookupRegisteredNode(state, from);
    if (node !== undefined) this.metadataGuard.noteRegistration(from);
    return node;
  }

  /**
   * Opens a session for a node and sends it the topology. Throws unless the node is registered with this key.
   */
  openSession(session: NodeSession, clusterId: string, registrationKey: string): void {
    this.findRegisteredNode({ registrationKey, nodeId: session.nodeId, clusterId });
    const { topology } = this;
    const { epoch } = this.state().cluster;
    invariant(topology?.epoch === epoch, 'topology epoch does not match the metadata epoch', {
      epoch,
      topologyEpoch: topology?.epoch,
    });
    this.nodeRegistry.attach(session);
    session.sendTopology(topology);
    this.bootstrap.sendNoticeTo(session);
    this.bootstrap.advance();
  }

  closeSession(session: NodeSession): void {
    this.nodeRegistry.detach(session);
  }

  report(report: NodeReport): void {
    this.nodeRegistry.report(report);
    this.plannerLoop.onReport(this.isLeading);
  }

  async createTable(desired: NewTable): Promise<State> {
    checkNewTable(desired);
    return this.createChecked(desired);
  }

  /**
   * Sets the desired number of replicas for each slot of a table. If there are too few machines, the table
   * gets as many replicas as fit until more machines join (`pm/replicas/replica-count.ts`). The slots'
   * leaders perform the membership changes. This call is idempotent.
   */
  async setReplicas(name: string, replicas: number): Promise<State> {
    checkReplicas(replicas);
    const state = await this.catalog.commit((current) =>
      planSetReplicas(current, name, replicas, this.nodeRegistry),
    );
    this.options.env.log.info('table replica count changed', { name, replicas });
    return state;
  }

  /** Creates a numbered database when a client first selects it. */
  async openDatabase(number: number): Promise<State> {
    checkDatabase(number);
    const exists = findDatabaseTable(this.state().tables, number) !== undefined;
    if (exists) return this.state();
    const state = await this.catalog.commit((current) =>
      planCreateDatabase(current, number, this.placementView(current)),
    );
    this.options.env.log.info('database opened', { number });
    return state;
  }

  /** Drops the table at once. A cluster that serves clients needs `tableDrops` to prepare that. */
  async dropTable(name: string): Promise<void> {
    await this.catalog.commit((current) => planDropTable(current, name));
    this.options.env.log.info('table dropped', { name });
  }

  /** Requests a leadership transfer, and waits until the new leader reports. */
  async transferLeader(table: string, slot: number, toNodeId: number): Promise<{ fromNodeId: number }> {
    const group = requireSlot(this.state(), table, slot);
    const { groupId } = group;
    const leader = this.nodeRegistry.leaderOf(groupId);
    if (!leader)
      throw new PmError('FAILED_PRECONDITION', `slot ${slot} of table ${table} currently has no leader`);
    if (leader.nodeId === toNodeId) {
      // The operator has chosen this leader too, so the balancer must leave it alone.
      this.balancer.startCooldown(groupId);
      return { fromNodeId: toNodeId };
    }
    const role = this.nodeRegistry.replicaOf(toNodeId, groupId)?.role;
    if (!this.nodeRegistry.isAlive(toNodeId) || (role !== 'follower' && role !== 'candidate')) {
      const reason = `cannot transfer leadership: node ${toNodeId} is down or has no voting replica of slot ${slot} of table ${table}`;
      throw new PmError('FAILED_PRECONDITION', reason);
    }
    if (!desiredNodeIds(group).includes(toNodeId)) {
      const reason = `cannot transfer leadership: the replica of slot ${slot} of table ${table} on node ${toNodeId} is being removed`;
      throw new PmError('FAILED_PRECONDITION', reason);
    }
    // Keep the balancer from moving the leadership straight back.
    this.balancer.startCooldown(groupId);
    this.nodeRegistry.sessionOf(leader.nodeId)?.sendTransfers([{ groupId, toNodeId }]);
    await this.awaitLeader(groupId, toNodeId);
    return { fromNodeId: leader.nodeId };
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.catalog.close();
    this.nodeRegistry.endAllSessions('PM is shutting down');
  }

  private async createChecked(desired: NewTable): Promise<State> {
    await this.metadataGuard.check();
    // Check now to avoid the expensive password hash. The commit checks again against the latest state.
    rejectIfTableExists(this.state(), desired);
    const passwordHash = desired.password ? await this.options.hashPassword(desired.password) : undefined;
    const state = await this.catalog.commit((current) =>
      planCreateTable(current, { ...desired, passwordHash }, this.placementView(current)),
    );
    this.options.env.log.info('table created', { name: desired.name });
    return state;
  }

  private placementView(state: State): PlacementView {
    const preferred = preferredNodeIds(state, this.options.preferredLeader);
    const { nodeRegistry } = this;
    return {
      isAlive: (nodeId) => nodeRegistry.isAlive(nodeId),
      leaderOf: (groupId) => nodeRegistry.leaderOf(groupId),
      preferred,
      spreadsLeaders: this.options.spreadLeaders === true,
    };
  }

  private publishTopology(state: State): void {
    // `talus pm move` has marked this store, so its topology is not authoritative and must not be published.
    const { move } = state.cluster;
    if (move !== undefined) {
      this.options.env.log.warn('this PM is inactive because of a metadata migration', {
        why: describeMigration(move),
      });
      return this.nodeRegistry.endAllSessions(describeMigration(move));
    }
    this.currentTopology = buildTopology(state);
    for (const session of this.nodeRegistry.sessions()) session.sendTopology(this.currentTopology);
  }

  private scheduleTick(): void {
    this.timer = this.options.env.after(TICK_MS, () => {
      if (this.closed) return;
      this.scheduleTick();
      this.bootstrap.advance();
      const state = this.isLeading ? this.catalog.state : undefined;
      this.missingNodes.tick(state);
      if (state) this.unsavedBoots.retry();
      const { hasUnfinishedWork } = this.stalledOperations;
      if (state && !this.scanSchedule.isDue(state, hasUnfinishedWork, this.options.env.monotonicMs())) return;
      this.plannerLoop.tick(this.isLeading);
      this.observeOperations();
      if (this.options.balanceLeaders && this.isLeading) this.balance();
    });
  }

  private observeOperations(): void {
    const state = this.isLeading ? this.catalog.state : undefined;
    if (state === undefined) return this.stalledOperations.reset();
    this.stalledOperations.observe(state, new HealthView(this.nodeRegistry), this.options.env.monotonicMs());
  }

  private balance(): void {
    const state = this.catalog.state;
    if (!state) return;
    for (const [nodeId, orders] of this.balancer.plan(state)) {
      this.options.env.log.info('transferring leaders to rebalance the cluster', {
        fromNodeId: nodeId,
        groups: orders.length,
      });
      this.nodeRegistry.sessionOf(nodeId)?.sendTransfers(orders);
    }
  }

  private identity(nodeId: number): { clusterId: string; nodeId: number } {
    return { clusterId: this.state().cluster.clusterId, nodeId };
  }

  /**
   * Resolves when all live nodes have the latest topology, or the wait times out. A client may connect to any
   * node right after a change.
   */
  waitForTopologyPropagation(): Promise<void> {
    return this.nodeRegistry.waitForEpoch(this.catalog.state?.cluster.epoch ?? 0);
  }

  private async awaitLeader(groupId: number, nodeId: number): Promise<void> {
    const { env } = this.options;
    const deadlineMs = env.monotonicMs() + TRANSFER_WAIT_MS;
    while (this.nodeRegistry.leaderOf(groupId)?.nodeId !== nodeId) {
      if (env.monotonicMs() >= deadlineMs) {
        const leaderId = this.nodeRegistry.leaderOf(groupId)?.nodeId ?? 0;
        const currentLeader = leaderId === 0 ? 'the slot has no leader' : `the leader is node ${leaderId}`;
        throw new PmError(
          'DEADLINE_EXCEEDED',
          `the leadership transfer was requested but did not complete within ${TRANSFER_WAIT_MS} ms; ${currentLeader}`,
        );
      }
      await pause(env, TRANSFER_POLL_MS);
    }
  }
}
