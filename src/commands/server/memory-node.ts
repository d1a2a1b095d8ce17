/**
 * MEMORY DOCTOR, STATS and PURGE: what the node's process has, by the figures of its INFO.
 */
import { bulk, integer, map, OK, type Reply } from '../../resp/reply.js';
import { traits } from '../core/command-flags.js';
import type { LocalRow } from '../core/command-spec.js';
import { textReply } from '../core/text-replies.js';
import type { Session } from './session.js';

const SHARED = { group: 'server', since: '4.0.0', complexity: 'O(1)', arity: 2, ...traits([], []) } as const;
/** Share of the pool in use beyond which reads often go to the disk. */
const FULL_SHARE = 0.95;

/** INFO's numbers, by name. */
async function figuresOf(session: Session): Promise<(name: string) => number> {
  const fields = new Map((await session.node.info(session)).flatMap(([, section]) => section));
  return (name) => Number(fields.get(name) ?? 0);
}

const stats = {
  ...SHARED,
  name: 'memory|stats',
  summary: 'Returns details about the memory usage of this node.',
  async local(session): Promise<Reply> {
    const figure = await figuresOf(session);
    const [total, pool] = [figure('used_memory'), figure('pool_bytes')];
    const shown = {
      'peak.allocated': figure('used_memory_peak'),
      'total.allocated': total,
      'overhead.total': Math.max(0, total - pool),
      'dataset.bytes': pool,
      'dataset.bytes-max': figure('pool_bytes_max'),
      'dataset.dirty': figure('pool_dirty_bytes'),
    };
    return map(Object.entries(shown).map(([name, value]) => [bulk(name), integer(value)] as const));
  },
} as const satisfies LocalRow;

const doctor = {
  ...SHARED,
  name: 'memory|doctor',
  summary: 'Outputs a memory problems report of this node.',
  async local(session): Promise<Reply> {
    const figure = await figuresOf(session);
    const isFull = figure('pool_bytes') > figure('pool_bytes_max') * FULL_SHARE;
    if (!isFull) return textReply('The data that this node uses fits into its memory.\n');
    return textReply(
      `This node holds as much data in memory as it may (pool-bytes), and reads the rest from its disk: ${figure('pool_faults')} times ` +
        'a command has waited for that since the start. Where reads are slow, give it a larger pool-bytes, or more nodes.\n',
    );
  },
} as const satisfies LocalRow;

const purge = {
  ...SHARED,
  name: 'memory|purge',
  summary: 'Accepted: memory that is free is given back without being asked.',
  local: () => OK,
} as const satisfies LocalRow;

export const nodeMemoryRows: readonly LocalRow[] = [doctor, purge, stats];
