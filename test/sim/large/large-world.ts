/**
 * A cluster of many machines with many slots: whole nodes and the real placement manager, as in world.ts, without the oracles, which look at every
 * replica after each event. All it breaks is what its events (events.ts) ask for.
 *
 * Racks are zones: no two copies of a slot stand in the same one.
 */
import { FEATURE_LEVEL } from '../../../src/cluster/features.js';
import { nodeConfigSchema, toNodeSettings } from '../../../src/node/config/config.js';
import type { NodeSettings } from '../../../src/node/config/settings.js';
import { pmConfigSchema } from '../../../src/pm/config.js';
import { allGroups } from '../../../src/pm/model.js';
import { toAutoSplitLimits } from '../../../src/pm/server.js';
import type { Log } from '../../../src/runtime/env.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { QUIET_WORLD } from '../crash-script.js';
import { type Owner, Scheduler } from '../scheduler.js';
import { ClientConnection, type ClientEvents } from '../sim-client.js';
import type { ClientsWorld } from '../sim-clients.js';
import { SimMachine } from '../sim-machine.js';
import { type NetworkSettings, SimNetwork } from '../sim-network.js';
import { addressOf, SimPlacement, SimPlacementClient } from '../sim-placement.js';
import { CountedFiles, Traffic } from './traffic.js';

export interface LargeShape {
  readonly nodes: number;
  readonly slots: number;
}

const SEED = 100;
const COPIES = 3;
const NETWORK: NetworkSettings = {
  ...QUIET_WORLD.network,
  // A peer that is down isn't called all the time.
  reconnectUsMax: 2_000_000,
  keepaliveUsMax: 1_000_000,
  laneBytesMax: Number.POSITIVE_INFINITY,
};
/** A slot goes to sleep as soon as it may: ten thousand that are awake for longer cost minutes, and show nothing more. */
const AWAKE_MS = 1000;
const POLL_MS = 500;
/** Each look at all replicas costs about as much as the nodes' own work in that time. */
const SETTLE_POLL_MS = 2000;
/** Nothing more comes of an event once nothing has happened for longer than the manager waits before it moves leaders, and between two plans. */
const QUIET_MS = 12_000;
const QUIET_MS_A_THOUSAND_SLOTS = 500;
const SETTLE_MS_MAX = 3_600_000;

export class LargeWorld implements ClientsWorld {
  readonly scheduler = new Scheduler(seededRandom(SEED, 1));
  readonly traffic = new Traffic();
  readonly placement: SimPlacement;
  readonly machines: SimMachine[] = [];
  readonly racks: number;
  private readonly network: SimNetwork;
  private readonly settings: NodeSettings = toNodeSettings(
    nodeConfigSchema.parse({ quiesceAfterMs: AWAKE_MS }),
  );
  private readonly rng = seededRandom(SEED, 2);
  private connectionIds = 0;
  /** Groups of `addSlotsElsewhere`. */
  private readonly elsewhere = new Set<number>();

  constructor(
    shape: LargeShape,
    private readonly say: (line: string) => void = () => {},
  ) {
    const { nodes, slots } = shape;
    this.racks = Math.max(COPIES, Math.min(10, Math.floor(nodes / 2)));
    this.network = new SimNetwork(this.scheduler, seededRandom(SEED, 3), NETWORK, {
      sent: (from, to, lane, message) => this.traffic.sent(from, to, lane, message),
      counted: () => {},
      effect: () => false,
    });
    const growth = toAutoSplitLimits(pmConfigSchema.parse({}));
    const settings = { nodes, slots, by: undefined, replicas: COPIES, balanceLeaders: true, growth };
    this.placement = new SimPlacement(this.scheduler, SEED, settings, this.logOf('pm'));
    this.placement.onMessage = (nodeId, to, bytes) => this.traffic.placement(nodeId, to, bytes);
    this.placement.metadata.onWrite = (bytes) => {
      this.traffic.manager.savedBytes += bytes;
    };
    for (let i = 0; i < nodes; i++) this.addMachine();
  }

  /** It is in its rack and not switched on. */
  addMachine(): SimMachine {
    const machine = this.newMachine(this.machines.length + 1);
    this.machines.push(machine);
    return machine;
  }

  /** Adds a table whose slots are on a node that never runs: all others know of them, and they cost nothing else. */
  async addSlotsElsewhere(slots: number): Promise<void> {
    const name = 'elsewhere';
    const registration = {
      registrationKey: name.repeat(4),
      address: addressOf(name, false),
      featureLevel: FEATURE_LEVEL,
    };
    const { nodeId } = await this.reply(this.manager.register(registration));
    const committed = this.manager.catalog.commit(({ cluster: { nextTableId: tableId, nextGroupId } }) => {
      const groups = Array.from({ length: slots }, (_, at) => ({
        groupId: nextGroupId + at,
        birthNodeIds: [nodeId],
      }));
      for (const { groupId } of groups) this.elsewhere.add(groupId);
      return {
        putTable: { tableId, name, slots, replicas: 1, mode: 'quorum', groups },
        cluster: { nextTableId: tableId + 1, nextGroupId: nextGroupId + slots },
      };
    });
    await this.reply(committed);
    await this.wait('the topology', () => this.isKnown);
  }

  rackOf({ number }: SimMachine): number {
    return number % this.racks;
  }

  /** Without power, or killed. */
  end(machine: SimMachine, mode: 'drop' | 'kill'): void {
    machine.end(mode, this.rng);
  }

  stop(): void {
    for (const { life } of this.machines) life?.kill();
    this.placement.pm?.life.kill();
  }

  /** Lets virtual time pass until the condition holds. */
  async wait(what: string, condition: () => boolean, pollMs = POLL_MS): Promise<void> {
    const deadlineUs = this.scheduler.nowUs + SETTLE_MS_MAX * 1000;
    while (!condition()) {
      if (this.scheduler.nowUs >= deadlineUs)
        throw new Error(`waited ${SETTLE_MS_MAX} ms for ${what}: ${this.standing()}`);
      await this.pass(pollMs);
    }
  }

  async pass(ms: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowUs + ms * 1000);
  }

  /** Every slot is led, all sleep, the manager has nothing to do, and it stays so. */
  async settle(): Promise<void> {
    let before = '';
    let sinceMs = this.scheduler.nowMs;
    const isOver = (): boolean => {
      const now = this.standing();
      if (now !== before) [before, sinceMs] = [now, this.scheduler.nowMs];
      const slots = this.placement.topology === undefined ? 0 : this.topologySlots;
      const quietMs = this.scheduler.nowMs - sinceMs;
      return quietMs >= QUIET_MS + Math.floor(slots / 1000) * QUIET_MS_A_THOUSAND_SLOTS && this.isAtRest();
    };
    await this.wait('the cluster to come to rest', isOver, SETTLE_POLL_MS);
  }

  /** Of something that was asked. */
  reply<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.settle(promise, SETTLE_MS_MAX * 1000, 'an answer');
  }

  get topologySlots(): number {
    return this.placement.topology!.tables.reduce((sum, { slots }) => sum + slots, 0);
  }

  /** How many members groups have been given since they were made. */
  get newcomers(): number {
    return allGroups(this.manager.state()).reduce(
      (sum, { nextIncarnation = 1 }) => sum + nextIncarnation - 1,
      0,
    );
  }

  /** Each node has the newest topology. */
  get isKnown(): boolean {
    const { epoch } = this.placement.topology!;
    return this.machines.every(({ node }) => node === undefined || node.topology().epoch === epoch);
  }

  /** The manager works on what an operator has asked for. */
  get isChanging(): boolean {
    return this.manager.state().operations.some(({ state }) => state === 'running');
  }

  get isLed(): boolean {
    const led = new Set<number>();
    for (const slot of this.replicas()) if (slot.isLeader) led.add(slot.descriptor.groupId);
    const groups = this.placement.topology?.tables.flatMap((table) => table.groups) ?? [];
    return (
      groups.length > 0 && groups.every(({ groupId }) => led.has(groupId) || this.elsewhere.has(groupId))
    );
  }

  get manager() {
    return this.placement.pm!.manager;
  }

  connect(machineNumber: number, events: ClientEvents): ClientConnection | undefined {
    const { node, life } = this.machines[machineNumber - 1]!;
    if (node === undefined || life === undefined || node.stopping) return undefined;
    const options = {
      ...{ scheduler: this.scheduler, random: this.rng, life, connectionId: ++this.connectionIds },
      ...{ limits: this.settings.connection, delayUsMax: NETWORK.delayUsMax },
      open: (own: Parameters<typeof node.openSession>[0]) => node.openSession(own, 'plain'),
    };
    return new ClientConnection(options, events);
  }

  counted(): void {}

  settled(): void {}

  isManagers(owner: Owner | undefined): boolean {
    return owner !== undefined && owner === this.placement.pm?.life;
  }

  private isAtRest(): boolean {
    return this.isLed && !this.isChanging && [...this.replicas()].every(({ status }) => status.quiesced);
  }

  /** Whatever happens shows here: an election, an entry, a new topology, a slot that wakes. */
  private standing(): string {
    let [count, quiesced, terms, entries] = [0, 0, 0, 0];
    for (const { status } of this.replicas()) {
      count++;
      quiesced += status.quiesced ? 1 : 0;
      terms += status.term;
      entries += status.lastIndex;
    }
    const epochs = this.machines.map(({ node }) => node?.topology().epoch ?? 0);
    const [least, most] = [Math.min(...epochs), Math.max(...epochs)];
    return `${count} replicas, ${quiesced} asleep, terms ${terms}, entries ${entries}, epochs ${least} to ${most}`;
  }

  private *replicas() {
    for (const { node } of this.machines) yield* node?.replicas.all ?? [];
  }

  private newMachine(number: number): SimMachine {
    return new SimMachine(number, {
      ...{ scheduler: this.scheduler, network: this.network, seed: SEED, disk: QUIET_WORLD.disk },
      clock: { rate: 1, wallOffsetMs: 0, sleeps: [] },
      settings: this.settings,
      log: () => this.logOf(`node-${number}`),
      observer: () => ({}),
      watch: {
        files: (machine, files) =>
          new CountedFiles(files, (bytes) => this.traffic.saved(machine.nodeId, bytes)),
        engine: async (_, engine) => engine,
        boots: () => {},
        ends: () => {},
        applied: () => {},
      },
      placement: (machine, life, key, identity) => {
        const zone = `rack-${this.rackOf(machine)}`;
        // Each start of a node is a change of the topology.
        const boot = { number: life.ownerId, id: String(life.ownerId) };
        const options = { name: `node-${number}`, zone, boot, activity: () => machine.activity?.take() };
        return new SimPlacementClient(this.placement, life, options, key, identity);
      },
      commandMs: 0,
      counted: () => {},
      fatal: (_, reason) => this.scheduler.fail(reason),
      beforeEffect: () => false,
    });
  }

  private logOf(who: string): Log {
    const line = (level: string) => (message: string, fields?: object) =>
      this.say(
        `${this.scheduler.nowMs.toFixed(3)} ${who} ${level} ${message} ${JSON.stringify(fields ?? {})}`,
      );
    return { debug: () => {}, info: line('info'), warn: line('warn'), error: line('error') };
  }
}
