/**
 * Builds the key filter of a slot that has none, as after a restart, move or merge, by scanning its keys in the
 * background. Without a filter, inserting a key takes about twice as long.
 *
 * The scan is paid for by *futile loads*, those of keys that do not exist. A slot without them is never scanned.
 */
import type { Env } from '../../../runtime/env.js';
import { debtForShare, type Job } from '../../../runtime/jobs/job.js';
import { nameOfRecordKey, recordRangeEnd, recordRangeStart } from '../../model/key-encoding.js';
import { type BatchRange, type RowReader, readMerged } from '../buffer/merged-cursor.js';
import { RECORDS } from '../buffer/row-kinds.js';
import { type CountedKey, KeyCensus, SCAN_STEP } from '../key-census.js';
import type { SlotState } from '../slot-state.js';
import type { CachedRecord } from './cached-record.js';
import { KeyFilter } from './key-filter.js';

/** The scan starts after this many futile loads, plus a share of the slot's keys. Each unfinished scan doubles that. */
const START = { loads: 32, share: 1 / 64 };
/** Scanning this many keys costs about as much as one futile load. While the job is further behind, it is in debt. */
const KEYS_PER_FUTILE_LOAD = 4;
const DEBT = debtForShare(0.5);

type ScannedKey = readonly [name: string, counted: CountedKey | undefined];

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
      debt: () => (job.done + SCAN_STEP.count < KEYS_PER_FUTILE_LOAD * cache.futileLoads ? DEBT : 0),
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
    let from = recordRangeStart(stateId, 0);
    // A slot that grows will be split, which would need another scan.
    if (!state.options.isByRange) state.census ??= new KeyCensus(from);
    for (; cache.nextFilter !== undefined; await job.yield()) {
      const census = !state.options.isByRange && state.census?.continuesAt(from) ? state.census : undefined;
      const range: BatchRange = {
        from,
        to: recordRangeEnd(stateId),
        ...SCAN_STEP,
        headsOnly: census ? 'ifEnough' : true,
      };
      await readMerged(state, readerFor(census), range, (keys, next) => {
        for (const [name] of keys) cache.addToNextFilter(name);
        census?.addBatch(
          from,
          keys.map(([, counted]) => counted!),
          next,
        );
        if (state.census?.isOversized) state.census = undefined;
        job.progress(job.done + keys.length, Math.max(state.keys, job.done + keys.length));
        if (next !== undefined) from = next;
        else if (cache.switchFilter()) this.unfinishedScans = 0;
      });
    }
  }
}

function readerFor(census: KeyCensus | undefined): RowReader<CachedRecord, ScannedKey> {
  return {
    kind: RECORDS,
    stored: (row, value) => [nameOfRecordKey(row), census?.reader.stored(row, value)],
    buffered: (cached, row) => [cached.name, census?.reader.buffered(cached, row)],
  };
}
