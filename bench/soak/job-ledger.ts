/**
 * Tracks every job in one byte. A completion has two witnesses: the reply to the worker, which is lost if the
 * worker's machine fails, and the event that BullMQ stores in the same script. Neither may occur twice.
 */
import type { Tally } from './tally.js';

const JOBS_MAX = 1 << 25;
const FLAGS = { added: 1, started: 2, reply: 4, event: 8 } as const;

/** BullMQ rejects custom IDs that are integers. */
export const jobId = (job: number): string => `job-${job}`;
export const jobNumber = (id: string): number => Number(id.slice('job-'.length));

export class JobLedger {
  completed = 0;
  /** The number of jobs that ran again because their worker had lost its machine. */
  retried = 0;
  private issued = 0;
  private readonly flags = new Uint8Array(JOBS_MAX);
  /** For each running job, tells whether its worker has lost its machine since the job started. */
  private readonly running = new Map<number, () => boolean>();

  constructor(readonly wrong: Tally) {}

  async add(send: (job: number) => Promise<unknown>): Promise<void> {
    if (this.issued === JOBS_MAX) throw new Error(`a run cannot have more than ${JOBS_MAX} jobs`);
    const job = this.issued++;
    await send(job);
    this.flags[job]! |= FLAGS.added;
  }

  start(job: number, wasInterrupted: () => boolean): void {
    if (this.running.get(job)?.()) this.retried++;
    else if (this.has(job, 'started')) this.wrong.add(`${jobId(job)} ran twice`);
    this.flags[job]! |= FLAGS.started;
    this.running.set(job, wasInterrupted);
  }

  complete(job: number, witness: 'reply' | 'event'): void {
    if (!this.has(job, 'started')) this.wrong.add(`${jobId(job)} was completed without running`);
    if (this.has(job, witness)) this.wrong.add(`${jobId(job)} was completed twice (second ${witness})`);
    else if (witness === 'event') this.completed++;
    this.flags[job]! |= FLAGS[witness];
    this.running.delete(job);
  }

  has(job: number, flag: keyof typeof FLAGS): boolean {
    return ((this.flags[job] ?? 0) & FLAGS[flag]) !== 0;
  }

  /** Lists the jobs that a client has seen, but whose completion the database has not stored. */
  *unfinished(): Generator<number> {
    for (let job = 0; job < this.issued; job++)
      if (this.flags[job] !== 0 && !this.has(job, 'event')) yield job;
  }
}
