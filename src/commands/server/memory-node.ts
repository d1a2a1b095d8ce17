/**
 * MEMORY DOCTOR, STATS and PURGE: what the node's process has, by the figures of its INFO.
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
/** Share of the pool in use beyond which reads often go to the disk. */
const FULL_SHARE = 0.95;

/** INFO's numbers, by name. */
async function readInfoNumbers(session: Session): Promise<(name: string) => number> {
  const fields = new Map((await session.node.info(session)).flatMap(([, section]) => section));
  return (name) => Number(fields.get(name) ?? 0);
}

const stats = {
  ...SHARED,
  name: 'memory|stats',
  summary: 'Returns details about the memory usage of this node.',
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
  summary: 'Outputs a memory problems report of this node.',
  async local(session): Promise<Reply> {
    const infoNumber = await readInfoNumbers(session);
    const isFull = infoNumber('pool_bytes') > infoNumber('pool_bytes_max') * FULL_SHARE;
    if (!isFull) return textReply('The data that this node uses fits into its memory.\n');
    return textReply(
      `This node holds as much data in memory as it may (pool-bytes), and reads the rest from its disk: ${infoNumber('pool_faults')} times ` +
        'a command has waited for that since the start. Where reads are slow, give it a larger pool-bytes, or more nodes.\n',
    );
  },
} as const satisfies LocalCommand;

const purge = {
  ...SHARED,
  name: 'memory|purge',
  summary: 'Accepted: memory that is free is given back without being asked.',
  local: () => OK,
} as const satisfies LocalCommand;

export const nodeMemoryCommands: readonly LocalCommand[] = [doctor, purge, stats];
