/**
 * The simulated cluster: PM, machines that run real nodes, the network, the clients and the invariant
 * checkers.
 *
 * A seed and a scenario are its only inputs. The run fails on a violated invariant, an exception, an
 * unhandled rejection, or a node that stops unexpectedly.
 */

import { userTables } from '../../src/cluster/manager-table.js';
import type { Port } from '../../src/node/config/port.js';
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
import { ENTRIES_CODEC } from '../../src/storage/binlog/entry-codec.js';
import { invariant } from '../../src/util/assert.js';
import { ASYNC_TABLE } from './async-workload.js';
import { BuiltInPlacement } from './built-in-placement.js';
import { Invariants } from './checks/invariants.js';
import { ClientConnection, type ClientEvents } from './client-connection.js';
import type { RarePath } from './coverage.js';
import { FaultInjector } from './faults.js';
import { History, type Outcome } from './history.js';
import type { Scenario } from './scenario.js';
import { type Owner, Scheduler } from './scheduler.js';
import type { SimClient } from './sim-client.js';
import { EPOCH_MS, totalSuspendedMs } from './sim-env.js';
import { type DiskWatch, SimMachine, type StopMode } from './sim-machine.js';
import { SimNetwork } from './sim-network.js';
import { SimPlacement, SimPlacementClient } from './sim-placement.js';

/**
 * Called before each effect (I/O operation). Returns true if it crashed the machine, in which case the effect
 * does not happen.
 */
export type EffectHook = (machine: SimMachine, kind: string) => boolean;

export interface SimClusterOptions {
  readonly seed: number;
  readonly scenario: Scenario;
  readonly effect?: EffectHook;
  readonly watch?: DiskWatch | undefined;
  /** Uses one real event loop iteration per event, to test that the trace stays the same. */
  readonly turnEach?: boolean;
  /** Log messages that would fail the run, but that the test provokes on purpose. */
  readonly expectedFaults?: RegExp;
  /** Set if the test changes synced data, so that the disks no longer show what was durable. */
  readonly corruptsDisks?: boolean;
  /** Receives the nodes' log lines. By default they are discarded. */
  readonly logLine?: (line: string) => void;
}

export class SimCluster {
  readonly scenario: Scenario;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly placement: SimPlacement;
  readonly machines: readonly SimMachine[];
  readonly clients: SimClient[] = [];
  readonly faults: FaultInjector;
  readonly history = new History();
  readonly invariants: Invariants;
  /** Coverage counters, by event name. */
  readonly counters = new Map<string, number>();
  private readonly seed: number;
  private readonly endRng: Random;
  private readonly connections = new Map<SimMachine, Set<ClientConnection>>();
  private connectionIds = 0;
  /** The `group/term` of each election that a leadership transfer started. */
  private readonly transfers = new Set<string>();
  /** The last client number that was assigned. */
  clientNumber = 0;
  /** Set before an unsafe recovery that discards committed entries, after which the invariants cannot hold. */
  isHistoryRewritten = false;

  constructor(private readonly options: SimClusterOptions) {
    const { seed, scenario } = options;
    this.seed = seed;
    this.scenario = scenario;
    this.scheduler = options.turnEach ? new Scheduler(this.rng(1), undefined) : new Scheduler(this.rng(1));
    this.endRng = this.rng(2);
    const codec = createRaftCodec(ENTRIES_CODEC);
    this.invariants = new Invariants({
      codec,
      reporter: {
        fail: (reason) => {
          if (!this.isHistoryRewritten) this.scheduler.fail(new Error(reason));
        },
        counted: (what, times) => this.counted(what, times),
      },
      settings: scenario.node.slot,
      hasSuspends: scenario.hasSuspends,
      corruptsDisks: options.corruptsDisks === true,
      disks: () => this.machines,
      isGone: (id, groupId) =>
        this.machines.some(({ node }) => node?.publishedTopology().isGroupGone(groupId)) ||
        this.placement.pm?.manager.state().tables.every(({ tableId }) => tableId !== id) === true,
      isSurvivor: (groupId, member) =>
        this.machines.some(
          ({ node }) => new Map(node?.publishedTopology().survivors()).get(groupId) === member,
        ),
      trueTime: {
        nowMs: () => EPOCH_MS + this.scheduler.nowMs,
        offMsMax: scenario.wallOffsetMsMax,
        driftMs: () => scenario.driftMax * this.scheduler.nowMs,
        messageMsMax: (scenario.network.unreliable?.strayUsMax ?? 0) / 1000,
        suspendedMs: () => this.suspendedMs,
      },
      leaderElected: (slot) => this.leaderElected(slot),
      messageSent: (groupId, message) => this.onRaftMessage(groupId, message),
    });
    this.scheduler.afterEvent = (owner) => this.checkInvariants(owner);
    this.network = new SimNetwork(this.scheduler, this.rng(3), scenario.network, {
      sent: (_from, _to, stream, message) => this.invariants.sent(stream, message),
      counted: (what) => this.counted(what),
      effect: (owner) => this.machines[Math.floor(owner.ownerId / 1000) - 1]!.effect('network send'),
    });
    const { by, slots, replicas, balanceLeaders, spreadLeaders, machines, autoSplit } = scenario;
    const placement = { nodes: machines, by, slots, replicas, balanceLeaders, spreadLeaders, autoSplit };
    this.placement = scenario.isCarried
      ? new BuiltInPlacement(this.scheduler, seed, placement, this.logOf('pm'), {
          kill: (machine) => this.stopMachine(machine, 'kill'),
          boot: (machine) => this.bootIfDown(machine),
          isPartitioned: (from, to) => this.network.isBlocked(from, to),
        })
      : new SimPlacement(this.scheduler, seed, placement, this.logOf('pm'));
    this.machines = Array.from({ length: machines }, (_, i) => this.machine(i + 1));
    this.faults = new FaultInjector(this);
  }

  /** Returns an independent random source for one purpose, derived from the seed. */
  rng(purpose: number): Random {
    return seededRandom(this.seed, 0x5eed, purpose);
  }

  counted(what: string, times = 1): void {
    this.counters.set(what, (this.counters.get(what) ?? 0) + times);
  }

  /** Number of client commands that succeeded. */
  get replied(): number {
    return this.counters.get('commands done') ?? 0;
  }

  /** Starts all processes, and waits until the tables exist and every slot has a leader. */
  async start(): Promise<void> {
    this.placement.start();
    for (const machine of this.machines) machine.boot();
    const startMsMax =
      this.scenario.network.unreliable === undefined ? START_MS_MAX : UNRELIABLE_START_MS_MAX;
    await this.wait('the cluster to come up', startMsMax, () => this.allHaveLeaders());
    const { asyncTable } = this.scenario;
    if (asyncTable === undefined) return;
    // The built-in PM becomes leader shortly after its slot has elected one.
    await this.wait('a manager', startMsMax, () => this.placement.pm !== undefined);
    const { slots, replicas } = asyncTable;
    const desired = { name: ASYNC_TABLE, slots, replicas, mode: 'async' } as const;
    this.placement.pm!.manager.createTable(desired).catch((reason) => this.scheduler.fail(reason));
    await this.wait('the async table', startMsMax, () => this.tables() === 2 && this.allHaveLeaders());
  }

  /** The built-in PM, or undefined if PM runs as a separate process. */
  get builtInPm(): BuiltInPlacement | undefined {
    return this.placement instanceof BuiltInPlacement ? this.placement : undefined;
  }

  private tables(): number {
    return userTables(this.placement.topology?.tables ?? []).length;
  }

  /** Advances virtual time until the condition holds. A timeout is a liveness failure. */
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

  stopMachine(machine: SimMachine, mode: StopMode): void {
    this.counted(`end ${mode}`);
    if (machine.node?.checkpointer['running'] !== undefined) this.cover('crash during checkpoint');
    if ((machine.node?.snapshots.active ?? 0) > 0) this.cover('crash during snapshot');
    for (const slot of machine.node?.replicas.all ?? [])
      if (isJoint(slot.status.configuration)) this.cover('crash in joint configuration');
    machine.end(mode, this.endRng);
    for (const connection of this.connections.get(machine) ?? []) connection.serverDied();
    this.connections.delete(machine);
  }

  bootIfDown(machine: SimMachine): void {
    if (machine.proc === undefined) machine.boot();
  }

  connect(machineNumber: number, events: ClientEvents, port: Port = 'plain'): ClientConnection | undefined {
    const machine = this.machines[machineNumber - 1]!;
    const { node, proc } = machine;
    if (node === undefined || proc === undefined || node.stopping) return undefined;
    const { network, node: settings } = this.scenario;
    const connection = new ClientConnection(
      {
        scheduler: this.scheduler,
        random: this.endRng,
        proc,
        connectionId: ++this.connectionIds,
        limits: settings.connection,
        delayUsMax: network.delayUsMax,
        open: (own) => node.openSession(own, port),
      },
      events,
    );
    const open = this.connections.get(machine) ?? new Set();
    this.connections.set(machine, open.add(connection));
    return connection;
  }

  /** Returns the group's running replicas. */
  replicasOf(groupId: number): readonly NodeSlot[] {
    return this.machines.flatMap(({ node }) => node?.replicas.get(groupId) ?? []);
  }

  groupIds(): readonly number[] {
    const tables = this.placement.topology?.tables ?? [];
    return tables.flatMap((table) => table.groups.map((group) => group.groupId));
  }

  allHaveLeaders(): boolean {
    const { placement, machines } = this;
    const epoch = placement.topology?.epoch ?? 0;
    if (placement.topology === undefined || this.tables() === 0) return false;
    if (machines.some(({ node }) => node === undefined || node.topology().epoch !== epoch)) return false;
    return this.groupIds().every((groupId) => this.replicasOf(groupId).some((slot) => slot.isLeader));
  }

  /**
   * Returns true if, for every group, both the existing replicas and the leader's configuration match the
   * desired members.
   */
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

  /**
   * Returns true if every group has exactly its desired members and one leader, and all replicas have applied
   * the entire log, and nothing beyond it.
   */
  hasConverged(): boolean {
    if (!this.allHaveLeaders() || !this.allAsDesired()) return false;
    if (this.machines.some(({ node }) => node!.snapshots.active > 0)) return false;
    return this.groupIds().every((groupId) => {
      if (this.replicasOf(groupId).some((slot) => slot.earlyResolution.isAhead)) return false;
      const statuses = this.replicasOf(groupId).map((slot) => ({
        ...slot.status,
        applied: slot.appliedPosition.index,
      }));
      const first = statuses[0]!;
      const leaders = statuses.filter(({ role }) => role === 'leader').length;
      return leaders === 1 && statuses.every((status) => same(status, first) && isSettled(status));
    });
  }

  /** Describes the state of all replicas, for failure reports. */
  describe(): string {
    const lines = this.machines.map((machine) => {
      const { number, nodeId, proc, node } = machine;
      const state =
        proc === undefined ? 'down' : node === undefined ? 'opening' : `up, epoch ${node.topology().epoch}`;
      const slots = [...(node?.replicas.all ?? [])].map((slot) => {
        const { role, term, leader, lastIndex, commitIndex } = slot.status;
        const { index } = slot.appliedPosition;
        const label = `group ${slot.descriptor.groupId}, member ${slot.descriptor.memberId}`;
        const members = JSON.stringify(slot.status.configuration);
        return `  ${label}: ${role}, term ${term}, leader ${leader}, last ${lastIndex}, commit ${commitIndex}, applied ${index}, ${members}`;
      });
      return [`machine ${number}, node ${nodeId}: ${state}`, ...slots].join('\n');
    });
    const groups = this.placement.topology?.tables.flatMap((table) => table.groups) ?? [];
    const desiredSets = groups.map(
      (group) => `group ${group.groupId}: desired members ${desiredMemberIds(group).join(' ')}`,
    );
    return [...lines, ...desiredSets].join('\n');
  }

  cover(path: RarePath): void {
    this.counted(path);
  }

  wasRecentlyPaused(): boolean {
    const untilUs = this.scheduler.running?.pausedUntilUs ?? 0;
    return untilUs > 0 && untilUs + RECENT_PAUSE_US > this.scheduler.nowUs;
  }

  readRequested(requests: object, context: number): void {
    this.invariants.reads.requested(requests, context);
  }

  readServedImmediately(slot: NodeSlot): void {
    this.invariants.reads.servedImmediately(slot);
  }

  readExecuted(slot: NodeSlot, group: RequestBody): void {
    this.invariants.keyRanges.read(slot.descriptor.groupId, slot.state.range, group);
  }

  readIndexKnown(requests: object, context: number, index: number): void {
    this.invariants.reads.indexKnown(requests, context, index);
  }

  /**
   * Total time for which machines were suspended with their monotonic clocks stopped. Slot time may lag by
   * this much.
   */
  get suspendedMs(): number {
    return this.machines.reduce((sum, { clock }) => sum + totalSuspendedMs(clock), 0);
  }

  private leaderElected({ descriptor: { groupId }, status: { term } }: NodeSlot): void {
    if (this.clients.some((client) => client.writesWaiting > 0))
      this.cover('leader changed while a write was pending');
    if (this.transfers.has(`${groupId}/${term}`)) this.cover('transfer completed');
  }

  private onRaftMessage(groupId: number, message: Message): void {
    if (message.kind === 'vote' && message.transfer) this.transfers.add(`${groupId}/${message.term}`);
    if (message.kind !== 'appendReply' || !message.rejected) return;
    if (message.index > 0) this.cover('append rejected and backed off');
    else if (message.hintTerm > 0) this.cover('stale leader notified of newer term');
  }

  /** Runs the invariant checkers on the machine whose event just ran. */
  private checkInvariants(owner: Owner | undefined): void {
    if (owner === undefined) return;
    this.invariants.members.observe(this.placement.topology);
    this.invariants.keyRanges.observe(this.placement.topology);
    this.builtInPm?.observe();
    const machine = this.machines[Math.floor(owner.ownerId / 1000) - 1];
    if (machine?.proc === owner) this.invariants.observe(owner, machine.node?.replicas.all ?? []);
  }

  /** Called when a client learns the outcome of a command. */
  settled(argv: readonly string[], outcome: Outcome): void {
    this.invariants.ledger.settled(argv, outcome);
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
        suspensions: [],
      },
      disk: scenario.disk,
      settings: scenario.node,
      log: () => this.logOf(`node-${number}`),
      observer: (machine) => {
        const { ownerId } = machine.proc!;
        return this.watched(this.invariants.observer(() => ownerId));
      },
      watch: this.options.watch,
      placement: (machine, proc, key, identity, counters) => {
        const options = { name: `node-${number}`, counters, activity: () => machine.activity?.take() };
        return new SimPlacementClient(this.placement, proc, options, key, identity);
      },
      ...(this.builtInPm && { builtInPm: this.builtInPm }),
      commandMs: this.scenario.autoSplit?.commandMs,
      counted: (what) => this.counted(what),
      fatal: (machine, reason) => this.scheduler.fail(fatalError(machine, reason)),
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
    const { logLine } = this.options;
    const line = (level: string) => (message: string, fields?: object) => {
      const [path, isFault] = SIGNIFICANT_LOG_MESSAGES[message] ?? [];
      if (path !== undefined) this.cover(path);
      if (message === 'slot split or merge completed')
        this.counted(`slots ${(fields as { kind: string }).kind}`);
      // A member that was down while its slot absorbed another one needs a snapshot. That is expected.
      const isBehind = String((fields as { damaged?: string } | undefined)?.damaged).startsWith(
        'cannot merge Raft group',
      );
      if (isBehind) this.counted('member behind a merge');
      if (isFault && !isBehind && this.options.expectedFaults?.test(message) !== true)
        this.scheduler.fail(new Error(`${who}: ${message} ${JSON.stringify(fields)}`));
      logLine?.(
        `${this.scheduler.nowMs.toFixed(3)} ${who} ${level} ${message} ${JSON.stringify(fields ?? {})}`,
      );
    };
    return { debug: () => {}, info: line('info'), warn: line('warn'), error: line('error') };
  }
}

/** Log messages that indicate a rare path, or a failure that must never occur in a simulation. */
export const SIGNIFICANT_LOG_MESSAGES: Readonly<
  Record<string, readonly [path: RarePath | undefined, isFault?: boolean]>
> = {
  'planner failed and was disabled': [undefined, true],
  'truncated unacknowledged batch at end of binlog': ['torn tail truncated at recovery'],
  'the binlog is corrupt': [undefined, true],
  'a value log file is corrupt': [undefined, true],
  'replica is corrupt; some of its keys cannot be read': [undefined, true],
  'replica is corrupt; quarantined': [undefined, true],
  'the storage engine is corrupt; replacing it with an empty one': [undefined, true],
  'malformed message from a peer': [undefined, true],
  'replicas have diverged; the minority is quarantined and will be rebuilt': [undefined, true],
  'replicas have diverged and no majority agrees; no replica will be rebuilt': [undefined, true],
  'failed to compute a digest for the consistency check': [undefined, true],
};
const RECENT_PAUSE_US = 2_000_000;
const POLL_US = 10_000;
/**
 * If every third message is seconds late, two machines need many elections before all slots have leaders at
 * the same time.
 */
const UNRELIABLE_START_MS_MAX = 120_000;
const START_MS_MAX = 30_000;

interface Position {
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
}

/** Returns true if the entire log is applied, and Raft knows that it is committed and on this disk. */
function isSettled(status: { applied: number; appliedIndex: number; lastIndex: number }): boolean {
  return status.applied === status.lastIndex && status.appliedIndex === status.lastIndex;
}

function same(a: Position, b: Position): boolean {
  return a.term === b.term && a.lastIndex === b.lastIndex && a.commitIndex === b.commitIndex;
}

function fatalError(machine: SimMachine, reason: unknown): Error {
  invariant(machine.number > 0, 'machine numbers start at 1');
  const error = reason instanceof Error ? reason : new Error(String(reason));
  error.message = `node-${machine.number} stopped: ${error.message}`;
  return error;
}
