/**
 * MEMORY DOCTOR, STATS and PURGE: the MEMORY subcommands that apply to the node rather than to a key. Their
 * values come from INFO.
 */
import { bulk, integer, map, OK, type Reply } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { LocalCommand } from '../core/command-spec.js';
import { textReply } from '../core/text-replies.js';
import type { Session } from './session.js';

const SHARED = {
  group: 'server',
  since: '4.0.0',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], []),
} as const;
/** Buffer pool utilization above which reads often go to disk. */
const FULL_SHARE = 0.95;

/** Returns a function that looks up a numeric INFO field by name. */
async function readInfoNumbers(session: Session): Promise<(name: string) => number> {
  const fields = new Map((await session.node.info(session)).flatMap(([, section]) => section));
  return (name) => Number(fields.get(name) ?? 0);
}

const stats = {
  ...SHARED,
  name: 'memory|stats',
  summary: 'Returns details about the memory usage of this node.',
  ordering: () => ({ observes: 'writes', isReadOnly: true }),
  async local(session): Promise<Reply> {
    const infoNumber = await readInfoNumbers(session);
    const [total, pool] = [infoNumber('used_memory'), infoNumber('pool_bytes')];
    const fields = {
      'peak.allocated': infoNumber('used_memory_peak'),
      'total.allocated': total,
      'overhead.total': Math.max(0, total - pool),
      'dataset.bytes': pool,
      'dataset.bytes-max': infoNumber('pool_bytes_max'),
      'dataset.dirty': infoNumber('pool_dirty_bytes'),
    };
    return map(Object.entries(fields).map(([name, value]) => [bulk(name), integer(value)] as const));
  },
} as const satisfies LocalCommand;

const doctor = {
  ...SHARED,
  name: 'memory|doctor',
  summary: 'Reports memory problems on this node.',
  async local(session): Promise<Reply> {
    const infoNumber = await readInfoNumbers(session);
    const isFull = infoNumber('pool_bytes') > infoNumber('pool_bytes_max') * FULL_SHARE;
    if (!isFull) return textReply("This node's working set fits in memory.\n");
    return textReply(
      `This node's buffer pool is full (pool-bytes), so some data is read from disk. Page faults since startup: ${infoNumber('pool_faults')}. ` +
        'If reads are slow, increase pool-bytes or add nodes.\n',
    );
  },
} as const satisfies LocalCommand;

const purge = {
  ...SHARED,
  name: 'memory|purge',
  summary: 'Has no effect, because free memory is released automatically.',
  local: () => OK,
} as const satisfies LocalCommand;

export const nodeMemoryCommands: readonly LocalCommand[] = [doctor, purge, stats];
