/**
 * PM in the simulator: the real manager and leader election on a simulated metadata store, and the nodes'
 * client for it.
 *
 * Session messages use the real wire encoding. Only the gRPC stream is replaced; test/pm and test/rpc cover
 * it. The simulated stream delays and drops replies and ends sessions. PM can crash and restart from the
 * committed metadata.
 */

import type { Activity } from '../../src/cluster/activity.js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { TableLimitChange } from '../../src/cluster/table-limit.js';
import {
  type Boot,
  type NodeReport,
  type PlacementClient,
  type PlacementHandlers,
  type Topology,
  type TransferOrder,
  UnknownOutcome,
  type UserChange,
} from '../../src/cluster/topology.js';
import { applyTopologyChange } from '../../src/cluster/topology-change.js';
import type { TopologyCounters } from '../../src/cluster/topology-counters.js';
import type { Identity } from '../../src/node/identity/data-directory.js';
import { Leadership } from '../../src/pm/leadership.js';
import { Manager, type ManagerOptions } from '../../src/pm/manager.js';
import type { NodeSession } from '../../src/pm/nodes/registry.js';
import type { AutoSplitLimits } from '../../src/pm/slots/auto-split.js';
import type { MetadataStore } from '../../src/pm/store.js';
import { TopologyMessages } from '../../src/pm/topology-messages.js';
import {
  decodeReport,
  encodeReport,
  placementService,
  type SessionRequest,
  type SessionResponse,
} from '../../src/rpc/placement/placement-wire.js';
import { ReportDeltaDecoder, ReportDeltaEncoder } from '../../src/rpc/placement/report-delta.js';
import { decodeTopologyChange } from '../../src/rpc/placement/topology-change-wire.js';
import { decodeTopology, type NodeAddress } from '../../src/rpc/placement/topology-wire.js';
import type { Log } from '../../src/runtime/env.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { Scheduler } from './scheduler.js';
import { type MachineClock, SimProcess } from './sim-env.js';
import { SimMetadata } from './sim-metadata-store.js';

export interface PlacementSettings {
  readonly nodes: number;
  readonly by: 'range' | undefined;
  readonly slots: number;
  readonly replicas: number;
  readonly balanceLeaders: boolean;
  readonly spreadLeaders: boolean;
  /** Enables automatic splits and merges. */
  readonly autoSplit?: AutoSplitLimits | undefined;
  /** Runs PM inside the nodes (`built-in-placement.ts`). */
  readonly isCarried?: boolean;
}

const WIRE = placementService()['Session']!;
const DELAY_US_MAX = 2000;
const RETRY_MS = 100;
const REPLY_TIMEOUT_MS = 1000;
const PM_OWNER = 900;
const STORE_OWNER = 999_999;

export interface PmProcess {
  readonly proc: SimProcess;
  readonly address: string;
  readonly manager: Manager;
  readonly leadership: Leadership;
  disconnect(): void;
}

export class SimPlacement {
  /** Topology messages that are shared between sessions. */
  readonly messages = new TopologyMessages();
  /** Called when a session message is sent to a node or to PM. */
  onMessage: (nodeId: number, to: 'node' | 'pm', bytes: number) => void = () => {};
  /** The level with which nodes register. A test lowers it to simulate the previous release. */
  nodeFeatureLevel = FEATURE_LEVEL;
  readonly metadata: SimMetadata;
  private current: PmProcess | undefined;
  private startCount = 0;
  private readonly clock: MachineClock = { rate: 1, wallOffsetMs: 0, suspensions: [] };
  private readonly rng: Random;

  constructor(
    readonly scheduler: Scheduler,
    private readonly seed: number,
    private readonly settings: PlacementSettings,
    private readonly log: Log,
  ) {
    this.rng = seededRandom(seed, 0xde1a);
    const random = seededRandom(seed, 0x57043);
    this.metadata = new SimMetadata(new SimProcess(scheduler, STORE_OWNER, this.clock, random, log));
  }

  get pm(): PmProcess | undefined {
    return this.current;
  }

  /** PM's current topology. */
  get topology(): Topology | undefined {
    return this.current?.manager.topology;
  }

  start(): void {
    this.startCount++;
    const random = seededRandom(this.seed, 0x9a11, this.startCount);
    const proc = new SimProcess(
      this.scheduler,
      PM_OWNER * 1000 + this.startCount,
      this.clock,
      random,
      this.log,
    );
    const store = this.metadata.connect(proc);
    const own = this.createPm(proc, store, 'pm-1:9300');
    this.current = { ...own, disconnect: () => this.metadata.disconnect(store) };
  }

  protected createPm(
    proc: SimProcess,
    store: MetadataStore,
    address: string,
    more: Partial<ManagerOptions> = {},
  ): PmProcess {
    const joined: { leadership?: Leadership } = {};
    const { by, slots, replicas } = this.settings;
    const manager = new Manager({
      store,
      env: proc,
      fence: () => joined.leadership?.fence(),
      hashPassword: async (password) => `hashed:${password}`,
      verifyPassword: async (password, hash) => hash === `hashed:${password}`,
      bootstrapNodes: this.settings.nodes,
      defaultTable: { slots, replicas, ...(by && { by }) },
      balanceLeaders: this.settings.balanceLeaders,
      spreadLeaders: this.settings.spreadLeaders,
      ...(this.settings.autoSplit && { autoSplitLimits: this.settings.autoSplit }),
      ...more,
    });
    const initialize = (): Promise<void> => manager.initialize();
    const onChange = (): void => {
      if (leadership.otherLeader !== undefined) manager.nodeRegistry.endAllSessions('another one leads');
    };
    const leadership = new Leadership({ store, env: proc, address, initialize, onChange });
    joined.leadership = leadership;
    return { proc, address, manager, leadership, disconnect: () => {} };
  }

  /** Returns the PM that a node reaches when it connects. */
  reachablePm(_proc: SimProcess): PmProcess | undefined {
    return this.pm;
  }

  /** Returns true if a node and a PM cannot reach each other. */
  isPartitioned(_nodeId: number, _pm: PmProcess): boolean {
    return false;
  }

  get isCarried(): boolean {
    return this.settings.isCarried === true;
  }

  crash(): void {
    const pm = this.current;
    if (pm === undefined) return;
    this.current = undefined;
    for (const session of pm.manager.nodeRegistry.sessions()) session.end('PM died');
    pm.proc.kill();
    pm.disconnect();
  }

  delayUs(): number {
    return 1 + this.rng.below(DELAY_US_MAX);
  }
}

/**
 * A node's PM client. Each session is a separate object, so that late messages of an old session can be
 * ignored.
 */
export class SimPlacementClient implements PlacementClient {
  private handlers: PlacementHandlers | undefined;
  private session: Session | undefined;
  private closed = false;
  /** Number of the current connection attempt. */
  private attempt = 0;

  constructor(
    private readonly placement: SimPlacement,
    private readonly proc: SimProcess,
    private readonly options: {
      readonly name: string;
      readonly zone?: string;
      readonly boot?: Boot;
      readonly counters: () => TopologyCounters;
      readonly activity: () => Activity | undefined;
    },
    private readonly registrationKey: string,
    private identity: Identity | undefined,
  ) {}

  get sessionAddress(): string | undefined {
    return this.session?.up ? this.session.pm.address : undefined;
  }

  start(handlers: PlacementHandlers): void {
    this.handlers = handlers;
    this.tryLater(1);
  }

  report(report: NodeReport): void {
    this.session?.report(report, this.options.activity());
  }

  async openDatabase(number: number): Promise<void> {
    await this.call(({ manager }) => manager.openDatabase(number));
  }

  async changeUser(change: UserChange): Promise<{ epoch: number; isDone: boolean }> {
    const { state, isDone } = await this.call(({ manager }) => manager.users.change(change));
    return { epoch: state.cluster.epoch, isDone };
  }

  async setTableLimit(name: string, change: TableLimitChange): Promise<{ epoch: number }> {
    const state = await this.call(({ manager }) => manager.tableLimits.change(name, change));
    return { epoch: state.cluster.epoch };
  }

  /** Calls PM with a timeout, because PM may die before it replies. */
  private call<Reply>(request: (pm: PmProcess) => Promise<Reply>): Promise<Reply> {
    const { session } = this;
    if (session === undefined) return Promise.reject(new Error('no session'));
    return new Promise((resolve, reject) => {
      this.proc.after(REPLY_TIMEOUT_MS, () => reject(new UnknownOutcome('no answer')));
      session.toPm(() => void request(session.pm).then(resolve, reject));
    });
  }

  async close(): Promise<void> {
    this.closed = true;
    const { session } = this;
    this.session = undefined;
    session?.toPm(() => session.pm.manager.closeSession(session));
  }

  private tryLater(delayMs: number): void {
    const attempt = ++this.attempt;
    this.proc.after(delayMs * (0.5 + this.proc.random.float()), () => {
      if (this.closed || attempt !== this.attempt) return;
      const pm = this.placement.reachablePm(this.proc);
      if (pm === undefined || this.placement.isPartitioned(this.identity?.nodeId ?? 0, pm))
        return this.tryLater(RETRY_MS);
      this.proc.after(REPLY_TIMEOUT_MS, () => {
        if (attempt === this.attempt && this.session === undefined) this.tryLater(RETRY_MS);
      });
      this.register(pm, attempt);
    });
  }

  private register(pm: PmProcess, attempt: number): void {
    const { scheduler, nodeFeatureLevel: featureLevel } = this.placement;
    const { registrationKey } = this;
    const { name, zone = '', boot } = this.options;
    const address = { ...addressOf(name, this.placement.isCarried), zone };
    const known = { ...this.identity, ...(boot && { boot }), counters: this.options.counters() };
    scheduler.after(this.placement.delayUs(), 'pm register', pm.proc, () => {
      pm.manager.register({ registrationKey, address, ...known, featureLevel }).then(
        (identity) =>
          this.toNode(attempt, 'pm registered', () => void this.registered(pm, identity, attempt)),
        () => this.toNode(attempt, 'pm refused', () => this.tryLater(RETRY_MS)),
      );
    });
  }

  private async registered(pm: PmProcess, identity: Identity, attempt: number): Promise<void> {
    if (this.identity === undefined) await this.handlers!.onRegistered(identity);
    this.identity = identity;
    if (this.closed || attempt !== this.attempt) return;
    const session = new Session(this.placement, this.proc, pm, identity.nodeId, {
      topology: (topology) => this.onTopology(session, topology),
      transfers: (orders) => session === this.session && this.handlers!.onTransfers(orders),
      ended: (reason) => this.ended(session, reason),
    });
    this.session = session;
    // If PM dies before it reads the first message, it never ends the session.
    this.proc.after(REPLY_TIMEOUT_MS, () => {
      if (!session.up) this.ended(session, 'no answer');
    });
    session.toPm(() => {
      try {
        const { otherLeader } = pm.leadership;
        if (otherLeader !== undefined) session.end(`${otherLeader} leads`);
        else pm.manager.openSession(session, identity.clusterId, this.registrationKey);
      } catch (error) {
        session.end(String(error));
      }
    });
  }

  private onTopology(session: Session, topology: Topology): void {
    if (this.closed || session !== this.session) return;
    this.handlers!.onTopology(topology);
    if (session.up) return;
    session.up = true;
    this.handlers!.onUp();
  }

  private ended(session: Session, reason: string): void {
    if (this.closed || session !== this.session) return;
    this.session = undefined;
    if (session.up) this.handlers!.onDown(reason);
    this.tryLater(RETRY_MS);
  }

  private toNode(attempt: number, kind: string, run: () => void): void {
    this.placement.scheduler.after(this.placement.delayUs(), kind, this.proc, () => {
      if (!this.closed && attempt === this.attempt) run();
    });
  }
}

export function addressOf(name: string, isCarried: boolean): NodeAddress {
  const ports = { peerPort: 7001, respPort: 7002, clusterPort: 7003, httpPort: 7004 };
  return { name, host: name, zone: '', ...ports, ...(isCarried && { managerPort: 9300 }) };
}

interface SessionEvents {
  topology(topology: Topology): void;
  transfers(orders: readonly TransferOrder[]): void;
  ended(reason: string): void;
}

class Session implements NodeSession {
  up = false;
  private isOver = false;
  /** FIFO queues of messages, one per direction. */
  private readonly forNode: (() => void)[] = [];
  private readonly forPm: (() => void)[] = [];
  /** The last topology that PM sent. `received` is the node's reconstruction of it. */
  private sentTopology: Topology | undefined;
  private received: Topology | undefined;
  private readonly deltaEncoder = new ReportDeltaEncoder();
  private readonly deltaDecoder = new ReportDeltaDecoder();

  constructor(
    private readonly placement: SimPlacement,
    private readonly proc: SimProcess,
    readonly pm: PmProcess,
    readonly nodeId: number,
    private readonly events: SessionEvents,
  ) {}

  sendTopology(topology: Topology): void {
    this.send(this.placement.messages.messageFor(this.sentTopology, topology));
    this.sentTopology = topology;
  }

  /** Notices are only meant for operators, so they are ignored. */
  sendNotice(): void {}

  sendTransfers(orders: readonly TransferOrder[]): void {
    this.send({ transfers: { orders } });
  }

  report(report: NodeReport, activity: Activity | undefined): void {
    const message: SessionRequest = {
      report: encodeReport(this.deltaEncoder.computeDelta(report), activity),
    };
    const bytes = WIRE.requestSerialize(message);
    this.placement.onMessage(this.nodeId, 'pm', bytes.length);
    this.toPm(() => {
      const { manager } = this.pm;
      const { report: received } = WIRE.requestDeserialize(bytes) as SessionRequest;
      manager.report(this.deltaDecoder.applyDelta(decodeReport(received!)));
      if (received!.activity) manager.nodeRegistry.noteLoads(this.nodeId, received!.activity);
    });
  }

  private send(message: SessionResponse): void {
    const bytes = WIRE.responseSerialize(message);
    this.placement.onMessage(this.nodeId, 'node', bytes.length);
    this.toNode(() => this.onResponse(WIRE.responseDeserialize(bytes) as SessionResponse));
  }

  private onResponse({ topology, change, transfers }: SessionResponse): void {
    if (topology) this.received = decodeTopology(topology);
    else if (change) this.received = applyTopologyChange(this.received!, decodeTopologyChange(change));
    if (transfers) this.events.transfers(transfers.orders);
    else this.events.topology(this.received!);
  }

  end(reason: string): void {
    this.toNode(() => this.events.ended(reason));
  }

  toPm(run: () => void): void {
    if (this.isBroken()) return;
    this.forPm.push(run);
    this.placement.scheduler.after(this.placement.delayUs(), 'pm word', this.pm.proc, () =>
      this.forPm.shift()!(),
    );
  }

  /** Ends the session on both sides if a message cannot be delivered. */
  private isBroken(): boolean {
    if (!this.isOver && !this.placement.isPartitioned(this.nodeId, this.pm)) return false;
    if (!this.isOver) {
      this.isOver = true;
      const { scheduler } = this.placement;
      const delayUs = this.placement.delayUs();
      scheduler.after(delayUs, 'pm stream broken', this.pm.proc, () => this.pm.manager.closeSession(this));
      scheduler.after(delayUs, 'node stream broken', this.proc, () => this.events.ended('it is cut'));
    }
    return true;
  }

  private toNode(run: () => void): void {
    if (this.isBroken()) return;
    this.forNode.push(run);
    this.placement.scheduler.after(this.placement.delayUs(), 'node word', this.proc, () =>
      this.forNode.shift()!(),
    );
  }
}
