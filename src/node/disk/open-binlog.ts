/**
 * Opens a node's binlog (the write-ahead log that all its Raft groups share) and logs any corruption.
 * Recovery skips the contents of a segment file if the segment's index provides all that it needs. Such
 * segments are scrubbed afterward, which means that their checksums are verified in the background.
 */
import { yieldToEventLoop } from '../../runtime/env.js';
import type { BinlogOptions } from '../../storage/binlog/binlog.js';
import { type OpenedBinlog, openBinlog, type ReplicaIdentity } from '../../storage/binlog/recovery.js';
import { catchCorruption } from '../../storage/corruption.js';
import type { NodeRuntime } from '../runtime.js';

export async function openNodeBinlog(
  { env, files, fatal, backupsNeedLog, syncMark }: NodeRuntime,
  options: Omit<BinlogOptions, 'yieldToEventLoop' | 'purgesEarly'>,
  appliedIndexOf: (replica: ReplicaIdentity) => number,
): Promise<OpenedBinlog> {
  const opened = await openBinlog(
    files,
    {
      ...options,
      syncMark,
      onCorrupt: ({ message }) => env.log.error('the binlog is corrupt', { place: message }),
      purgesEarly: () => !backupsNeedLog?.(),
      yieldToEventLoop: () => yieldToEventLoop(env),
    },
    appliedIndexOf,
  );
  const { tornBytes, corruption } = opened;
  if (tornBytes > 0) env.log.info('truncated unacknowledged batch at end of binlog', { tornBytes });
  for (const place of corruption) env.log.error('the binlog is corrupt', { place });
  env.jobs
    .run({ kind: 'scrub', subject: 'binlog' }, (job) => opened.scrub(job.yield))
    .then((segments = 0) => {
      if (segments > 0) env.log.info('binlog scrub finished; all segments are intact', { segments });
    }, catchCorruption)
    .catch(fatal);
  return opened;
}
