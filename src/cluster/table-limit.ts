/** The size limit of a table, and the policy that applies when the table reaches it. */

/** The values of Redis' `maxmemory-policy`, in the order in which Redis lists them. */
export const EVICTION_POLICIES = [
  'volatile-lru',
  'volatile-lfu',
  'volatile-random',
  'volatile-ttl',
  'volatile-lrm',
  'allkeys-lru',
  'allkeys-lfu',
  'allkeys-random',
  'allkeys-lrm',
  'noeviction',
] as const;

export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];

export interface TableLimit {
  /** The most bytes of keys and values that the table may hold. Absent if there is no limit. */
  readonly sizeLimitBytes?: number;
  /** Absent for `noeviction`. */
  readonly evictionPolicy?: EvictionPolicy;
}

/** An undefined field keeps its current value. A size of 0 removes the limit. */
export interface TableLimitChange {
  readonly sizeLimitBytes: number | undefined;
  readonly evictionPolicy: string | undefined;
}

export function parseEvictionPolicy(text: string): EvictionPolicy | undefined {
  return EVICTION_POLICIES.find((policy) => policy === text.toLowerCase());
}

export function evictionPolicyOf(limit: TableLimit | undefined): EvictionPolicy {
  return limit?.evictionPolicy ?? 'noeviction';
}

/** Returns the stored form of a limit, which omits the defaults. */
export function toTableLimit(sizeLimitBytes: number, policy: EvictionPolicy | undefined): TableLimit {
  return {
    ...(sizeLimitBytes > 0 && { sizeLimitBytes }),
    ...(policy !== undefined && policy !== 'noeviction' && { evictionPolicy: policy }),
  };
}
