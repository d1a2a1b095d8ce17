/** Reads old log entries from the binlog for a follower that lags. */
import type { Env } from '../env.js';
import type { EntryLoad } from '../raft/ready.js';
import type { Binlog, BinlogEntry } from '../storage/binlog/binlog.js';

/** Returns no entries if the read fails: the reason is logged, and Raft asks again. */
export async function entriesFor(
  { binlog, env }: { readonly binlog: Binlog; readonly env: Env },
  replicaId: number,
  load: EntryLoad,
): Promise<readonly BinlogEntry[]> {
  return binlog.read(replicaId, load.from, load.bytesMax).catch((why) => {
    env.log.warn('log entries could not be read for a follower', { why: String(why), ...load });
    return [];
  });
}
