/**
 * The bit flags that describe the circumstances of a command. They are forwarded and logged with it from feature
 * level 8 on, so that all replicas act on what the client's node or the leader knew.
 */

/** The client has sent CLIENT NO-TOUCH ON. */
export const NO_TOUCH = 1;
/** With either of these, a script may clean up but not add data (`scripting/command-calls.ts`). */
export const TABLE_FULL = 2;
const DISK_NEARLY_FULL = 4;
/** A script may access only the slot of its first key, as on the cluster port. */
export const ONE_SLOT = 8;
/** The user has a list of tables, so the command must not change other databases. */
export const ONE_DATABASE = 16;

export type SpaceShortage = 'tableFull' | 'diskFull';

export interface Flagged {
  readonly flags?: number | undefined;
}

export function hasFlag({ flags = 0 }: Flagged, flag: number): boolean {
  return (flags & flag) !== 0;
}

export function withFlag<T extends Flagged>(call: T, flag: number): T {
  return { ...call, flags: (call.flags ?? 0) | flag };
}

/** Whether this is a script that has been told about a shortage. */
export function checksOwnSpace(call: Flagged): boolean {
  return hasFlag(call, TABLE_FULL | DISK_NEARLY_FULL);
}

export function withShortage<T extends Flagged>(call: T, shortage: SpaceShortage): T {
  return withFlag(call, shortage === 'tableFull' ? TABLE_FULL : DISK_NEARLY_FULL);
}
