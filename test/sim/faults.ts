/**
 * Injects the planned faults of a run (`fault-plan.ts`), with one method per kind of fault.
 *
 * If a fault cannot be injected, for example because its machine is down, it is retried a few times and then
 * skipped. Each injected fault adds a line to the run's transcript. `heal` ends all faults.
 */
import type { NodeSlot } from '../../src/node/node-slot.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { changeSlots, startRandomOperation } from './admin-operations.js';
import type { FaultKind, PlannedFault } from './fault-plan.js';
import { MISROUTINGS, misroute } from './misrouting.js';
import { type Partition, randomPartition } from './partitions.js';
import { pick } from './scenario.js';
import type { SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import type { SimMachine, StopMode } from './sim-machine.js';

/** The inputs of one fault injection. */
interface FaultContext {
  readonly fault: PlannedFault;
  readonly machine: SimMachine;
  readonly random: Random;
}

/** A crash that triggers at a future I/O operation of its machine. */
interface ArmedCrash {
  readonly fault: PlannedFault;
  readonly machine: SimMachine;
  readonly effect: string;
  readonly mode: StopMode;
  left: number;
}

/**
 * Returns a description of the injected fault, or undefined if it could not be injected. Returns `later` if
 * the fault records itself when it triggers.
 */
type Injector = (context: FaultContext) => string | 'later' | undefined;

const POWER_FAILURE_MODES: readonly StopMode[] = ['drop', 'torn', 'scattered'];
/** Replica counts that an operator may request. PM rejects a count above the number of nodes. */
const REPLICA_COUNTS = [1, 3, 5];
const END_MODES: readonly StopMode[] = ['kill', ...POWER_FAILURE_MODES];
/** Mostly power failures, because killing only the process loses no data. */
const ARMED_CRASH_MODES: readonly StopMode[] = [...POWER_FAILURE_MODES, ...END_MODES];
/** The effects at which a crash is most dangerous. The empty string matches any effect. */
const CRASH_EFFECTS = [
  'file sync',
  'file sync',
  'file sync',
  'file append',
  'engine write synced',
  'engine write',
  'network send',
  'file syncDirectory',
  'file remove',
  'file rename',
  '',
];
const ATTEMPTS_MAX = 5;
const ATTEMPT_EVERY_US = 500_000;
const FLAP_US_MIN = 50_000;

export class FaultInjector {
  /** Descriptions of the injected faults, in order. */
  readonly transcript: string[] = [];
  injected = 0;
  private active = false;
  private armedCrashes: ArmedCrash[] = [];
  /** Functions that end the misrouting of a node. */
  private readonly misrouted: (() => void)[] = [];
  private readonly injectors: Readonly<Record<FaultKind, Injector>> = {
    crash: ({ fault, machine, random }) => this.crash(fault, machine, pick(random, END_MODES)),
    crashAtEffect: (context) => this.armCrash(context),
    crashAll: (context) => this.crashAll(context),
    stop: (context) => this.stop(context),
    partition: (context) => this.partition(context),
    flap: (context) => this.flap(context),
    clog: (context) => this.clog(context),
    reset: (context) => this.reset(context),
    pause: (context) => this.pause(context, true),
    block: (context) => this.pause(context, false),
    clockJump: (context) => this.clockJump(context),
    placement: (context) => this.placement(context),
    disconnect: (context) => this.disconnect(context),
    transfer: (context) => this.transfer(context),
    checkpoint: (context) => this.checkpoint(context),
    diskFull: (context) => this.diskFull(context),
    slowDisk: (context) => this.slowDisk(context),
    membership: (context) => this.membership(context),
    slots: ({ random }) => changeSlots(this.sim.placement, random),
    sleep: (context) => this.sleep(context),
    misroute: (context) => this.misroute(context),
  };

  constructor(private readonly sim: SimCluster) {}

  start(plan: readonly PlannedFault[]): void {
    this.active = true;
    for (const fault of plan) this.after(fault.atUs, () => this.inject(fault));
  }

  /** Injects one fault in the next event. It is skipped if it has no target then. */
  injectNow(fault: PlannedFault): void {
    this.active = true;
    this.after(0, () => this.inject(fault, 1));
  }

  /** Stops injecting faults, undoes all active ones, and restarts every machine that is down. */
  heal(): void {
    this.active = false;
    this.armedCrashes = [];
    const { sim } = this;
    sim.network.healAll();
    for (const end of this.misrouted.splice(0)) end();
    if (sim.placement.pm === undefined) sim.placement.start();
    for (const machine of sim.machines) {
      machine.proc?.wakeUp();
      machine.fillDisk(undefined);
      machine.diskSlowdown = 1;
      sim.bootIfDown(machine);
    }
  }

  /** Called before each effect. Returns true if an armed crash has killed the machine. */
  beforeEffect(machine: SimMachine, kind: string): boolean {
    for (const armed of this.armedCrashes) {
      const { fault, effect, mode } = armed;
      if (armed.machine !== machine || !kind.startsWith(effect) || armed.left-- > 0) continue;
      this.armedCrashes.splice(this.armedCrashes.indexOf(armed), 1);
      this.record(fault, `${this.crash(fault, machine, mode)} before ${kind}`);
      return true;
    }
    return false;
  }

  /** Injects a fault, and retries a few times if it has no target. */
  private inject(fault: PlannedFault, attemptsLeft = ATTEMPTS_MAX): void {
    const random = seededRandom(fault.rng, 0xfa17);
    const description = this.injectors[fault.kind]({ fault, machine: this.machineOf(fault, random), random });
    if (description === undefined && attemptsLeft > 1)
      this.after(ATTEMPT_EVERY_US, () => this.inject(fault, attemptsLeft - 1));
    if (description !== undefined && description !== 'later') this.record(fault, description);
  }

  private machineOf(fault: PlannedFault, random: Random): SimMachine {
    const leads = ({ node }: SimMachine): boolean =>
      [...(node?.replicas.all ?? [])].some((slot) => slot.isLeader);
    const leaders = fault.atLeader ? this.sim.machines.filter(leads) : [];
    return leaders.length > 0 ? pick(random, leaders) : this.sim.machines[fault.machine - 1]!;
  }

  private record({ number, kind, durationUs }: PlannedFault, description: string): void {
    this.injected++;
    this.sim.counted(`fault ${kind}`);
    const at = (this.sim.scheduler.nowUs / 1e6).toFixed(3);
    this.transcript.push(`fault ${number} at ${at} s: ${description} (${(durationUs / 1e6).toFixed(3)} s)`);
  }

  private crash(fault: PlannedFault, machine: SimMachine, mode: StopMode): string | undefined {
    if (machine.proc === undefined) return undefined;
    this.sim.stopMachine(machine, mode);
    this.after(fault.durationUs, () => this.sim.bootIfDown(machine));
    return `machine ${machine.number} crashes (${mode})`;
  }

  private armCrash({ fault, machine, random }: FaultContext): 'later' {
    const effect = pick(random, CRASH_EFFECTS);
    this.armedCrashes.push({
      fault,
      machine,
      effect,
      mode: pick(random, ARMED_CRASH_MODES),
      left: random.below(12),
    });
    return 'later';
  }

  /** Cuts the power of all machines at once. */
  private crashAll({ fault, random }: FaultContext): string | undefined {
    const mode = pick(random, POWER_FAILURE_MODES);
    const injected = this.sim.machines.filter((machine) => this.crash(fault, machine, mode) !== undefined);
    return injected.length === 0 ? undefined : `all machines lose power (${mode})`;
  }

  /** Stops a node gracefully: transfers its leaderships and closes it. */
  private stop({ fault, machine }: FaultContext): string | undefined {
    const { node, proc } = machine;
    if (node === undefined || proc === undefined || node.stopping) return undefined;
    const close = async (): Promise<void> => {
      await node.transferLeaderships(200);
      await node.close();
      // Use a separate event, because a process must not be killed in the middle of its own event.
      this.sim.scheduler.after(1, 'node stopped', proc, () => {
        this.crash(fault, machine, 'kill');
        if (!this.active) this.sim.bootIfDown(machine);
      });
    };
    close().catch((reason) => {
      if (proc.alive) this.sim.scheduler.fail(reason);
    });
    return `machine ${machine.number} is stopped`;
  }

  private partition({ fault, machine, random }: FaultContext): string | undefined {
    const partition = this.choosePartition(machine, random);
    if (partition === undefined) return undefined;
    this.applyPartition(partition);
    this.after(fault.durationUs, () => this.healPartition(partition));
    return describePartition(partition, 'partition');
  }

  /** Repeatedly applies and heals a partition, at about the pace of elections. */
  private flap({ fault, machine, random }: FaultContext): string | undefined {
    const partition = this.choosePartition(machine, random);
    if (partition === undefined) return undefined;
    const { electionTimeoutMs } = this.sim.scenario.node.slot.raft;
    const periodUs = Math.max(FLAP_US_MIN, Math.floor(electionTimeoutMs * 500 * (1 + random.below(4))));
    for (let atUs = 0; atUs <= fault.durationUs; atUs += 2 * periodUs) {
      this.after(atUs, () => this.applyPartition(partition));
      this.after(atUs + periodUs, () => this.healPartition(partition));
    }
    return `${describePartition(partition, 'flapping')}, every ${periodUs} us`;
  }

  /** Delays all traffic on some links, without dropping messages or breaking connections. */
  private clog({ fault, machine, random }: FaultContext): string | undefined {
    const partition = this.choosePartition(machine, random);
    if (partition === undefined) return undefined;
    for (const [from, to] of partition.links) this.sim.network.clog(from, to);
    this.after(fault.durationUs, () => this.healPartition(partition));
    return describePartition(partition, 'clogged');
  }

  private reset({ machine: { nodeId }, random }: FaultContext): string | undefined {
    const others = this.others(nodeId);
    for (const other of others) {
      if (random.below(2) === 0) this.sim.network.reset(nodeId, other);
      if (random.below(2) === 0) this.sim.network.reset(other, nodeId);
    }
    return others.length === 0 ? undefined : `connections of node ${nodeId} are reset`;
  }

  /**
   * Pauses a process. If `silent` is true, it also stops responding to keepalives; otherwise only its event
   * loop is blocked.
   */
  private pause({ fault, machine }: FaultContext, silent: boolean): string | undefined {
    const { proc, nodeId } = machine;
    if (proc === undefined) return undefined;
    proc.pause(fault.durationUs);
    if (silent) this.sim.network.silence(nodeId, fault.durationUs);
    return `machine ${machine.number} ${silent ? 'is paused' : 'has its event loop blocked'}`;
  }

  /**
   * Suspends the machine, including its monotonic clock, as when a laptop is closed or a virtual machine is
   * migrated.
   */
  private sleep({ fault, machine: { proc, number, nodeId } }: FaultContext): string | undefined {
    if (proc === undefined) return undefined;
    proc.suspend(fault.durationUs);
    this.sim.network.silence(nodeId, fault.durationUs);
    return `machine ${number} is suspended`;
  }

  private clockJump({ machine, random }: FaultContext): string {
    const { clock } = machine;
    clock.wallOffsetMs = (random.float() * 2 - 1) * this.sim.scenario.wallOffsetMsMax;
    return `the wall clock of machine ${machine.number} is off by ${clock.wallOffsetMs.toFixed(0)} ms`;
  }

  private placement({ fault }: FaultContext): string | undefined {
    const { placement } = this.sim;
    if (placement.pm === undefined) return undefined;
    placement.crash();
    this.after(fault.durationUs, () => {
      if (placement.pm === undefined) placement.start();
    });
    return 'PM crashes';
  }

  private disconnect({ random }: FaultContext): string | undefined {
    const client = pick<SimClient | undefined>(random, this.sim.clients);
    return client?.disconnect() ? 'a client loses its connection' : undefined;
  }

  private transfer({ machine, random }: FaultContext): string | undefined {
    const led = [...(machine.node?.replicas.all ?? [])].filter((slot) => slot.isLeader);
    const slot = pick<NodeSlot | undefined>(random, led);
    const to = pick(random, this.sim.machines).nodeId;
    return slot?.transferLeadershipTo(to)
      ? `leadership of group ${slot.descriptor.groupId} is transferred to node ${to}`
      : undefined;
  }

  private checkpoint({ machine }: FaultContext): string | undefined {
    if (machine.node === undefined) return undefined;
    void machine.node.checkpointer.runRound();
    return `a checkpoint on machine ${machine.number}`;
  }

  /** Reduces the free space to a low level, to the reserve, or to nothing. */
  private diskFull({ fault, machine, random }: FaultContext): string | undefined {
    if (machine.proc === undefined) return undefined;
    const share = pick(random, [0.75, 0.4, 0.02, 0]);
    machine.fillDisk(share);
    this.after(fault.durationUs, () => machine.fillDisk(undefined));
    return `free space on machine ${machine.number} drops to ${share} times the low watermark`;
  }

  private slowDisk({ fault, machine, random }: FaultContext): string {
    machine.diskSlowdown = pick(random, [10, 100, 500]);
    this.after(fault.durationUs, () => {
      machine.diskSlowdown = 1;
    });
    return `the disk of machine ${machine.number} is ${machine.diskSlowdown} times slower`;
  }

  /** Changes a table's replica count, even if an earlier change is still in progress, or moves replicas. */
  private membership({ random }: FaultContext): string | undefined {
    const { pm, topology } = this.sim.placement;
    if (pm === undefined) return undefined;
    if (random.below(2) === 0) return startRandomOperation(this.sim.placement, random);
    const replicas = pick(random, REPLICA_COUNTS);
    const names = topology?.tables.map(({ name }) => name) ?? [];
    const table = names.length > 1 ? pick(random, names) : 'default';
    // The request may be rejected, or its reply lost with PM. Either outcome is fine.
    pm.manager.setReplicas(table, replicas).catch(() => {});
    return `table ${table} is set to ${replicas} replicas`;
  }

  private misroute({ fault, machine: { node, number }, random }: FaultContext): string | undefined {
    if (node === undefined) return undefined;
    const kind = pick(random, MISROUTINGS);
    const end = misroute(node, kind, this.sim.invariants.keyRanges.history, random);
    this.misrouted.push(end);
    this.after(fault.durationUs, end);
    return `machine ${number} routes by a wrong topology: ${kind}`;
  }

  private choosePartition({ nodeId }: SimMachine, random: Random): Partition | undefined {
    return nodeId === 0 ? undefined : randomPartition(random, nodeId, this.others(nodeId));
  }

  private applyPartition({ links }: Partition): void {
    for (const [from, to] of links) this.sim.network.partition(from, to);
  }

  private healPartition({ links }: Partition): void {
    for (const [from, to] of links) this.sim.network.heal(from, to);
  }

  private others(nodeId: number): number[] {
    return this.sim.machines.map((machine) => machine.nodeId).filter((id) => id !== nodeId && id !== 0);
  }

  /** Schedules a callback that is skipped once the faults are healed. */
  private after(us: number, run: () => void): void {
    this.sim.scheduler.after(us, 'fault', undefined, () => {
      if (this.active) run();
    });
  }
}

function describePartition({ shape, links }: Partition, what: string): string {
  return `${what}, ${shape}: ${links.map(([from, to]) => `${from}>${to}`).join(' ')}`;
}
