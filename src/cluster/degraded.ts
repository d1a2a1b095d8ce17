/**
 * What other processes learn about a *degraded* replica: one that cannot read some of its data, but has an intact log
 * and keeps running (`node/replicas/degraded-replicas.ts`).
 */

/** The placement manager recognizes a degraded replica by this prefix, so it must not change. */
const PREFIX = 'some keys cannot be read: ';

export function degradedReason(cause: string): string {
  return `${PREFIX}${cause}`;
}

export function isDegraded(reason: string): boolean {
  return reason.startsWith(PREFIX);
}

/** The only copy of some data is corrupt, so a retry on another node cannot succeed. */
export class DataLoss extends Error {
  override readonly name = 'DataLoss';
}
