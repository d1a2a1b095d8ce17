/**
 * A simulated cluster with many machines and slots. Like `sim-cluster.ts`, it runs real nodes and the real
 * PM, but it omits the invariant checkers, which inspect every replica after each event. Its only faults are
 * those in `events.ts`.
 *
 * Each rack is a zone, so no two replicas of a slot share a rack.
 */
import { FEATURE_LEVEL } from '../../../src/cluster/features.js';
import { nodeConfigSchema, toNodeSettings } from '../../../src/node/config/config.js';
import type { NodeSettings } from '../../../src/node/config/settings.js';
import { pmConfigSchema } from '../../../src/pm/config.js';
import { allGroups } from '../../../src/pm/model.js';
import { toAutoSplitLimits } from '../../../src/pm/server.js';
import type { Log } from '../../../src/runtime/env.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ClientConnection, type ClientEvents } from '../client-connection.js';
import { FAULT_FREE_SCENARIO } from '../crash-script.js';
import { type Owner, Scheduler } from '../scheduler.js';
import type { ClientDeps } from '../sim-client.js';
import { SimMachine } from '../sim-machine.js';
import { type NetworkSettings, SimNetwork } from '../sim-network.js';
import { addressOf, SimPlacement, SimPlacementClient } from '../sim-placement.js';
import { CountedFiles, Traffic } from './traffic.js';

export interface LargeShape {
  readonly nodes: number;
  readonly slots: number;
}

const SEED = 100;
const REPLICAS = 3;
const NETWORK: NetworkSettings = {
  ...FAULT_FREE_SCENARIO.network,
  // Avoid constantly redialing a peer that is down.
  reconnectUsMax: 2_000_000,
  keepaliveUsMax: 1_000_000,
  streamBytesMax: Number.POSITIVE_INFINITY,
};
/**
 * Quiesce as early as possible. Keeping ten thousand slots active for longer costs minutes and shows nothing
 * new.
 */
const QUIESCE_AFTER_MS = 1000;
const POLL_MS = 500;
/** One poll of all replicas costs about as much as the nodes' own work in this interval. */
const SETTLE_POLL_MS = 2000;
/**
 * An event is over after this long without activity. This exceeds both PM's delay before it moves leaders and
 * its planning interval.
 */
const QUIET_MS = 12_000;
const QUIET_MS_PER_THOUSAND_SLOTS = 500;
const SETTLE_MS_MAX = 3_600_000;

export class LargeCluster implements ClientDeps {
  readonly scheduler = new Scheduler(seededRandom(SEED, 1));
  readonly traffic = new Traffic();
  readonly placement: SimPlacement;
  readonly machines: SimMachine[] = [];
  readonly racks: number;
  private readonly network: SimNetwork;
  private readonly settings: NodeSettings = toNodeSettings(
    nodeConfigSchema.parse({ quiesceAfterMs: QUIESCE_AFTER_MS }),
  );
  private readonly rng = seededRandom(SEED, 2);
  private connectionIds = 0;
  /** Groups created by `addSlotsElsewhere`. */
  private readonly elsewhere = new Set<number>();

  constructor(
    shape: LargeShape,
    private readonly logLine: (line: string) => void = () => {},
  ) {
    const { nodes, slots } = shape;
    this.racks = Math.max(REPLICAS, Math.min(10, Math.floor(nodes / 2)));
    this.network = new SimNetwork(this.scheduler, seededRandom(SEED, 3), NETWORK, {
      sent: (from, to, stream, message) => this.traffic.sent(from, to, stream, message),
      counted: () => {},
      effect: () => false,
    });
    const autoSplit = toAutoSplitLimits(pmConfigSchema.parse({}));
    const settings = {
      nodes,
      slots,
      by: undefined,
      replicas: REPLICAS,
      balanceLeaders: true,
      spreadLeaders: true,
      autoSplit,
    };
    this.placement = new SimPlacement(this.scheduler, SEED, settings, this.logOf('pm'));
    this.placement.onMessage = (nodeId, to, bytes) => this.traffic.placement(nodeId, to, bytes);
    this.placement.metadata.onWrite = (bytes) => {
      this.traffic.manager.savedBytes += bytes;
    };
    for (let i = 0; i < nodes; i++) this.addMachine();
  }

  /** Adds a machine to its rack without starting it. */
  addMachine(): SimMachine {
    const machine = this.newMachine(this.machines.length + 1);
    this.machines.push(machine);
    return machine;
  }

  /**
   * Adds a table whose slots are on a node that never runs. They enlarge the topology, but have no other
   * cost.
   */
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
    await this.wait('the topology', () => this.isTopologyCurrent);
  }

  rackOf({ number }: SimMachine): number {
    return number % this.racks;
  }

  /** Simulates a power failure (`drop`) or kills the process. */
  end(machine: SimMachine, mode: 'drop' | 'kill'): void {
    machine.end(mode, this.rng);
  }

  stop(): void {
    for (const { proc } of this.machines) proc?.kill();
    this.placement.pm?.proc.kill();
  }

  /** Advances virtual time until the condition holds. */
  async wait(what: string, condition: () => boolean, pollMs = POLL_MS): Promise<void> {
    const deadlineUs = this.scheduler.nowUs + SETTLE_MS_MAX * 1000;
    while (!condition()) {
      if (this.scheduler.nowUs >= deadlineUs)
        throw new Error(`waited ${SETTLE_MS_MAX} ms for ${what}: ${this.summary()}`);
      await this.advance(pollMs);
    }
  }

  async advance(ms: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowUs + ms * 1000);
  }

  /** Waits until every slot has a leader and is quiesced, PM is idle, and nothing has changed for a while. */
  async settle(): Promise<void> {
    let before = '';
    let sinceMs = this.scheduler.nowMs;
    const isOver = (): boolean => {
      const now = this.summary();
      if (now !== before) [before, sinceMs] = [now, this.scheduler.nowMs];
      const slots = this.placement.topology === undefined ? 0 : this.topologySlots;
      const quietMs = this.scheduler.nowMs - sinceMs;
      return quietMs >= QUIET_MS + Math.floor(slots / 1000) * QUIET_MS_PER_THOUSAND_SLOTS && this.isIdle();
    };
    await this.wait('the cluster to become idle', isOver, SETTLE_POLL_MS);
  }

  /** Advances virtual time until the promise settles. */
  reply<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.settle(promise, SETTLE_MS_MAX * 1000, 'a reply');
  }

  get topologySlots(): number {
    return this.placement.topology!.tables.reduce((sum, { slots }) => sum + slots, 0);
  }

  /** Number of members that were added to groups after their creation. */
  get membersAdded(): number {
    return allGroups(this.manager.state()).reduce(
      (sum, { nextIncarnation = 1 }) => sum + nextIncarnation - 1,
      0,
    );
  }

  /** True if every running node has the newest topology. */
  get isTopologyCurrent(): boolean {
    const { epoch } = this.placement.topology!;
    return this.machines.every(({ node }) => node === undefined || node.topology().epoch === epoch);
  }

  /** True while PM is running an operation. */
  get isChanging(): boolean {
    return this.manager.state().operations.some(({ state }) => state === 'running');
  }

  get allHaveLeaders(): boolean {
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
    const { node, proc } = this.machines[machineNumber - 1]!;
    if (node === undefined || proc === undefined || node.stopping) return undefined;
    const options = {
      ...{ scheduler: this.scheduler, random: this.rng, proc, connectionId: ++this.connectionIds },
      ...{ limits: this.settings.connection, delayUsMax: NETWORK.delayUsMax },
      open: (own: Parameters<typeof node.openSession>[0]) => node.openSession(own, 'plain'),
    };
    return new ClientConnection(options, events);
  }

  counted(): void {}

  settled(): void {}

  isManagers(owner: Owner | undefined): boolean {
    return owner !== undefined && owner === this.placement.pm?.proc;
  }

  private isIdle(): boolean {
    return (
      this.allHaveLeaders && !this.isChanging && [...this.replicas()].every(({ status }) => status.quiesced)
    );
  }

  /** Returns a summary that changes with every election, entry, topology change or wake-up. */
  private summary(): string {
    let [count, quiesced, terms, entries] = [0, 0, 0, 0];
    for (const { status } of this.replicas()) {
      count++;
      quiesced += status.quiesced ? 1 : 0;
      terms += status.term;
      entries += status.lastIndex;
    }
    const epochs = this.machines.map(({ node }) => node?.topology().epoch ?? 0);
    const [min, max] = [Math.min(...epochs), Math.max(...epochs)];
    return `${count} replicas, ${quiesced} quiesced, terms ${terms}, entries ${entries}, epochs ${min} to ${max}`;
  }

  private *replicas() {
    for (const { node } of this.machines) yield* node?.replicas.all ?? [];
  }

  private newMachine(number: number): SimMachine {
    return new SimMachine(number, {
      ...{ scheduler: this.scheduler, network: this.network, seed: SEED, disk: FAULT_FREE_SCENARIO.disk },
      clock: { rate: 1, wallOffsetMs: 0, suspensions: [] },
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
      placement: (machine, proc, key, identity, counters) => {
        const zone = `rack-${this.rackOf(machine)}`;
        // Each node start changes the topology.
        const boot = { number: proc.ownerId, id: String(proc.ownerId) };
        const options = {
          name: `node-${number}`,
          zone,
          boot,
          counters,
          activity: () => machine.activity?.take(),
        };
        return new SimPlacementClient(this.placement, proc, options, key, identity);
      },
      commandMs: 0,
      counted: () => {},
      fatal: (_, reason) => this.scheduler.fail(reason),
      beforeEffect: () => false,
    });
  }

  private logOf(who: string): Log {
    const line = (level: string) => (message: string, fields?: object) =>
      this.logLine(
        `${this.scheduler.nowMs.toFixed(3)} ${who} ${level} ${message} ${JSON.stringify(fields ?? {})}`,
      );
    return { debug: () => {}, info: line('info'), warn: line('warn'), error: line('error') };
  }
}
