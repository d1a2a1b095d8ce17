/**
 * The simulated world: PM, machines with whole nodes on them, the network between them, clients, and the oracles that watch.
 *
 * It is built from a seed and a scenario and has no other input. A broken oracle, an exception, a rejected promise that nobody caught
 * or a node that stops by itself ends the run with an error.
 */

import { userTables } from '../../src/cluster/manager-table.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import type { NodeObserver } from '../../src/node/runtime.js';
import { desiredMemberIds } from '../../src/node/topology/members.js';
import { isAsDesired } from '../../src/node/topology/membership-plan.js';
import { isJoint } from '../../src/raft/membership.js';
import type { Message } from '../../src/raft/message.js';
import { createRaftCodec } from '../../src/rpc/codec/raft-codec.js';
import type { Log } from '../../src/runtime/env.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { RequestBody } from '../../src/slot/model/request-body.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { decodeEntries, encodeEntries } from '../../src/storage/binlog/record.js';
import { invariant } from '../../src/util/assert.js';
import { ASYNC_TABLE } from './async-workload.js';
import { CarriedPlacement } from './carried-placement.js';
import { Oracles } from './checks/oracles.js';
import type { RarePath } from './coverage.js';
import { Faults } from './faults.js';
import { type Fate, History } from './history.js';
import { type Owner, Scheduler } from './scheduler.js';
import { ClientConnection, type ClientEvents } from './sim-client.js';
import type { SimClient } from './sim-clients.js';
import { EPOCH_MS, sleptMsOf } from './sim-env.js';
import { type DiskWatch, type EndMode, SimMachine } from './sim-machine.js';
import { SimNetwork } from './sim-network.js';
import { SimPlacement, SimPlacementClient } from './sim-placement.js';
import type { Scenario } from './swarm.js';

/** Called before each effect; true: the machine is dead now and the effect has not happened. */
export type EffectHook = (machine: SimMachine, kind: string) => boolean;

export interface WorldOptions {
  readonly seed: number;
  readonly scenario: Scenario;
  readonly effect?: EffectHook;
  readonly watch?: DiskWatch | undefined;
  /** A turn of Node's loop for each event, for the test that it makes no difference. */
  readonly turnEach?: boolean;
  /** Log messages that would fail the run, but that the test provokes on purpose. */
  readonly expectedFaults?: RegExp;
  /** Where the nodes' logs go; nowhere by default. */
  readonly say?: (line: string) => void;
}

export class World {
  readonly scenario: Scenario;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly placement: SimPlacement;
  readonly machines: readonly SimMachine[];
  readonly clients: SimClient[] = [];
  readonly faults: Faults;
  readonly history = new History();
  readonly oracles: Oracles;
  /** How often what happened: a run that covers nothing proves nothing. */
  readonly counters = new Map<string, number>();
  private readonly seed: number;
  private readonly endRng: Random;
  private readonly connections = new Map<SimMachine, Set<ClientConnection>>();
  private connectionIds = 0;
  /** `group/term` of candidacies that a leader asked for. */
  private readonly transfers = new Set<string>();
  /** Of the last client; each has its own. */
  clientNumber = 0;

  constructor(private readonly options: WorldOptions) {
    const { seed, scenario } = options;
    this.seed = seed;
    this.scenario = scenario;
    this.scheduler = options.turnEach ? new Scheduler(this.rng(1), undefined) : new Scheduler(this.rng(1));
    this.endRng = this.rng(2);
    const codec = createRaftCodec({ encodeEntries, decodeEntries });
    this.oracles = new Oracles({
      codec,
      tell: {
        fail: (reason) => this.scheduler.fail(new Error(reason)),
        counted: (what, times) => this.counted(what, times),
      },
      settings: scenario.node.slot,
      clocksStandStill: scenario.clocksStandStill,
      disks: () => this.machines,
      trueTime: {
        nowMs: () => EPOCH_MS + this.scheduler.nowMs,
        offMsMax: scenario.wallOffsetMsMax,
        driftMs: () => scenario.driftMax * this.scheduler.nowMs,
        messageMsMax: (scenario.network.harsh?.strayUsMax ?? 0) / 1000,
        sleptMs: () => this.sleptMs,
      },
      leaderElected: (slot) => this.leaderElected(slot),
      said: (groupId, message) => this.said(groupId, message),
    });
    this.scheduler.afterEvent = (owner) => this.look(owner);
    this.network = new SimNetwork(this.scheduler, this.rng(3), scenario.network, {
      sent: (_from, _to, lane, message) => this.oracles.sent(lane, message),
      counted: (what) => this.counted(what),
      effect: (owner) => this.machines[Math.floor(owner.ownerId / 1000) - 1]!.effect('network send'),
    });
    const { by, slots, replicas, balanceLeaders, machines, growth } = scenario;
    const placement = { nodes: machines, by, slots, replicas, balanceLeaders, growth };
    this.placement = scenario.isCarried
      ? new CarriedPlacement(this.scheduler, seed, placement, this.logOf('pm'), {
          kill: (machine) => this.endMachine(machine, 'kill'),
          boot: (machine) => this.bootIfDown(machine),
          isCut: (from, to) => this.network.isCut(from, to),
        })
      : new SimPlacement(this.scheduler, seed, placement, this.logOf('pm'));
    this.machines = Array.from({ length: machines }, (_, i) => this.machine(i + 1));
    this.faults = new Faults(this);
  }

  /** Seeded dice for one purpose. */
  rng(purpose: number): Random {
    return seededRandom(this.seed, 0x5eed, purpose);
  }

  counted(what: string, times = 1): void {
    this.counters.set(what, (this.counters.get(what) ?? 0) + times);
  }

  /** Commands of clients that were done and answered. */
  get replied(): number {
    return this.counters.get('commands done') ?? 0;
  }

  /** Everything up, table `default` made, a leader for each slot. */
  async start(): Promise<void> {
    this.placement.start();
    for (const machine of this.machines) machine.boot();
    const startMsMax = this.scenario.network.harsh === undefined ? START_MS_MAX : HARSH_START_MS_MAX;
    await this.wait('the cluster to come up', startMsMax, () => this.allLed());
    const { asyncTable } = this.scenario;
    if (asyncTable === undefined) return;
    // Where nodes carry the manager, it leads a moment after its slot has a leader.
    await this.wait('a manager', startMsMax, () => this.placement.pm !== undefined);
    const { slots, replicas } = asyncTable;
    const desired = { name: ASYNC_TABLE, slots, replicas, mode: 'async' } as const;
    this.placement.pm!.manager.createTable(desired).catch((reason) => this.scheduler.fail(reason));
    await this.wait('the async table', startMsMax, () => this.tables() === 2 && this.allLed());
  }

  /** undefined: the placement manager is a process of its own. */
  get carried(): CarriedPlacement | undefined {
    return this.placement instanceof CarriedPlacement ? this.placement : undefined;
  }

  private tables(): number {
    return userTables(this.placement.topology?.tables ?? []).length;
  }

  /** Lets virtual time pass until the condition holds; too late is a failure of liveness. */
  async wait(
    what: string,
    limitMs: number,
    condition: () => boolean,
    describe = (): string => this.describe(),
  ): Promise<void> {
    const deadlineUs = this.scheduler.nowUs + limitMs * 1000;
    while (!condition()) {
      if (this.scheduler.nowUs >= deadlineUs)
        throw new Error(`waited ${limitMs} ms for ${what}\n${describe()}`);
      await this.scheduler.runUntil(this.scheduler.nowUs + POLL_US);
    }
  }

  endMachine(machine: SimMachine, mode: EndMode): void {
    this.counted(`end ${mode}`);
    if (machine.node?.checkpointer['running'] !== undefined) this.met('checkpoint crossed by a crash');
    if ((machine.node?.snapshots.active ?? 0) > 0) this.met('snapshot crossed by a crash');
    for (const slot of machine.node?.replicas.all ?? [])
      if (isJoint(slot.status.configuration)) this.met('joint crossed by a crash');
    machine.end(mode, this.endRng);
    for (const connection of this.connections.get(machine) ?? []) connection.serverDied();
    this.connections.delete(machine);
  }

  bootIfDown(machine: SimMachine): void {
    if (machine.life === undefined) machine.boot();
  }

  connect(machineNumber: number, events: ClientEvents): ClientConnection | undefined {
    const machine = this.machines[machineNumber - 1]!;
    const { node, life } = machine;
    if (node === undefined || life === undefined || node.stopping) return undefined;
    const { network, node: settings } = this.scenario;
    const connection = new ClientConnection(
      {
        scheduler: this.scheduler,
        random: this.endRng,
        life,
        connectionId: ++this.connectionIds,
        limits: settings.connection,
        delayUsMax: network.delayUsMax,
        open: (own) => node.openSession(own, 'plain'),
      },
      events,
    );
    const open = this.connections.get(machine) ?? new Set();
    this.connections.set(machine, open.add(connection));
    return connection;
  }

  /** Every replica of the group that is up. */
  replicasOf(groupId: number): readonly NodeSlot[] {
    return this.machines.flatMap(({ node }) => node?.replicas.get(groupId) ?? []);
  }

  groupIds(): readonly number[] {
    const tables = this.placement.topology?.tables ?? [];
    return tables.flatMap((table) => table.groups.map((group) => group.groupId));
  }

  allLed(): boolean {
    const { placement, machines } = this;
    const epoch = placement.topology?.epoch ?? 0;
    if (placement.topology === undefined || this.tables() === 0) return false;
    if (machines.some(({ node }) => node === undefined || node.topology().epoch !== epoch)) return false;
    return this.groupIds().every((groupId) => this.replicasOf(groupId).some((slot) => slot.isLeader));
  }

  /** The replicas that there are, and their leader says that there are, are those that are wished. */
  allAsDesired(): boolean {
    const groups = this.placement.topology?.tables.flatMap((table) => table.groups) ?? [];
    return groups.every((group) => {
      const replicas = this.replicasOf(group.groupId);
      const desired = desiredMemberIds(group);
      const leader = replicas.find((slot) => slot.isLeader);
      return (
        replicas.length === desired.length &&
        replicas.every((slot) => desired.includes(slot.descriptor.memberId)) &&
        leader !== undefined &&
        isAsDesired(leader.status.configuration, desired)
      );
    });
  }

  /** Wished members only, one leader each, and every replica has applied all that any has. */
  allEqual(): boolean {
    if (!this.allLed() || !this.allAsDesired()) return false;
    if (this.machines.some(({ node }) => node!.snapshots.active > 0)) return false;
    return this.groupIds().every((groupId) => {
      const statuses = this.replicasOf(groupId).map((slot) => ({
        ...slot.status,
        applied: slot.appliedPosition.index,
      }));
      const first = statuses[0]!;
      const leaders = statuses.filter(({ role }) => role === 'leader').length;
      return leaders === 1 && statuses.every((status) => same(status, first) && isSettled(status));
    });
  }

  /** For a failure's report. */
  describe(): string {
    const lines = this.machines.map((machine) => {
      const { number, nodeId, life, node } = machine;
      const state =
        life === undefined ? 'down' : node === undefined ? 'opening' : `up, epoch ${node.topology().epoch}`;
      const slots = [...(node?.replicas.all ?? [])].map((slot) => {
        const { role, term, leader, lastIndex, commitIndex } = slot.status;
        const { index } = slot.appliedPosition;
        const place = `group ${slot.descriptor.groupId}, member ${slot.descriptor.memberId}`;
        const members = JSON.stringify(slot.status.configuration);
        return `  ${place}: ${role}, term ${term}, leader ${leader}, last ${lastIndex}, commit ${commitIndex}, applied ${index}, ${members}`;
      });
      return [`machine ${number}, node ${nodeId}: ${state}`, ...slots].join('\n');
    });
    const groups = this.placement.topology?.tables.flatMap((table) => table.groups) ?? [];
    const desiredSets = groups.map(
      (group) => `group ${group.groupId} shall be ${desiredMemberIds(group).join(' ')}`,
    );
    return [...lines, ...desiredSets].join('\n');
  }

  met(path: RarePath): void {
    this.counted(path);
  }

  pausedLately(): boolean {
    const untilUs = this.scheduler.running?.pausedUntilUs ?? 0;
    return untilUs > 0 && untilUs + LATELY_US > this.scheduler.nowUs;
  }

  readAsked(requests: object, context: number): void {
    this.oracles.reads.asked(requests, context);
  }

  readAtOnce(slot: NodeSlot): void {
    this.oracles.reads.repliedAtOnce(slot);
  }

  readRan(slot: NodeSlot, group: RequestBody): void {
    this.oracles.keyRanges.read(slot.descriptor.groupId, slot.state.range, group);
  }

  readKnown(requests: object, context: number, index: number): void {
    this.oracles.reads.known(requests, context, index);
  }

  /** Of all machines together, and without their monotonic clocks having counted it: slot time may be late by as much. */
  get sleptMs(): number {
    return this.machines.reduce((sum, { clock }) => sum + sleptMsOf(clock), 0);
  }

  private leaderElected({ descriptor: { groupId }, status: { term } }: NodeSlot): void {
    if (this.clients.some((client) => client.writesWaiting > 0))
      this.met('leader changed while a write was unanswered');
    if (this.transfers.has(`${groupId}/${term}`)) this.met('transfer completed');
  }

  private said(groupId: number, message: Message): void {
    if (message.kind === 'vote' && message.transfer) this.transfers.add(`${groupId}/${message.term}`);
    if (message.kind !== 'appendReply' || !message.rejected) return;
    if (message.index > 0) this.met('append rejected and backed off');
    else if (message.hintTerm > 0) this.met('old leader told of the newer term');
  }

  /** The oracles look at the machine whose event it was. */
  private look(owner: Owner | undefined): void {
    if (owner === undefined) return;
    this.oracles.members.look(this.placement.topology);
    this.oracles.keyRanges.look(this.placement.topology);
    this.carried?.look();
    const machine = this.machines[Math.floor(owner.ownerId / 1000) - 1];
    if (machine?.life === owner) this.oracles.look(owner, machine.node?.replicas.all ?? []);
  }

  /** A client heard of its command. */
  settled(argv: readonly string[], fate: Fate): void {
    this.oracles.ledger.settled(argv, fate);
  }

  private machine(number: number): SimMachine {
    const { seed, scenario } = this.options;
    const random = seededRandom(seed, number, 0xc10c);
    const spread = random.float() * 2 - 1;
    return new SimMachine(number, {
      scheduler: this.scheduler,
      network: this.network,
      seed,
      clock: {
        rate: 1 + (random.float() * 2 - 1) * scenario.driftMax,
        wallOffsetMs: spread * scenario.wallOffsetMsMax,
        sleeps: [],
      },
      disk: scenario.disk,
      settings: scenario.node,
      log: () => this.logOf(`node-${number}`),
      observer: (machine) => {
        const { ownerId } = machine.life!;
        return this.watched(this.oracles.observer(() => ownerId));
      },
      watch: this.options.watch,
      placement: (machine, life, key, identity) => {
        const options = { name: `node-${number}`, activity: () => machine.activity?.take() };
        return new SimPlacementClient(this.placement, life, options, key, identity);
      },
      ...(this.carried && { carried: this.carried }),
      commandMs: this.scenario.growth?.commandMs,
      counted: (what) => this.counted(what),
      fatal: (machine, reason) => this.scheduler.fail(fatalOf(machine, reason)),
      beforeEffect: (machine, kind) =>
        this.options.effect?.(machine, kind) ?? this.faults.beforeEffect(machine, kind),
    });
  }

  private watched(observer: NodeObserver): NodeObserver {
    const { watch } = this.options;
    if (watch === undefined) return observer;
    const entryApplied = (slot: NodeSlot, entry: BinlogEntry): void => {
      observer.entryApplied?.(slot, entry);
      watch.applied(slot, entry);
    };
    return { ...observer, entryApplied };
  }

  private logOf(who: string): Log {
    const { say } = this.options;
    const line = (level: string) => (message: string, fields?: object) => {
      const [path, isFault] = TELLING_LINES[message] ?? [];
      if (path !== undefined) this.met(path);
      if (message === 'slots changed') this.counted(`slots ${(fields as { kind: string }).kind}`);
      // A member that was away while its slot took in another one: it gets a snapshot.
      const isBehind = String((fields as { corrupt?: string } | undefined)?.corrupt).startsWith(
        'it takes in',
      );
      if (isBehind) this.counted('member behind a merge');
      if (isFault && !isBehind && this.options.expectedFaults?.test(message) !== true)
        this.scheduler.fail(new Error(`${who}: ${message} ${JSON.stringify(fields)}`));
      say?.(`${this.scheduler.nowMs.toFixed(3)} ${who} ${level} ${message} ${JSON.stringify(fields ?? {})}`);
    };
    return { debug: () => {}, info: line('info'), warn: line('warn'), error: line('error') };
  }
}

/** Lines of nodes' logs that tell of a rare path, or of what never happens in these worlds. */
const TELLING_LINES: Readonly<Record<string, readonly [path: RarePath | undefined, isFault?: boolean]>> = {
  'planner failed and was disabled': [undefined, true],
  'truncated unacknowledged batch at end of binlog': ['torn tail cut at recovery'],
  'the binlog is corrupt': [undefined, true],
  'replica is corrupt; quarantined': [undefined, true],
  'the storage engine is corrupt; replacing it with an empty one': [undefined, true],
  'malformed message from a peer': [undefined, true],
  'replicas have diverged; the minority is quarantined and will be rebuilt': [undefined, true],
  'replicas have diverged and no majority agrees; no replica will be rebuilt': [undefined, true],
  'failed to compute a digest for the consistency check': [undefined, true],
};
const LATELY_US = 2_000_000;
const POLL_US = 10_000;
/** Where every third message is seconds late, two machines need many elections until all slots are led at the same time. */
const HARSH_START_MS_MAX = 120_000;
const START_MS_MAX = 30_000;

interface Position {
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
}

/** The state holds all of the log, and Raft knows that it is committed and on this disk. */
function isSettled(status: { applied: number; appliedIndex: number; lastIndex: number }): boolean {
  return status.applied === status.lastIndex && status.appliedIndex === status.lastIndex;
}

function same(a: Position, b: Position): boolean {
  return a.term === b.term && a.lastIndex === b.lastIndex && a.commitIndex === b.commitIndex;
}

function fatalOf(machine: SimMachine, reason: unknown): Error {
  invariant(machine.number > 0, 'machines count from one');
  const error = reason instanceof Error ? reason : new Error(String(reason));
  error.message = `node-${machine.number} stopped: ${error.message}`;
  return error;
}
