/** Stores the size limits and eviction policies of tables. The nodes enforce them (`node/limits/`). */
import {
  EVICTION_POLICIES,
  parseEvictionPolicy,
  type TableLimitChange,
  toTableLimit,
} from '../cluster/table-limit.js';
import type { Log } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import { type Change, findTable, type State } from './model.js';
import { rejectIfManagerTable } from './validate.js';

/** A smaller limit was probably meant in another unit than bytes. */
const PLAUSIBLE_LIMIT_BYTES_MIN = 1_000_000;

export class TableLimits {
  constructor(
    private readonly catalog: Catalog,
    private readonly log: Log,
  ) {}

  async change(name: string, change: TableLimitChange): Promise<State> {
    validate(name, change);
    const state = await this.catalog.commit((current) => planChange(current, name, change));
    this.log.info('table size limit changed', { name, ...change });
    const { sizeLimitBytes = 0 } = change;
    if (sizeLimitBytes > 0 && sizeLimitBytes < PLAUSIBLE_LIMIT_BYTES_MIN)
      this.log.warn('the size limit is less than 1 MB; check that its unit is not missing', {
        name,
        sizeLimitBytes,
      });
    return state;
  }
}

function validate(name: string, { sizeLimitBytes = 0, evictionPolicy }: TableLimitChange): void {
  rejectIfManagerTable(name, 'its size cannot be limited');
  if (!Number.isSafeInteger(sizeLimitBytes) || sizeLimitBytes < 0)
    throw new PmError('INVALID_ARGUMENT', 'size_limit_bytes: expected a number of bytes, or 0 for no limit');
  if (evictionPolicy !== undefined && parseEvictionPolicy(evictionPolicy) === undefined)
    throw new PmError(
      'INVALID_ARGUMENT',
      `eviction_policy: ${JSON.stringify(evictionPolicy)} is not valid, expected one of ${EVICTION_POLICIES.join(', ')}`,
    );
}

function planChange(state: State, name: string, change: TableLimitChange): Change | undefined {
  const table = findTable(state, name);
  if (table === undefined) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  const { sizeLimitBytes, evictionPolicy, ...rest } = table;
  const limit = toTableLimit(
    change.sizeLimitBytes ?? sizeLimitBytes ?? 0,
    change.evictionPolicy === undefined ? evictionPolicy : parseEvictionPolicy(change.evictionPolicy),
  );
  if (limit.sizeLimitBytes === sizeLimitBytes && limit.evictionPolicy === evictionPolicy) return undefined;
  return { putTable: { ...rest, ...limit } };
}
