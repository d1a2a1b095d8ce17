/**
 * What PM does: registers nodes, makes, changes and drops tables, sends the topology to all nodes, and keeps leaders spread.
 *
 * Save, then send: a node's id, and a table's groups with their initial voters and desired members, are committed in the store
 * before any node gets them. Every step can be repeated after a crash at any point: a registration key that is known gets the id
 * it has, a table that exists is not made again, and what was committed but not sent goes out with the next topology.
 *
 * Only the leading PM's manager acts; the others keep a copy of the metadata and answer reads.
 */

import { tableOfNumber } from '../cluster/databases.js';
import { desiredNodeIds } from '../cluster/group-members.js';
import type { NodeInfo, NodeReport, Topology } from '../cluster/topology.js';
import type { AdminCluster } from '../rpc/admin/admin-wire.js';
import { type Env, pause, type Timer } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import { Catalog, type CatalogOptions } from './catalog.js';
import { divergedReplicas } from './consistency/mismatches.js';
import { Bootstrap } from './default-table-bootstrap.js';
import { PmError } from './errors.js';
import { HealthView } from './health/health-view.js';
import { networkRisks } from './health/network-risks.js';
import { endingCertificates, type Risk, risksOf } from './health/risks.js';
import { StalledOperations } from './health/stalled-operations.js';
import { Balancer, preferredNodeIds } from './leader-balancer.js';
import { Home } from './migration/manager-side.js';
import { markText } from './migration/migration-state.js';
import { type ClusterRecord, type NodeRecord, type State, slotNamed, topologyOf } from './model.js';
import { Rivals } from './nodes/foreign-cluster-guard.js';
import { MissingNodes } from './nodes/missing-nodes.js';
import { NodeChanges } from './nodes/node-changes.js';
import { hasBoot, isSameNode, knownNode, type Registration, registered } from './nodes/registration.js';
import { NodeRegistry, type NodeSession } from './nodes/registry.js';
import { rollbackRisks } from './nodes/rollback-risks.js';
import { Operations } from './operations/operations.js';
import { Mover } from './operations/replica-mover.js';
import { type PasswordHashing, Passwords } from './passwords.js';
import { Planning } from './planner-loop.js';
import { Repairs } from './replicas/dead-node-replacement.js';
import { renewals } from './replicas/rebuild-corrupt.js';
import { SlotRecovery } from './replicas/unsafe-recovery.js';
import { copyGrowth } from './replicas/up-replicate.js';
import { Growth, type GrowthLimits } from './slots/auto-split.js';
import { SlotChanges } from './slots/split-merge-planner.js';
import { NewestMetadata } from './stale-metadata-guard.js';
import type { MetadataStore, StoreCompare } from './store.js';
import {
  creationOf,
  databaseOf,
  dropOf,
  type PlacementView,
  refuseExisting,
  resizeOf,
  type TableDefaults,
} from './tables.js';
import { Users } from './users.js';
import { checkDatabase, checkNewTable, checkNode, checkReplicas, type NewTable } from './validate.js';

export interface ManagerOptions extends PasswordHashing {
  readonly store: MetadataStore;
  readonly env: Env;
  /** The comparison that makes a write to the store fail once this PM has lost leadership; undefined while it doesn't lead. */
  fence(): StoreCompare | undefined;
  readonly founding?: CatalogOptions['founding'];
  /** Nodes that must be alive before table `default` is made. */
  readonly bootstrapNodes: number;
  readonly defaultTable: TableDefaults;
  readonly balanceLeaders: boolean;
  /** The replicas of a node that is down for this long are replaced by new ones on other nodes. Absent or 0: only an operator does that. */
  readonly replaceAfterMs?: number;
  /** Slots beyond these limits are split. Absent: only an operator splits slots. */
  readonly growth?: GrowthLimits;
  /** Why the metadata can't be changed now; undefined if it can. */
  readonly trouble?: () => string | undefined;
  /** The address of the leading PM, if that is another one. */
  readonly otherLeader?: () => string | undefined;
  /** This PM's address while it leads. */
  readonly leadingAddress?: () => string | undefined;
  /** Asks the PM at an address about its cluster. */
  readonly askPm?: (address: string) => Promise<AdminCluster>;
  /** Sends this PM's address to a node that has no session here. */
  readonly sendAddress?: (node: NodeInfo, cluster: ClusterRecord) => Promise<void>;
  /** Whether the node that carries this PM can reach the given node. */
  readonly isReachable?: ((nodeId: number) => boolean) | undefined;
  /** Name of the node that should lead every slot of which it has a replica, a new table's slots from the start. */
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
  readonly nodeChanges: NodeChanges;
  readonly operations: Operations;
  readonly slotRecovery: SlotRecovery;
  readonly rivals: Rivals;
  readonly growth: Growth;
  readonly home: Home;
  readonly stalledOperations = new StalledOperations();
  /** Its `check` holds decisions back until nodes have reported, and refuses them if the store was restored from an older copy. */
  private readonly metadata: NewestMetadata;
  private readonly balancer: Balancer;
  private topologyNow: Topology | undefined;
  private readonly bootstrap: Bootstrap;
  private readonly missingNodes: MissingNodes;
  private readonly planning: Planning;
  private timer: Timer | undefined;
  private closed = false;

  constructor(private readonly options: ManagerOptions) {
    const { store, env } = options;
    this.nodeRegistry = new NodeRegistry(env);
    this.balancer = new Balancer(env, this.nodeRegistry, options.preferredLeader);
    this.catalog = new Catalog({
      store,
      env,
      fence: options.fence,
      founding: options.founding,
      onState: (state) => this.announce(state),
    });
    const { catalog, nodeRegistry } = this;
    const metadata = new NewestMetadata(env, catalog, nodeRegistry, options.fence, options.isReachable);
    this.metadata = metadata;
    this.passwords = new Passwords(catalog, options, env.log, metadata);
    this.users = new Users(catalog, env.log, metadata);
    this.nodeChanges = new NodeChanges(env, catalog, nodeRegistry, metadata);
    this.operations = new Operations(env, catalog, nodeRegistry, this.nodeChanges, metadata);
    this.slotRecovery = new SlotRecovery(env, catalog, nodeRegistry, metadata);
    this.home = new Home(store, catalog, metadata, (state) => this.placementView(state));
    this.missingNodes = new MissingNodes(env, nodeRegistry, options.sendAddress ?? (async () => {}));
    this.growth = new Growth(env, options.growth ?? { bytes: 0, ops: 0, slots: 0 }, nodeRegistry);
    this.planning = new Planning(env, catalog, metadata, [
      renewals(nodeRegistry),
      new Repairs(env, options.replaceAfterMs ?? 0, nodeRegistry),
      new SlotChanges(env, nodeRegistry, this.growth),
      copyGrowth(nodeRegistry),
      this.growth,
      new Mover(env, nodeRegistry),
    ]);
    this.rivals = new Rivals({
      env,
      state: () => this.state(),
      ...(options.askPm && { askPm: options.askPm }),
    });
    this.bootstrap = new Bootstrap({
      ...{ env, nodeRegistry: this.nodeRegistry, nodes: options.bootstrapNodes, table: options.defaultTable },
      state: () => (this.isLeading ? this.catalog.state : undefined),
      create: (desired) => this.createChecked(desired),
      setPassword: (password) => this.passwords.setConfigured(password),
    });
    this.armTick();
  }

  get topology(): Topology | undefined {
    return this.topologyNow;
  }

  state(): State {
    return this.catalog.reached();
  }

  /** Called on election: reads what earlier leaders wrote. Rejects when the store fails. */
  begin(): Promise<void> {
    return this.metadata.read();
  }

  private get isLeading(): boolean {
    return this.options.fence() !== undefined && !this.metadata.isReading && this.catalog.state !== undefined;
  }

  /** True while this PM has just begun to lead and not all nodes have reported to it yet. */
  get isSettling(): boolean {
    return !this.metadata.isHeard;
  }

  get leadingAddress(): string | undefined {
    return this.options.leadingAddress?.();
  }

  /** The cluster's risks for operators, the worst first. */
  risks(): readonly Risk[] {
    const { notice } = this.rivals;
    const trouble = this.options.trouble?.();
    const first: Risk[] = notice === undefined ? [] : [{ kind: 'other-cluster', text: notice }];
    if (trouble !== undefined)
      first.push({ kind: 'no-pm', text: `${trouble}: data flows, but nothing can be changed` });
    const state = this.state();
    const leader = this.options.otherLeader?.();
    if (leader !== undefined) {
      const text = `this placement manager cannot reach the leading one at ${leader}, so the state of nodes and slots is unknown here`;
      return [...first, { kind: 'unreachable-pm', text }];
    }
    const health = new HealthView(this.nodeRegistry);
    return [
      ...first,
      ...rollbackRisks(state, this.nodeRegistry),
      ...this.bootstrap.risks(state),
      ...risksOf(state, health),
      ...divergedReplicas(state, this.nodeRegistry),
      ...networkRisks(state.nodes, health),
      ...this.stalledOperations.risks(),
      ...endingCertificates(state, this.nodeRegistry, this.options.env.wallMs()),
    ];
  }

  async register(registration: Registration): Promise<{ clusterId: string; nodeId: number }> {
    checkNode(registration.address, registration.registrationKey);
    this.rivals.refuseForeign(registration.clusterId);
    const known = this.knownNode(registration);
    if (known && isSameNode(known, registration)) {
      // Save the new start number in the background: the node may run even if the store is unreachable.
      if (!hasBoot(known, registration.boot)) void this.putNode(registration).catch(() => {});
      return this.identity(known.nodeId);
    }
    if (!known) {
      await this.metadata.check();
      await this.rivals.refuseSecond(registration.pmAddresses ?? []);
    }
    const { name } = registration.address;
    const node = knownNode(await this.putNode(registration), registration);
    invariant(node !== undefined, 'a node is missing after its registration', { name });
    this.options.env.log.info('node registered', { nodeId: node.nodeId, name });
    return this.identity(node.nodeId);
  }

  /**
   * A PM that doesn't lead may lag behind: after a restart its replica of the metadata is only as new as the last checkpoint. So a node that
   * registered later gets UNAVAILABLE. If refused for good, it would not start, though the next election may need its vote.
   */
  private knownNode(from: Omit<Registration, 'address'>): NodeRecord | undefined {
    const state = this.state();
    const { clusterId, nextNodeId } = state.cluster;
    if (!this.isLeading && from.clusterId === clusterId && (from.nodeId ?? 0) >= nextNodeId)
      throw new PmError('UNAVAILABLE', `this PM does not lead, and has not heard of node ${from.nodeId} yet`);
    return knownNode(state, from);
  }

  private putNode(registration: Registration): Promise<State> {
    return this.catalog.commit((current) => registered(current, registration));
  }

  /** A session may begin only for a node that is known under this key. */
  openSession(session: NodeSession, clusterId: string, registrationKey: string): void {
    this.knownNode({ registrationKey, nodeId: session.nodeId, clusterId });
    const { topology } = this;
    const { epoch } = this.state().cluster;
    invariant(topology?.epoch === epoch, 'the topology is not that of the state', {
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
    this.planning.heard(this.isLeading);
  }

  async createTable(desired: NewTable): Promise<State> {
    checkNewTable(desired);
    return this.createChecked(desired);
  }

  /**
   * Sets the desired number of replicas of each slot: `replicas`, or as many as there are machines for until others join
   * (pm/replicas/replica-count.ts). The slots' leaders carry it out. Asking for the same again changes nothing.
   */
  async setReplicas(name: string, replicas: number): Promise<State> {
    checkReplicas(replicas);
    await this.metadata.check();
    const state = await this.catalog.commit((current) =>
      resizeOf(current, name, replicas, this.nodeRegistry),
    );
    this.options.env.log.info('a table gets another number of replicas', { name, replicas });
    return state;
  }

  /** Makes one of Redis' numbered databases when it is first selected. */
  async openDatabase(number: number): Promise<State> {
    checkDatabase(number);
    const isThere = tableOfNumber(this.state().tables, number) !== undefined;
    if (isThere) return this.state();
    await this.metadata.check();
    const state = await this.catalog.commit((current) =>
      databaseOf(current, number, this.placementView(current)),
    );
    this.options.env.log.info('database opened', { number });
    return state;
  }

  async dropTable(name: string): Promise<void> {
    await this.catalog.commit((current) => dropOf(current, name));
    this.options.env.log.info('table dropped', { name });
  }

  /** Sends the order and waits until the new leader reports. */
  async transferLeader(table: string, slot: number, toNodeId: number): Promise<{ fromNodeId: number }> {
    const group = slotNamed(this.state(), table, slot);
    const { groupId } = group;
    const leader = this.nodeRegistry.leaderOf(groupId);
    if (!leader) throw new PmError('FAILED_PRECONDITION', `slot ${slot} of ${table} has no leader now`);
    if (leader.nodeId === toNodeId) return { fromNodeId: toNodeId };
    const role = this.nodeRegistry.replicaOf(toNodeId, groupId)?.role;
    if (!this.nodeRegistry.isAlive(toNodeId) || (role !== 'follower' && role !== 'candidate')) {
      const why = `node ${toNodeId} holds no voting replica of slot ${slot} of ${table}, or is not alive`;
      throw new PmError('FAILED_PRECONDITION', why);
    }
    if (!desiredNodeIds(group).includes(toNodeId)) {
      const why = `node ${toNodeId} is about to lose its replica of slot ${slot} of ${table}`;
      throw new PmError('FAILED_PRECONDITION', why);
    }
    // The balancer must not move the leadership back at once.
    this.balancer.rest(groupId);
    this.nodeRegistry.sessionOf(leader.nodeId)?.sendTransfers([{ groupId, toNodeId }]);
    await this.awaitLeader(groupId, toNodeId);
    return { fromNodeId: leader.nodeId };
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.catalog.close();
    this.nodeRegistry.endAll('PM stops');
  }

  private async createChecked(desired: NewTable): Promise<State> {
    await this.metadata.check();
    // Checked here to save the costly hash, and again inside the commit, on the newest state.
    refuseExisting(this.state(), desired);
    const passwordHash = desired.password ? await this.options.hashPassword(desired.password) : undefined;
    const state = await this.catalog.commit((current) =>
      creationOf(current, { ...desired, passwordHash }, this.placementView(current)),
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
    };
  }

  private announce(state: State): void {
    // `talus pm move` has marked this store, so its topology is not the cluster's.
    const { move } = state.cluster;
    if (move !== undefined) {
      this.options.env.log.warn('this PM decides nothing', { why: markText(move) });
      return this.nodeRegistry.endAll(markText(move));
    }
    this.topologyNow = topologyOf(state);
    for (const session of this.nodeRegistry.sessions()) session.sendTopology(this.topologyNow);
  }

  private armTick(): void {
    this.timer = this.options.env.after(TICK_MS, () => {
      if (this.closed) return;
      this.armTick();
      this.bootstrap.advance();
      this.missingNodes.tick(this.isLeading ? this.catalog.state : undefined);
      this.planning.tick(this.isLeading);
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
      this.options.env.log.info('leaders to be spread', { fromNodeId: nodeId, groups: orders.length });
      this.nodeRegistry.sessionOf(nodeId)?.sendTransfers(orders);
    }
  }

  private identity(nodeId: number): { clusterId: string; nodeId: number } {
    return { clusterId: this.state().cluster.clusterId, nodeId };
  }

  /** Resolves when all living nodes know the newest state: a client may go to any of them right after a change. */
  untilAllKnow(): Promise<void> {
    return this.nodeRegistry.untilAllKnow(this.catalog.state?.cluster.epoch ?? 0);
  }

  private async awaitLeader(groupId: number, nodeId: number): Promise<void> {
    const { env } = this.options;
    const deadlineMs = env.monotonicMs() + TRANSFER_WAIT_MS;
    while (this.nodeRegistry.leaderOf(groupId)?.nodeId !== nodeId) {
      if (env.monotonicMs() >= deadlineMs) {
        const now = this.nodeRegistry.leaderOf(groupId)?.nodeId ?? 0;
        const who = now === 0 ? 'no node leads' : `node ${now} leads`;
        throw new PmError('DEADLINE_EXCEEDED', `the order was sent, but after ${TRANSFER_WAIT_MS} ms ${who}`);
      }
      await pause(env, TRANSFER_POLL_MS);
    }
  }
}
