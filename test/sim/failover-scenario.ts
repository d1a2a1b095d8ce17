/**
 * The failover scenario (`--failover`), which tests exactly-once forwarding (docs/internals/failover.md). Leaders
 * fail one at a time while clients on every node have pipelines in flight, sometimes during a split or merge.
 *
 * Every fault leaves a quorum and ends within the request timeout, so any error, and any closed connection on
 * a node that stays up, is avoidable and fails the run. The exception is one seed in three, in which replicas also
 * lose their retained replies. UNCERTAIN is then allowed, but a command must still never run twice.
 */
import type { Random } from '../../src/runtime/random.js';
import { areOperationsDone } from './admin-operations.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { FailoverWorkload } from './failover-workload.js';
import { type CoverageMinimums, pick, type Scenario } from './scenario.js';
import { type NextAction, SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import type { SimMachine } from './sim-machine.js';
import { type RunOptions, type RunResult, runSimulation } from './simulate.js';

export const FAILOVER_MINIMUMS: CoverageMinimums = { replies: 20, faults: 3, dataLossFraction: 0 };

const FAULTS = 3;
const FAULT_US_MAX = 700_000;
const PAUSE_EXTENSION_US = 100_000;
const SETTLE_MS_MAX = 20_000;
/** The commands that each client sends around one fault. */
const COMMANDS_PER_FAULT = 30;
const FAULT_KINDS = [
  'kill',
  'power',
  'pause',
  'isolate',
  'one link',
  'reset',
  'reset',
  'transfer',
  'lost replies',
  'lost replies',
  'slow commit',
] as const;
/** Makes a commit take longer than several rounds of queries for a write's outcome. */
const DISK_SLOWDOWN = 300;

export function simulateFailover(
  seed: number,
  { logLine }: Pick<RunOptions, 'logLine'> = {},
): Promise<RunResult> {
  const losesReplies = seed % 3 === 0;
  const { node, network, disk } = FAULT_FREE_SCENARIO;
  const requestTimeoutMs = 5000;
  const scenario: Scenario = {
    ...FAULT_FREE_SCENARIO,
    machines: seed % 4 === 0 ? 4 : 3,
    slots: seed % 5 < 2 ? 1 : 2,
    node: {
      ...node,
      tickMs: 25,
      nodeHeartbeat: { heartbeatMs: 100, peerSilenceMs: 300 },
      router: { requestTimeoutMs, noLeaderTimeoutMs: requestTimeoutMs },
      binlog: { ...node.binlog, segmentBytes: 256 * 1024 },
      slot: {
        ...node.slot,
        requestTimeoutMs,
        raft: { ...node.slot.raft, memoryBytesMax: 1 << 20, reads: seed % 7 < 4 ? 'lease' : 'index' },
        retainedReplyBytes: losesReplies && seed % 2 === 0 ? 400 : 1 << 20,
      },
    },
    // A slow message or sync lets a query overtake the write that it asks about.
    network: { ...network, slowEvery: 20, slowUsMax: 60_000 },
    disk: { ...disk, slowSyncEvery: 30, slowSyncUsMax: 60_000 },
  };
  return runSimulation({ seed, scenario, ...(logLine && { logLine }) }, (sim) =>
    new FailoverScenario(sim, losesReplies).run(),
  );
}

class FailoverScenario {
  private readonly random: Random;
  /** The commands that each client may still send. */
  private readonly budgets: number[] = [];
  /** The machines that have been stopped during the current fault. */
  private readonly stopped = new Set<number>();

  constructor(
    private readonly sim: SimCluster,
    private readonly losesReplies: boolean,
  ) {
    this.random = sim.rng(60);
  }

  async run(): Promise<number> {
    const { sim } = this;
    await sim.start();
    for (const { number } of [...sim.machines, ...sim.machines]) this.addClient(number);
    for (let fault = 0; fault < FAULTS; fault++) {
      await this.settle();
      this.stopped.clear();
      if (this.random.below(3) === 0) await this.startSplitOrMerge();
      this.budgets.fill(COMMANDS_PER_FAULT);
      for (const client of sim.clients) client.skipPause();
      await this.pass(this.random.below(30_000));
      await this.injectFault();
    }
    await this.settle();
    return 0;
  }

  private addClient(machine: number): void {
    const { sim, budgets } = this;
    const at = budgets.push(0) - 1;
    const random = sim.rng(100 + at);
    const workload = new FailoverWorkload({
      random,
      onFailure: (argv, error) => this.onFailure(machine, argv, error),
    });
    const next = (session: string): NextAction =>
      budgets[at]!-- > 0 || workload.isInTransaction
        ? workload.next(session)
        : { againAtUs: sim.scheduler.nowUs + SETTLE_MS_MAX * 1000 };
    const settings = { pipeline: pick(random, [1, 8, 30]), thinkUsMax: 4000 };
    const client = new SimClient(at + 1, machine, sim, random, settings, next);
    sim.clients.push(client);
    client.start();
  }

  private onFailure(machine: number, argv: readonly string[], error: string | undefined): void {
    if (error === undefined && this.stopped.has(machine)) return;
    if (!this.losesReplies)
      throw new Error(
        `avoidable error on machine ${machine}: ${argv.join(' ')}: ${error ?? 'connection closed'}`,
      );
    if (error?.startsWith('UNCERTAIN')) this.sim.counted('uncertain after replies were lost');
  }

  /** Starts a split or merge, and returns when a leader has paused its writes for it. */
  private async startSplitOrMerge(): Promise<void> {
    const { sim } = this;
    const { manager } = sim.placement.pm!;
    const slots = manager.state().tables[0]!.slots === 1 ? 2 : 1;
    manager.operations.setSlots('default', slots).catch((reason) => sim.scheduler.fail(reason));
    const hasStarted = (): boolean =>
      sim.groupIds().some((groupId) => sim.replicasOf(groupId).some(({ splitMerge }) => splitMerge.isBusy));
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 3_000_000, hasStarted);
    sim.counted('failover during a split or merge');
  }

  private async injectFault(): Promise<void> {
    const { sim, random } = this;
    const leaders = sim.machines.filter(({ node }) => [...node!.replicas.all].some((slot) => slot.isLeader));
    const victim = pick(random, leaders.length > 0 ? leaders : sim.machines);
    const others = sim.machines.filter((machine) => machine !== victim);
    const kind = pick(random, FAULT_KINDS);
    const durationUs = random.below(FAULT_US_MAX);
    sim.faults.transcript.push(
      `at ${sim.scheduler.nowMs} ms: ${kind}, machine ${victim.number}, ${durationUs} us`,
    );
    sim.counted(`fault ${kind}`);
    const cutOff = kind === 'isolate' ? others : kind === 'one link' ? [pick(random, others)] : [];
    const links = cutOff.flatMap(({ nodeId }) => [
      [victim.nodeId, nodeId] as const,
      [nodeId, victim.nodeId] as const,
    ]);
    for (const [from, to] of links) sim.network.partition(from, to);
    if (kind === 'kill' || kind === 'power') this.stop(victim, kind === 'kill' ? 'kill' : 'drop');
    if (kind === 'pause') victim.proc!.pause(durationUs + 1);
    if (kind === 'lost replies') await this.killWithRepliesInFlight(victim, pick(random, others));
    if (kind === 'slow commit') await this.resetDuringCommit(victim, others);
    if (kind === 'reset') for (const { nodeId } of others) sim.network.reset(nodeId, victim.nodeId);
    if (kind === 'transfer')
      for (const slot of victim.node!.replicas.all) slot.transferLeadershipTo(pick(random, others).nodeId);
    if (this.losesReplies) await this.restartAfterCheckpoint(pick(random, sim.machines));
    await this.pass(durationUs);
    // The other nodes must not depend on the return of the failed one.
    if (kind !== 'one link' && !this.losesReplies && random.below(2) === 0)
      await this.waitForClients(others, () => kind === 'pause' && victim.proc!.pause(PAUSE_EXTENSION_US));
    for (const [from, to] of links) sim.network.heal(from, to);
    sim.bootIfDown(victim);
  }

  /** The leader goes on committing one node's writes for a while, but that node never gets the replies. */
  private async killWithRepliesInFlight(leader: SimMachine, { nodeId }: SimMachine): Promise<void> {
    this.sim.network.clog(leader.nodeId, nodeId);
    await this.pass(this.random.below(80_000));
    this.stop(leader, 'kill');
    this.sim.network.reset(nodeId, leader.nodeId);
    this.sim.network.heal(leader.nodeId, nodeId);
  }

  /** The leader stays in office, and is asked about writes that it has logged but not committed. */
  private async resetDuringCommit(leader: SimMachine, others: readonly SimMachine[]): Promise<void> {
    for (const machine of others) machine.diskSlowdown = DISK_SLOWDOWN;
    await this.pass(30_000);
    // If all followers lost their connections, they would elect another leader.
    this.sim.network.reset(pick(this.random, others).nodeId, leader.nodeId);
    await this.pass(100_000);
    for (const machine of others) machine.diskSlowdown = 1;
  }

  /** The restarted replicas do not apply the checkpointed entries again, so they lack those replies. */
  private async restartAfterCheckpoint(machine: SimMachine): Promise<void> {
    void machine.node?.checkpointer.runRound();
    await this.pass(this.random.below(15_000));
    if (machine.proc !== undefined) this.stop(machine, 'kill');
    machine.boot();
  }

  private stop(machine: SimMachine, mode: 'kill' | 'drop'): void {
    this.stopped.add(machine.number);
    this.sim.stopMachine(machine, mode);
  }

  private async waitForClients(
    machines: readonly SimMachine[],
    onPoll = (): unknown => undefined,
  ): Promise<void> {
    const { sim, budgets } = this;
    const isDone = (client: SimClient, at: number): boolean =>
      (client.idle && budgets[at]! <= 0) || !machines.includes(sim.machines[at % sim.machines.length]!);
    await sim.wait('the clients to get their replies', SETTLE_MS_MAX, () => {
      onPoll();
      return sim.clients.every(isDone);
    });
  }

  private async settle(): Promise<void> {
    const { sim } = this;
    await this.waitForClients(sim.machines);
    const isConnected = ({ node, nodeId }: SimMachine): boolean =>
      sim.machines.every((other) => other.nodeId === nodeId || node!.isReachable(other.nodeId));
    const isHealthy = (): boolean =>
      areOperationsDone(sim.placement) && sim.hasConverged() && sim.machines.every(isConnected);
    await sim.wait('the cluster to recover', SETTLE_MS_MAX, isHealthy);
  }

  private async pass(us: number): Promise<void> {
    await this.sim.scheduler.runUntil(this.sim.scheduler.nowUs + us);
  }
}
