/** The process's limit on open files. */
import { readFileSync } from 'node:fs';

const RESERVED_MAX = 1024;

/**
 * Returns the highest file descriptor that a client may hold. The rest are reserved, because a node that cannot open
 * a file must exit. Descriptors are allocated lowest first, so this needs no count of the open ones.
 */
export function clientDescriptorMax(): number {
  const limit = descriptorLimit();
  return limit - Math.min(RESERVED_MAX, limit / 4);
}

export function descriptorLimit(): number {
  const limits = process.platform === 'linux' ? readFileSync('/proc/self/limits', 'latin1') : '';
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
}
