/** Copies the completions in BullMQ's event stream to the job ledger, through whichever machine is up. */
import type { Redis } from 'ioredis';
import { QUEUE } from './clients.js';
import { type JobLedger, jobNumber } from './job-ledger.js';

export class JobEvents {
  private lastId = '0-0';

  constructor(private readonly jobs: JobLedger) {}

  /** BullMQ keeps about 10,000 events, which bounds the reply. */
  async poll(client: Redis): Promise<void> {
    const from = this.lastId;
    const entries = await client.xrange(`bull:${QUEUE}:events`, `(${from}`, '+');
    // Another poll may have overtaken this one while its machine was down.
    if (from !== this.lastId) return;
    for (const [id, fields] of entries) {
      const field = (name: string): string => fields[fields.indexOf(name) + 1]!;
      if (field('event') === 'completed') this.jobs.complete(jobNumber(field('jobId')), 'event');
      this.lastId = id;
    }
  }
}
