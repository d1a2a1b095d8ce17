/**
 * PM in the simulated world: the real manager and leadership on the simulated metadata store, and the nodes' way to it.
 *
 * What a session says crosses as the bytes of the real wire: only the stream under it is left out (test/pm and test/rpc examine it). What that
 * may do is here: answers come late or never, sessions end, PM dies and another life of it reads back what was committed.
 */

import type { Activity } from '../../src/cluster/activity.js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type {
  Boot,
  NodeReport,
  PlacementClient,
  PlacementHandlers,
  Topology,
  TransferOrder,
  UserChange,
} from '../../src/cluster/topology.js';
import { applyTopologyChange } from '../../src/cluster/topology-change.js';
import type { Identity } from '../../src/node/node.js';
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
import { type MachineClock, ProcessLife } from './sim-env.js';
import { SimMetadata } from './sim-metadata-store.js';

export interface PlacementSettings {
  readonly nodes: number;
  readonly by: 'range' | undefined;
  readonly slots: number;
  readonly replicas: number;
  readonly balanceLeaders: boolean;
  /** PM splits and merges slots by itself. */
  readonly growth?: AutoSplitLimits | undefined;
  /** The manager lives in the nodes (carried-placement.ts). */
  readonly isCarried?: boolean;
}

const WIRE = placementService()['Session']!;
const DELAY_US_MAX = 2000;
const RETRY_MS = 100;
const REPLY_TIMEOUT_MS = 1000;
const PM_OWNER = 900;
const STORE_OWNER = 999_999;

export interface PmLife {
  readonly life: ProcessLife;
  readonly address: string;
  readonly manager: Manager;
  readonly leadership: Leadership;
  disconnect(): void;
}

export class SimPlacement {
  /** The messages that sessions have in common. */
  readonly messages = new TopologyMessages();
  /** A message of a session leaves for its node, or for PM. */
  onMessage: (nodeId: number, to: 'node' | 'pm', bytes: number) => void = () => {};
  readonly metadata: SimMetadata;
  private current: PmLife | undefined;
  private lives = 0;
  private readonly clock: MachineClock = { rate: 1, wallOffsetMs: 0, sleeps: [] };
  private readonly rng: Random;

  constructor(
    readonly scheduler: Scheduler,
    private readonly seed: number,
    private readonly settings: PlacementSettings,
    private readonly log: Log,
  ) {
    this.rng = seededRandom(seed, 0xde1a);
    const random = seededRandom(seed, 0x57043);
    this.metadata = new SimMetadata(new ProcessLife(scheduler, STORE_OWNER, this.clock, random, log));
  }

  get pm(): PmLife | undefined {
    return this.current;
  }

  /** What every node should know. */
  get topology(): Topology | undefined {
    return this.current?.manager.topology;
  }

  start(): void {
    this.lives++;
    const random = seededRandom(this.seed, 0x9a11, this.lives);
    const life = new ProcessLife(this.scheduler, PM_OWNER * 1000 + this.lives, this.clock, random, this.log);
    const store = this.metadata.connect(life);
    const own = this.newLife(life, store, 'pm-1:9300');
    this.current = { ...own, disconnect: () => this.metadata.disconnect(store) };
  }

  protected newLife(
    life: ProcessLife,
    store: MetadataStore,
    address: string,
    more: Partial<ManagerOptions> = {},
  ): PmLife {
    const joined: { leadership?: Leadership } = {};
    const { by, slots, replicas } = this.settings;
    const manager = new Manager({
      store,
      env: life,
      fence: () => joined.leadership?.fence(),
      hashPassword: async (password) => `hashed:${password}`,
      verifyPassword: async (password, hash) => hash === `hashed:${password}`,
      bootstrapNodes: this.settings.nodes,
      defaultTable: { slots, replicas, ...(by && { by }) },
      balanceLeaders: this.settings.balanceLeaders,
      ...(this.settings.growth && { autoSplitLimits: this.settings.growth }),
      ...more,
    });
    const initialize = (): Promise<void> => manager.initialize();
    const onChange = (): void => {
      if (leadership.otherLeader !== undefined) manager.nodeRegistry.endAllSessions('another one leads');
    };
    const leadership = new Leadership({ store, env: life, address, initialize, onChange });
    joined.leadership = leadership;
    return { life, address, manager, leadership, disconnect: () => {} };
  }

  /** The PM that a node reaches when it asks for one. */
  offered(_life: ProcessLife): PmLife | undefined {
    return this.pm;
  }

  /** Whether nothing gets through between a node and a PM. */
  isCut(_nodeId: number, _pm: PmLife): boolean {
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
    pm.life.kill();
    pm.disconnect();
  }

  delayUs(): number {
    return 1 + this.rng.below(DELAY_US_MAX);
  }
}

/** A node's end. Each of its sessions is an object of its own, so that a late word of an old one is known as such. */
export class SimPlacementClient implements PlacementClient {
  private handlers: PlacementHandlers | undefined;
  private session: Session | undefined;
  private closed = false;
  /** The number of the attempt under way. */
  private attempt = 0;

  constructor(
    private readonly placement: SimPlacement,
    private readonly life: ProcessLife,
    private readonly options: {
      readonly name: string;
      readonly zone?: string;
      readonly boot?: Boot;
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

  /** PM may die before it answers. */
  private call<Reply>(ask: (pm: PmLife) => Promise<Reply>): Promise<Reply> {
    const { session } = this;
    if (session === undefined) return Promise.reject(new Error('no session'));
    return new Promise((resolve, reject) => {
      this.life.after(REPLY_TIMEOUT_MS, () => reject(new Error('no answer')));
      session.toPm(() => void ask(session.pm).then(resolve, reject));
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
    this.life.after(delayMs * (0.5 + this.life.random.float()), () => {
      if (this.closed || attempt !== this.attempt) return;
      const pm = this.placement.offered(this.life);
      if (pm === undefined || this.placement.isCut(this.identity?.nodeId ?? 0, pm))
        return this.tryLater(RETRY_MS);
      this.life.after(REPLY_TIMEOUT_MS, () => {
        if (attempt === this.attempt && this.session === undefined) this.tryLater(RETRY_MS);
      });
      this.register(pm, attempt);
    });
  }

  private register(pm: PmLife, attempt: number): void {
    const { scheduler } = this.placement;
    const { registrationKey } = this;
    const { name, zone = '', boot } = this.options;
    const address = { ...addressOf(name, this.placement.isCarried), zone };
    const known = { ...this.identity, ...(boot && { boot }) };
    scheduler.after(this.placement.delayUs(), 'pm register', pm.life, () => {
      pm.manager.register({ registrationKey, address, ...known, featureLevel: FEATURE_LEVEL }).then(
        (identity) =>
          this.toNode(attempt, 'pm registered', () => void this.registered(pm, identity, attempt)),
        () => this.toNode(attempt, 'pm refused', () => this.tryLater(RETRY_MS)),
      );
    });
  }

  private async registered(pm: PmLife, identity: Identity, attempt: number): Promise<void> {
    if (this.identity === undefined) await this.handlers!.onRegistered(identity);
    this.identity = identity;
    if (this.closed || attempt !== this.attempt) return;
    const session = new Session(this.placement, this.life, pm, identity.nodeId, {
      topology: (topology) => this.took(session, topology),
      transfers: (orders) => session === this.session && this.handlers!.onTransfers(orders),
      ended: (reason) => this.ended(session, reason),
    });
    this.session = session;
    // A PM that dies with our first word unread ends no session that it knows of.
    this.life.after(REPLY_TIMEOUT_MS, () => {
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

  private took(session: Session, topology: Topology): void {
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
    this.placement.scheduler.after(this.placement.delayUs(), kind, this.life, () => {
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
  /** Words in order, each way. */
  private readonly forNode: (() => void)[] = [];
  private readonly forPm: (() => void)[] = [];
  /** The newest topology, as PM has told it and as the node has made it of what it was told. */
  private told: Topology | undefined;
  private heard: Topology | undefined;
  private readonly toldReplicas = new ReportDeltaEncoder();
  private readonly heardReplicas = new ReportDeltaDecoder();

  constructor(
    private readonly placement: SimPlacement,
    private readonly life: ProcessLife,
    readonly pm: PmLife,
    readonly nodeId: number,
    private readonly events: SessionEvents,
  ) {}

  sendTopology(topology: Topology): void {
    this.send(this.placement.messages.messageFor(this.told, topology));
    this.told = topology;
  }

  /** Words for people. */
  sendNotice(): void {}

  sendTransfers(orders: readonly TransferOrder[]): void {
    this.send({ transfers: { orders } });
  }

  report(report: NodeReport, activity: Activity | undefined): void {
    const message: SessionRequest = {
      report: encodeReport(this.toldReplicas.computeDelta(report), activity),
    };
    const bytes = WIRE.requestSerialize(message);
    this.placement.onMessage(this.nodeId, 'pm', bytes.length);
    this.toPm(() => {
      const { manager } = this.pm;
      const { report: heard } = WIRE.requestDeserialize(bytes) as SessionRequest;
      manager.report(this.heardReplicas.applyDelta(decodeReport(heard!)));
      if (heard!.activity) manager.nodeRegistry.noteLoads(this.nodeId, heard!.activity);
    });
  }

  private send(message: SessionResponse): void {
    const bytes = WIRE.responseSerialize(message);
    this.placement.onMessage(this.nodeId, 'node', bytes.length);
    this.toNode(() => this.take(WIRE.responseDeserialize(bytes) as SessionResponse));
  }

  private take({ topology, change, transfers }: SessionResponse): void {
    if (topology) this.heard = decodeTopology(topology);
    else if (change) this.heard = applyTopologyChange(this.heard!, decodeTopologyChange(change));
    if (transfers) this.events.transfers(transfers.orders);
    else this.events.topology(this.heard!);
  }

  end(reason: string): void {
    this.toNode(() => this.events.ended(reason));
  }

  toPm(run: () => void): void {
    if (this.isBroken()) return;
    this.forPm.push(run);
    this.placement.scheduler.after(this.placement.delayUs(), 'pm word', this.pm.life, () =>
      this.forPm.shift()!(),
    );
  }

  /** A stream that loses a word is over, for both ends. */
  private isBroken(): boolean {
    if (!this.isOver && !this.placement.isCut(this.nodeId, this.pm)) return false;
    if (!this.isOver) {
      this.isOver = true;
      const { scheduler } = this.placement;
      const delayUs = this.placement.delayUs();
      scheduler.after(delayUs, 'pm stream broken', this.pm.life, () => this.pm.manager.closeSession(this));
      scheduler.after(delayUs, 'node stream broken', this.life, () => this.events.ended('it is cut'));
    }
    return true;
  }

  private toNode(run: () => void): void {
    if (this.isBroken()) return;
    this.forNode.push(run);
    this.placement.scheduler.after(this.placement.delayUs(), 'node word', this.life, () =>
      this.forNode.shift()!(),
    );
  }
}
