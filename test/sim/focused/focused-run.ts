/**
 * One run of a focused scenario: a small cluster, a few hot keys, and a script that injects faults at chosen
 * steps of a protocol. The seed still determines the timing, the operations and the victims.
 *
 * A script runs between the simulator's events. `until` stops right after the event that satisfies its
 * condition, so a script can hit a window that lasts a few microseconds. The simulator's usual invariants and
 * final checks apply, and the clients' history must be strictly serializable.
 */
import type { TableInfo } from '../../../src/cluster/topology.js';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { StreamKind } from '../../../src/rpc/transport/transport.js';
import type { Random } from '../../../src/runtime/random.js';
import { pendingWork } from '../checks/pending-work.js';
import { pick, type Scenario } from '../scenario.js';
import type { SimCluster } from '../sim-cluster.js';
import type { SimMachine, StopMode } from '../sim-machine.js';
import { healAndConverge, newWorkload, verifyFinalState } from '../simulate.js';
import type { StreamFault } from '../stream-faults.js';
import { AppendWorkload } from './append-workload.js';
import { Traffic } from './traffic.js';

export interface FocusedScenario {
  settings(random: Random): Scenario;
  /** The default is the current level. */
  readonly featureLevel?: number;
  /** Number of times that `round` runs. The cluster is healed and idle at the start of each round. */
  readonly rounds: number;
  round(run: FocusedRun): Promise<void>;
}

const RECOVERY_MS_MAX = 30_000;

export class FocusedRun {
  readonly random: Random;
  readonly workload: AppendWorkload;
  readonly traffic: Traffic;
  /** Functions that end the faults of the current round. */
  private readonly activeFaults: (() => void)[] = [];

  constructor(readonly sim: SimCluster) {
    this.random = sim.rng(20);
    this.workload = new AppendWorkload(sim.rng(21), () => sim.history.next());
    this.traffic = new Traffic(sim, sim.rng(22));
  }

  /** Runs all rounds and the final checks. Resolves with the number of undecided keys. */
  async run(scenario: FocusedScenario): Promise<number> {
    const { sim, workload, traffic } = this;
    if (scenario.featureLevel !== undefined) sim.placement.nodeFeatureLevel = scenario.featureLevel;
    await sim.start();
    for (let round = 0; round < scenario.rounds; round++) {
      workload.renewKeys();
      await scenario.round(this);
      await this.recover();
    }
    const undecided = await verifyFinalState(sim, newWorkload(sim, sim.scenario));
    await sim.wait('the final read', RECOVERY_MS_MAX, () => {
      if (traffic.isIdle && !workload.isFullyRead) traffic.send(() => workload.finalRead());
      return workload.isFullyRead;
    });
    workload.check();
    return undecided;
  }

  /** Ends all faults, and waits until every request is complete and the replicas have converged. */
  async recover(): Promise<void> {
    const { sim, traffic } = this;
    traffic.stop();
    for (const end of this.activeFaults.splice(0)) end();
    await healAndConverge(sim);
    const pending = (): string[] => sim.machines.flatMap(({ node }) => pendingWork(node!));
    await sim.wait(
      'all requests to complete',
      RECOVERY_MS_MAX,
      () => traffic.isIdle && pending().length === 0 && sim.hasConverged(),
      () => [...pending(), sim.describe()].join('\n'),
    );
  }

  // --- Time ---

  /** Runs until the condition holds, or for `limitMs`. Resolves with true in the first case. */
  until(condition: () => boolean, limitMs: number): Promise<boolean> {
    const { scheduler } = this.sim;
    return scheduler.runUntil(scheduler.nowUs + Math.ceil(limitMs * 1000), condition);
  }

  /** Like `until`, for a condition that the cluster must reach. */
  async expect(what: string, condition: () => boolean): Promise<void> {
    if (!(await this.until(condition, RECOVERY_MS_MAX)))
      throw new Error(`waited ${RECOVERY_MS_MAX} ms for ${what}\n${this.sim.describe()}`);
  }

  async sleep(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  sleepUpTo(ms: number): Promise<void> {
    return this.sleep(this.random.float() * ms);
  }

  // --- The cluster ---

  get table(): TableInfo {
    return this.sim.placement.topology!.tables[0]!;
  }

  pick<T>(choices: readonly T[]): T {
    return pick(this.random, choices);
  }

  shuffle<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.map(() => left.splice(this.random.below(left.length), 1)[0]!);
  }

  others(...excluded: readonly SimMachine[]): SimMachine[] {
    return this.sim.machines.filter((machine) => !excluded.includes(machine));
  }

  replica(machine: SimMachine, groupId: number): NodeSlot | undefined {
    return machine.node?.replicas.get(groupId);
  }

  /** Returns the machine that leads the group, among `candidates`. */
  leader(groupId: number, candidates = this.sim.machines): SimMachine | undefined {
    return candidates.find((machine) => this.replica(machine, groupId)?.isLeader);
  }

  /** Transfers the group's leadership, and waits until the new leader accepts requests. */
  async moveLeader(groupId: number, to: SimMachine): Promise<void> {
    await this.sim.wait(`machine ${to.number} to lead group ${groupId}`, RECOVERY_MS_MAX, () => {
      const from = this.leader(groupId);
      if (from !== undefined && from !== to) this.replica(from, groupId)!.transferLeadershipTo(to.nodeId);
      return from === to && this.replica(to, groupId)!.isLeaderUpToDate;
    });
  }

  // --- Faults. Each one lasts until the end of the round, unless the script ends it earlier. ---

  /** Records a fault in the run's transcript. Returns a function that ends the fault. */
  fault(description: string, end: () => void = () => {}): () => void {
    const { faults, scheduler } = this.sim;
    faults.transcript.push(`fault at ${(scheduler.nowUs / 1e6).toFixed(6)} s: ${description}`);
    this.activeFaults.push(end);
    return end;
  }

  impair(
    fault: StreamFault,
    streams: readonly StreamKind[],
    from: SimMachine,
    to: readonly SimMachine[] = this.others(from),
  ): () => void {
    const { streamFaults } = this.sim.network;
    const ends = to.flatMap(({ nodeId }) =>
      streams.map((stream) => streamFaults.inject(from.nodeId, nodeId, stream, fault)),
    );
    return this.fault(`${fault} ${streams} from machine ${from.number} to ${numbersOf(to)}`, () => {
      for (const end of ends) end();
    });
  }

  /** Blocks the links between two sets of machines, and breaks their connections immediately. */
  partition(side: readonly SimMachine[], otherSide = this.others(...side)): () => void {
    const { network } = this.sim;
    const links = side.flatMap(({ nodeId: one }) =>
      otherSide.flatMap(({ nodeId: other }) => [[one, other] as const, [other, one] as const]),
    );
    for (const [from, to] of links) {
      network.clog(from, to);
      network.reset(from, to);
    }
    return this.fault(`machines ${numbersOf(side)} cannot reach ${numbersOf(otherSide)}`, () => {
      for (const [from, to] of links) network.heal(from, to);
    });
  }

  crash(machine: SimMachine, mode: StopMode): void {
    this.fault(`machine ${machine.number} crashes (${mode})`);
    this.sim.stopMachine(machine, mode);
  }

  slowDisk(machine: SimMachine, factor: number): void {
    this.fault(`the disk of machine ${machine.number} is ${factor} times slower`);
    machine.diskSlowdown = factor;
  }
}

function numbersOf(machines: readonly SimMachine[]): string {
  return machines.map(({ number }) => number).join(',');
}
