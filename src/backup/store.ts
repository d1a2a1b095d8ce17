/**
 * The interface of a backup store, which holds named objects. Objects are written atomically and never
 * modified in place.
 */
export interface BackupStore {
  put(name: string, bytes: Buffer): Promise<void>;
  /** Returns the object's contents, or undefined if it does not exist. */
  get(name: string): Promise<Buffer | undefined>;
  /** Returns the names that start with `prefix`, in sorted order. */
  list(prefix: string): Promise<readonly string[]>;
  remove(name: string): Promise<void>;
}
