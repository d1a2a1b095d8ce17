/**
 * The scheduler for all background work of a process (`docs/internals/background-jobs.md`).
 *
 * Without clients, jobs run at full speed. Otherwise a feedback loop gives them the time that clients leave, and the
 * kinds of job divide it by weight. A job in debt gets more, and debt that it cannot pay slows writes down.
 */
import { JOB_WEIGHTS, Job, type JobKind, type JobSpec, shareOfDebt } from './job.js';
import { type JobClock, JobQueue, RECHECK_MS } from './job-queue.js';

/** Jobs fill the event loop up to this utilization. Beyond it, requests would queue behind each other. */
const UTILIZATION_TARGET = 0.5;
/** The fraction of the time that jobs get however busy the node is. */
const SHARE_MIN = 0.02;
/** The further fraction that all urgent jobs get together. */
const URGENT_SHARE = 0.03;
/**
 * Scales both fractions on a node that has peers. Its clients lose several times its share, because a request passes
 * through several nodes, and followers repeat what a job logs.
 */
const SCALE_WITH_PEERS = 0.5;
/** A job in debt takes all the time that clients leave. Urgent jobs then get this fraction of its share, if that is more. */
const URGENT_SHARE_OF_DEBT = 0.5;
/** A node with fewer calls of `onClientWork`, as from a monitoring agent, counts as idle. */
const IDLE_REQUESTS_PER_MS = 0.1;
/**
 * The share does not rise for this long after clients have overloaded the event loop. Clients that wait for a stalled node send
 * nothing, and releasing the jobs then would prolong the stall.
 */
const HOLD_MS = 2000;

export class JobScheduler {
  readonly queues = new Map<JobKind, JobQueue>();
  /** The fraction of the time that all jobs together may use, apart from urgency and debt. At 1, they never rest. */
  share = 1;
  hasPeers = false;
  private requests = 0;
  private heldUntilMs = Number.NEGATIVE_INFINITY;
  private hasClientsUntilMs = Number.NEGATIVE_INFINITY;
  private sampled = { atMs: Number.NEGATIVE_INFINITY, busyMs: 0 };

  /** `loopBusyMs` returns the total time for which the event loop has been busy. */
  constructor(
    private readonly clock: JobClock,
    private readonly loopBusyMs: () => number = () => 0,
  ) {}

  /** From 0 to 1: how much writes must be slowed down for the jobs to catch up. */
  get writePressure(): number {
    this.sample();
    let pressure = 0;
    for (const { debt } of this.queues.values()) pressure = Math.max(pressure, debt - 1);
    return Math.min(1, pressure);
  }

  /** True while jobs run without rest. */
  get isIdle(): boolean {
    this.sample();
    return this.share === 1;
  }

  /** Called when the node receives a client's command and when it executes one. A local command counts twice. */
  onClientWork(): void {
    this.requests++;
  }

  /**
   * Called while a client's command is delayed. Such clients send few commands. If the node counted as idle for that,
   * the jobs would speed up and keep them waiting.
   */
  onClientDelayed(): void {
    this.hasClientsUntilMs = this.clock.monotonicMs() + HOLD_MS;
  }

  /** Runs a job. Resolves to undefined if it was canceled. */
  run<T>(spec: JobSpec, body: (job: Job) => Promise<T>): Promise<T | undefined> {
    return this.open(spec).run(body);
  }

  /** Registers a job. The caller must either `run` or `end` it. */
  open(spec: JobSpec): Job {
    const queue = this.queues.getOrInsertComputed(
      spec.kind,
      () => new JobQueue(this.clock, (job) => this.shareFor(job)),
    );
    const openedMs = this.clock.monotonicMs();
    const job = new Job(spec, queue, () => this.clock.monotonicMs() - openedMs);
    queue.jobs.add(job);
    return job;
  }

  list(): Job[] {
    return [...this.queues.values()].flatMap(({ jobs }) => [...jobs]);
  }

  cancelAll(): void {
    for (const job of this.list()) job.cancel();
  }

  private get scale(): number {
    return this.hasPeers ? SCALE_WITH_PEERS : 1;
  }

  private shareFor({ spec: { kind }, debt }: Job): number {
    if (this.isIdle) return 1;
    let [weights, urgencies, urgentShare] = [0, 0, this.scale * URGENT_SHARE];
    for (const [otherKind, other] of this.queues) {
      if (otherKind !== kind) {
        if (!other.isRunnable) continue;
        urgentShare = Math.max(urgentShare, URGENT_SHARE_OF_DEBT * shareOfDebt(other.debt));
      }
      weights += JOB_WEIGHTS[otherKind];
      urgencies += other.urgency;
    }
    const queue = this.queues.get(kind)!;
    const forUrgency = (urgentShare * queue.urgency) / Math.max(1, urgencies);
    return (this.share * JOB_WEIGHTS[kind]) / weights + forUrgency + shareOfDebt(Math.max(debt, queue.debt));
  }

  /** Runs on demand, so that an idle scheduler needs no timer. */
  private sample(): void {
    const atMs = this.clock.monotonicMs();
    const elapsedMs = atMs - this.sampled.atMs;
    if (elapsedMs < RECHECK_MS) return;
    const busyMs = this.loopBusyMs();
    const spare = UTILIZATION_TARGET - (busyMs - this.sampled.busyMs) / elapsedMs;
    const isIdle = this.requests < IDLE_REQUESTS_PER_MS * elapsedMs && atMs >= this.hasClientsUntilMs;
    const change = isIdle ? 0.1 : spare * (spare < 0 ? 2 : 0.2);
    const shareMin = this.scale * SHARE_MIN;
    if (change < 0 && this.share === shareMin) this.heldUntilMs = atMs + HOLD_MS;
    const changeMs = change < 0 ? elapsedMs : Math.max(0, Math.min(elapsedMs, atMs - this.heldUntilMs));
    this.share = Math.min(1, Math.max(shareMin, this.share + (change * changeMs) / RECHECK_MS));
    this.sampled = { atMs, busyMs };
    this.requests = 0;
    for (const queue of this.queues.values()) {
      queue.debt = [...queue.jobs].reduce((max, { debt }) => Math.max(max, debt), 0);
      queue.urgency = [...queue.jobs].reduce((max, { urgency }) => Math.max(max, urgency), 0);
    }
  }
}
