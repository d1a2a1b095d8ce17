/**
 * Builds the key filter of a slot that has none, as after a restart, split or merge, by scanning its keys in the
 * background. Without a filter, inserting a key takes about twice as long.
 *
 * The scan is paid for by *futile loads*, those of keys that do not exist. A slot without them is never scanned.
 */
import type { Env } from '../../../runtime/env.js';
import { debtForShare, type Job } from '../../../runtime/jobs/job.js';
import { nameOfRecordKey, recordRangeEnd, recordRangeStart } from '../../model/key-encoding.js';
import { type RowReader, readMerged } from '../buffer/merged-cursor.js';
import { RECORDS } from '../buffer/row-kinds.js';
import type { SlotState } from '../slot-state.js';
import type { CachedRecord } from './cached-record.js';
import { KeyFilter } from './key-filter.js';

/** The scan starts after this many futile loads, plus a share of the slot's keys. Each unfinished scan doubles that. */
const START = { loads: 32, share: 1 / 64 };
/** Scanning this many keys costs about as much as one futile load. While the job is further behind, it is in debt. */
const KEYS_PER_FUTILE_LOAD = 4;
const DEBT = debtForShare(0.5);
/** The merged cursor reads one more row, so a step takes one read of 1,000 rows. */
const STEP_KEYS = 999;

const NAMES: RowReader<CachedRecord, string> = {
  kind: RECORDS,
  stored: nameOfRecordKey,
  buffered: ({ name }) => name,
};

export class FilterBuilder {
  private job: Job | undefined;
  private unfinishedScans = 0;
  private isClosed = false;

  constructor(
    private readonly env: Pick<Env, 'jobs' | 'log'>,
    private readonly state: SlotState,
  ) {}

  startIfDue(): void {
    const { cachedRecords: cache, keys, options } = this.state;
    if (
      cache.futileLoads < (START.loads + START.share * keys) * 2 ** this.unfinishedScans ||
      this.job !== undefined ||
      this.isClosed
    )
      return;
    cache.futileLoads = 0;
    cache.nextFilter = KeyFilter.forKeys(keys, cache.policy.filterBytesMax);
    if (cache.nextFilter === undefined) return;
    const job: Job = this.env.jobs.open({
      kind: 'key-filter',
      subject: `group ${options.groupId}`,
      debt: () => (job.done + STEP_KEYS < KEYS_PER_FUTILE_LOAD * cache.futileLoads ? DEBT : 0),
      // Replacing the state discards the filter, and so does outgrowing its memory.
      isNeeded: () => cache.nextFilter !== undefined,
    });
    this.job = job;
    this.unfinishedScans++;
    void job
      .run(() => this.scan(job))
      // The slot works without a filter, and the scrub and the commands report unreadable rows.
      .catch((error) => this.env.log.debug('failed to build a key filter', { why: String(error) }))
      .finally(() => {
        this.job = undefined;
        cache.nextFilter = undefined;
        cache.futileLoads = 0;
      });
  }

  close(): void {
    this.isClosed = true;
    this.job?.cancel();
  }

  private async scan(job: Job): Promise<void> {
    const { state } = this;
    const { cachedRecords: cache, stateId } = state;
    const range = {
      from: recordRangeStart(stateId, 0),
      to: recordRangeEnd(stateId),
      count: STEP_KEYS,
      headsOnly: true as const,
    };
    for (; cache.nextFilter !== undefined; await job.yield())
      await readMerged(state, NAMES, range, (names, next) => {
        for (const name of names) cache.addToNextFilter(name);
        job.progress(job.done + names.length, Math.max(state.keys, job.done + names.length));
        if (next !== undefined) range.from = next;
        else if (cache.switchFilter()) this.unfinishedScans = 0;
      });
  }
}
