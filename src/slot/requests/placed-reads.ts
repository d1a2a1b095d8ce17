/**
 * Reads that run at their place in the log: right before a write that the same session sent after them.
 *
 * Otherwise a client that pipelines reads and writes would wait for a round of the log at each change between them. The place is as good as
 * a read index: the write was proposed after the read arrived, in the same term. So every write that was answered before the read arrived
 * precedes it in the log, and no other leader can have answered anything in between. This holds once the write is committed. The leader of
 * an async group applies earlier, and therefore checks its lease.
 *
 * Left out: reads that no write follows, and those that would hold up the slot here (lanes.ts).
 */
import type { EntryRun, RunHost } from '../apply/apply.js';
import type { KeyReaders } from '../state/readers.js';
import { openBefore } from './lanes.js';
import type { Reads } from './reads.js';
import type { TakenWrite } from './request.js';

export class PlacedReads<R> implements RunHost<R> {
  constructor(
    /** The entry's writes, one for each group of commands. */
    private readonly writes: readonly TakenWrite<R>[],
    private readonly reads: Reads<R>,
    /** Whether the entry is known to be committed. */
    private readonly isCommitted: boolean,
    private readonly readers: Pick<KeyReaders, 'writer'>,
  ) {}

  before(run: EntryRun<R>, group: number): void {
    const write = this.writes[group]!;
    this.readers.writer = write.request.session;
    run.writer = write.request.session;
    for (const read of openBefore(write)) this.reads.runAtItsPlace(read, run, this.isCommitted);
  }
}
