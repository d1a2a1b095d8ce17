/** Predicts what a size limit would do to the keys that a table holds now. */
import { type AdminClient, AdminError } from '../../rpc/admin/admin-client.js';
import type { AdminTable, MeasureTableResponse } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';

export type ProposedLimit = Pick<AdminTable, 'name' | 'sizeLimitBytes' | 'evictionPolicy'>;

export interface LimitPreview {
  readonly effect: 'none' | 'rejects-writes' | 'evicts';
  readonly text: string;
}

/** An extrapolated size is trusted only if the limit exceeds it by this factor. */
const ESTIMATE_MARGIN = 2;
/** How long to wait for an election, such as that of a table that was just created. */
const RETRY_MS_MAX = 5000;
const RETRY_DELAY_MS = 200;

/** If the table cannot be measured, assumes that it exceeds the limit. */
export async function previewLimit(client: AdminClient, limit: ProposedLimit): Promise<LimitPreview> {
  const env = systemEnv(silentLog);
  for (const deadlineMs = env.monotonicMs() + RETRY_MS_MAX; ; await pause(env, RETRY_DELAY_MS)) {
    try {
      return predictEffect(limit, await client.measureTable(limit.name));
    } catch (error) {
      if (!(error instanceof AdminError)) throw error;
      if (error.code !== 'UNAVAILABLE' || env.monotonicMs() >= deadlineMs)
        return uncertainEffect(limit, `cannot measure table ${limit.name} (${error.message})`);
    }
  }
}

function predictEffect(limit: ProposedLimit, size: MeasureTableResponse): LimitPreview {
  const { name, evictionPolicy } = limit;
  const limitBytes = limit.sizeLimitBytes || Number.POSITIVE_INFINITY;
  const holds = `table ${name} holds ${size.estimated ? 'an estimated ' : ''}${plural(size.bytes, 'byte')} in ${plural(size.keys, 'key')}`;
  const [keys, bytes] = evictionPolicy.startsWith('volatile')
    ? [size.volatileKeys, size.volatileBytes]
    : [size.keys, size.bytes];
  const excess = size.bytes - limitBytes;
  const exceeds = `${holds}; a limit of ${plural(limitBytes, 'byte')} with policy ${evictionPolicy}`;
  if (excess > 0 && keys > 0 && evictionPolicy !== 'noeviction') {
    const evicted = Math.ceil(keys * Math.min(1, excess / bytes));
    return { effect: 'evicts', text: `${exceeds} would evict about ${plural(evicted, 'key')}` };
  }
  if (size.estimated && size.bytes * ESTIMATE_MARGIN > limitBytes) return uncertainEffect(limit, holds);
  if (excess > 0) return { effect: 'rejects-writes', text: `${exceeds} makes writes fail with OOM` };
  return { effect: 'none', text: `${holds}; no key would be evicted` };
}

function uncertainEffect({ evictionPolicy }: ProposedLimit, reason: string): LimitPreview {
  return evictionPolicy === 'noeviction'
    ? { effect: 'rejects-writes', text: `${reason}; the limit may make writes fail with OOM` }
    : { effect: 'evicts', text: `${reason}; the limit may evict keys` };
}
