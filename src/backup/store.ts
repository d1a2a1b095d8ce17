/**
 * The interface of a backup store, which holds named objects. Objects are written atomically and never
 * modified in place.
 */
export interface BackupStore {
  put(name: string, bytes: Buffer): Promise<void>;
  /** Returns the object's contents, or as much of `range` as it has. Returns undefined if it does not exist. */
  get(name: string, range?: ByteRange): Promise<Buffer | undefined>;
  /** Returns the names that start with `prefix` and sort after `after`, in sorted order. */
  list(prefix: string, after?: string): Promise<readonly string[]>;
  remove(name: string): Promise<void>;
}

export interface ByteRange {
  readonly at: number;
  readonly bytes: number;
}
