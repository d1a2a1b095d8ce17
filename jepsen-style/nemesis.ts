/**
 * The nemesis (Jepsen's term for the fault injector). The fault schedule depends only on the seed, and is
 * printed before the run.
 *
 * The schedule fixes the time and kind of each fault. Its target, the node that leads the most slots, is
 * looked up at injection time. Between faults, the cluster stays healthy for at least as long as it was
 * degraded, because a cluster that is always down reveals no bugs. Each fault is recorded in the history, so
 * that the validity check can count the operations acknowledged between faults.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Random, seededRandom } from '../src/runtime/random.js';
import { waitUntil } from '../testkit/processes.js';
import { FAULT_HEALED } from './checkers/uncertain.js';
import { FAULT_INJECTED } from './checkers/validity.js';
import { NODE_RESUMED } from './checkers/wake-reads.js';
import { type Cluster, nodeName } from './cluster.js';
import type { Pacer } from './pacer.js';
import type { Recorder } from './recorder.js';

export const NEMESES = [
  'none',
  'kill',
  'sever',
  'pause',
  'block',
  'reset',
  'part',
  'mixed',
  'power',
] as const;
export type NemesisName = (typeof NEMESES)[number];

export interface Fault {
  readonly kind:
    | 'kill-leader'
    | 'kill-all'
    | 'sever-leader'
    | 'pause-leader'
    | 'block-leader'
    | 'reset-leader'
    | 'part-leader'
    | 'cut-leader'
    | 'cut-majority'
    | 'cut-all';
  readonly atMs: number;
  /** Time from the injection to the restart, the resumption or the last reset. */
  readonly downMs: number;
  /**
   * For a pause, resets the connections to the node just before it resumes, so that it does not learn of a
   * new leader right away. For a partition, drops the traffic that was held back.
   */
  readonly isDeaf?: boolean;
}

/** The faults of a mixed run, used in rotation. `MIXED_MS` is the time for each, including recovery. */
const MIXED = ['kill', 'pause', 'part'] as const;
const MIXED_MS = 20_000;

const LEADER_FAULTS = 6;
/** Used in rotation. */
const POWER_FAILURES = ['cut-leader', 'cut-majority', 'cut-all'] as const;
/** Time for one power failure, including the restart and the verification. */
const POWER_FAILURE_INTERVAL_MS = 6000;
const POWER_OFF_MS_MAX = 1500;
/** No faults are injected in the first tenth of a run. */
const QUIET_SHARE = 0.1;
const DOWN_MS_MIN = 300;
const DOWN_MS_MAX = 2500;
/**
 * How long a leader is severed before it is killed. Shorter than an election timeout, so that it remains the
 * leader.
 */
const SEVERED_MS = 300;
/** Shorter than it takes to reconnect a stream and deliver much data. */
const SEVER_EVERY_MS = 5;
/** Maximum fraction of a fault's interval for which the fault is active. The rest is for recovery. */
const DOWN_SHARE = 0.4;
/**
 * Longer than a lease and an election timeout, so that the node is deposed but still believes that it leads
 * when it resumes.
 */
const PAUSE_MS_MIN = 5000;
const PAUSE_MS_MAX = 7000;
const QUIET_MS_MIN = 1500;
/**
 * Maximum extra wait for the clients to make enough progress. After that the faults continue, and the run is
 * invalid.
 */
const PROGRESS_WAIT_MS_MAX = 10_000;
const RESUME_MARGIN_MS = 20;
/** Too short for the peers to reestablish their streams before the node resumes. */
const RESET_BEFORE_RESUME_MS = 80;
/** Range of the interval between resets. It spans the time needed to reconnect and to elect a leader. */
const RESET_EVERY_MS_MIN = 20;
const RESET_EVERY_MS_MAX = 600;

/**
 * Returns the fault schedule. `count` is the number of faults that target a leader; the default depends on
 * the nemesis.
 */
export function planFaults(
  nemesis: NemesisName,
  seed: number,
  timeMs: number,
  count?: number,
): readonly Fault[] {
  if (nemesis === 'none') return [];
  const random = seededRandom(seed);
  if (nemesis === 'power') return planPowerFailures(random, timeMs);
  if (nemesis === 'mixed') return planMixed(random, timeMs, count);
  const firstMs = timeMs * QUIET_SHARE;
  const isPause = nemesis === 'pause' || nemesis === 'block' || nemesis === 'part';
  const usual = isPause ? pausesWithin(timeMs - firstMs) : LEADER_FAULTS;
  const atLeaders = count ?? usual;
  const faultCount = atLeaders + (nemesis === 'kill' ? 1 : 0);
  const intervalMs = (timeMs - firstMs) / faultCount;
  const isKill = nemesis === 'kill' || nemesis === 'sever';
  const downMsMax = Math.min(isKill ? DOWN_MS_MAX : PAUSE_MS_MAX, intervalMs * DOWN_SHARE);
  const downMsMin = Math.min(isPause ? PAUSE_MS_MIN : DOWN_MS_MIN, downMsMax);
  return Array.from({ length: faultCount }, (_, index) => ({
    kind: kindOf(nemesis, index < atLeaders),
    atMs: Math.round(firstMs + intervalMs * (index + random.float() * 0.2)),
    downMs: Math.round(downMsMin + random.float() * (downMsMax - downMsMin)),
    ...(isPause ? { isDeaf: index % 2 === 0 } : {}),
  }));
}

/**
 * Plans one power failure per six seconds of the run. The times are nominal, because each round waits for the
 * previous one to finish.
 */
function planPowerFailures(random: Random, timeMs: number): readonly Fault[] {
  return Array.from({ length: Math.max(1, Math.floor(timeMs / POWER_FAILURE_INTERVAL_MS)) }, (_, index) => ({
    kind: POWER_FAILURES[index % POWER_FAILURES.length]!,
    atMs: index * POWER_FAILURE_INTERVAL_MS,
    downMs: Math.round(DOWN_MS_MIN + random.float() * (POWER_OFF_MS_MAX - DOWN_MS_MIN)),
  }));
}

function planMixed(random: Random, timeMs: number, count?: number): readonly Fault[] {
  const faultCount = count ?? Math.max(MIXED.length, Math.floor(timeMs / MIXED_MS));
  const intervalMs = timeMs / faultCount;
  return Array.from({ length: faultCount }, (_, index) => {
    const nemesis = MIXED[index % MIXED.length]!;
    const [min, max] = nemesis === 'kill' ? [DOWN_MS_MIN, DOWN_MS_MAX] : [PAUSE_MS_MIN, PAUSE_MS_MAX];
    return {
      kind: `${nemesis}-leader` as const,
      atMs: Math.round(intervalMs * (index + QUIET_SHARE + random.float() * 0.2)),
      downMs: Math.round(Math.min(min + random.float() * (max - min), intervalMs * DOWN_SHARE)),
      isDeaf: Math.floor(index / MIXED.length) % 2 === 0,
    };
  });
}

/**
 * Returns how many full-length pauses fit. A pause that is too short to trigger an election tests nothing.
 */
function pausesWithin(timeMs: number): number {
  return Math.min(LEADER_FAULTS, Math.max(1, Math.floor((timeMs * DOWN_SHARE) / PAUSE_MS_MAX)));
}

function kindOf(nemesis: Exclude<NemesisName, 'power' | 'mixed'>, isAtLeader: boolean): Fault['kind'] {
  if (nemesis !== 'kill' && nemesis !== 'none') return `${nemesis}-leader`;
  return isAtLeader ? 'kill-leader' : 'kill-all';
}

export function formatFault(fault: Fault): string {
  const [at, down] = [fault.atMs, fault.downMs].map((ms) => (ms / 1000).toFixed(2));
  return `at ${at} s ${fault.kind}, for ${down} s${fault.isDeaf ? ', pending traffic is dropped' : ''}`;
}

export class Nemesis {
  private acknowledgedAtLastFault = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly recorder: Recorder,
    private readonly print: (line: string) => void,
    /** Source of the random choices made while a fault is active. */
    private readonly random: Random = seededRandom(0),
    private readonly pacer?: Pacer,
  ) {}

  /**
   * Injects all faults. Resolves when the last one is healed and every node replies, and rejects if a node
   * never does.
   *
   * Before each fault and after the last, it waits for `betweenFaultsMin` acknowledged operations, because on
   * a busy machine the schedule alone leaves the clients too little time.
   */
  async run(faults: readonly Fault[], betweenFaultsMin: number): Promise<void> {
    const hasEnoughProgress = (): boolean =>
      this.recorder.counts.acknowledged - this.acknowledgedAtLastFault >= betweenFaultsMin;
    const startMs = performance.now();
    for (const [at, fault] of faults.entries()) {
      await sleep(Math.max(0, fault.atMs - (performance.now() - startMs)));
      await waitUntil(hasEnoughProgress, PROGRESS_WAIT_MS_MAX);
      const brokenAtMs = performance.now();
      await this.inject(fault);
      // On a slow machine, recovery may take longer than the schedule allows for.
      const brokenMs = performance.now() - brokenAtMs;
      const plannedMs = (faults[at + 1]?.atMs ?? fault.atMs) - fault.atMs;
      await sleep(Math.max(QUIET_MS_MIN, Math.min(brokenMs, plannedMs / 2)));
    }
    await waitUntil(hasEnoughProgress, PROGRESS_WAIT_MS_MAX);
  }

  /** Injects one fault. Resolves when it is healed and every node replies. */
  async inject(fault: Fault): Promise<void> {
    const victims = await this.victimsOf(fault);
    const names = victims.map(nodeName);
    await this.pacer?.startBurst();
    this.print(`${fault.kind}: ${names.join(', ')} for ${fault.downMs} ms`);
    this.recorder.fault(
      FAULT_INJECTED,
      `${fault.kind} ${names.join(' ')}`,
      victims.length === 1 ? victims[0]! : 0,
    );
    this.acknowledgedAtLastFault = this.recorder.counts.acknowledged;
    await this.injectAndHeal(fault, victims);
    const unresponsive = await this.cluster.unresponsiveNodes();
    if (unresponsive.length > 0)
      throw new Error(`these nodes did not recover after ${fault.kind}: ${unresponsive}`);
    this.recorder.fault(FAULT_HEALED, names.join(' '));
  }

  private async injectAndHeal(fault: Fault, victims: readonly number[]): Promise<void> {
    const [victim] = victims as [number, ...number[]];
    const { kind, downMs } = fault;
    switch (kind) {
      case 'pause-leader':
        this.cluster.pause(nodeName(victim));
        await this.waitOutPause(fault, victim, downMs);
        return this.cluster.resume(nodeName(victim));
      case 'block-leader':
        // The reply to DEBUG SLEEP comes too late to mark the resumption: replies to other clients are
        // already in flight by then.
        await Promise.all([
          this.cluster.block(victim, downMs),
          this.waitOutPause(fault, victim, downMs - RESUME_MARGIN_MS),
        ]);
        return;
      case 'reset-leader':
        return this.resetStreams(victim, downMs);
      case 'part-leader':
        this.cluster.isolate(victim);
        await sleep(downMs);
        return this.cluster.rejoin(fault.isDeaf === true);
      case 'sever-leader':
        await this.sever(victim);
        return this.killAndRestart(victims, downMs);
      case 'cut-leader':
      case 'cut-majority':
      case 'cut-all':
        await this.cluster.cutPower(victims);
        await sleep(downMs);
        await this.cluster.powerUp(victims);
        return;
      default:
        return this.killAndRestart(victims, downMs);
    }
  }

  private async killAndRestart(victims: readonly number[], downMs: number): Promise<void> {
    const names = victims.map(nodeName);
    await Promise.all(names.map((name) => this.cluster.kill(name)));
    await sleep(downMs);
    for (const name of names) this.cluster.restart(name);
  }

  /**
   * Keeps resetting the connections to the other nodes, so that the leader accumulates unreplicated entries.
   */
  private async sever(leader: number): Promise<void> {
    const others = this.cluster.running.filter((node) => node !== leader);
    const endMs = performance.now() + SEVERED_MS;
    while (performance.now() < endMs) {
      this.cluster.resetStreams(others);
      await sleep(SEVER_EVERY_MS);
    }
  }

  private async victimsOf({ kind }: Fault): Promise<readonly number[]> {
    const { running } = this.cluster;
    if (kind === 'kill-all' || kind === 'cut-all') return running;
    const leader = await this.leader();
    if (kind !== 'cut-majority') return [leader];
    const others = running.filter((node) => node !== leader);
    return [leader, ...others.slice(0, Math.floor(running.length / 2))];
  }

  /** Waits until just before the node resumes, and records that moment in the history. */
  private async waitOutPause(fault: Fault, victim: number, forMs: number): Promise<void> {
    await sleep(forMs - RESET_BEFORE_RESUME_MS);
    if (fault.isDeaf) this.cluster.resetStreams([victim]);
    await sleep(RESET_BEFORE_RESUME_MS);
    this.recorder.fault(NODE_RESUMED, null, victim);
  }

  /** Alternates between resetting the connections to the leader and resetting all peer connections. */
  private async resetStreams(leader: number, forMs: number): Promise<void> {
    const endMs = performance.now() + forMs;
    for (let round = 0; performance.now() < endMs; round++) {
      this.cluster.resetStreams(round % 2 === 0 ? [leader] : this.cluster.running);
      const share = this.random.float() ** 2;
      await sleep(RESET_EVERY_MS_MIN + share * (RESET_EVERY_MS_MAX - RESET_EVERY_MS_MIN));
    }
  }

  /** Returns the running node that leads the most slots. Ties go to the lowest node number. */
  private async leader(): Promise<number> {
    const leaders = await this.cluster.leaders();
    const running = this.cluster.running;
    if (running.length === 0) throw new Error('no node is running');
    return running.reduce((best, node) =>
      (leaders.get(node) ?? 0) > (leaders.get(best) ?? 0) ? node : best,
    );
  }
}
