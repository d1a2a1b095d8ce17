/**
 * The operations that a Redis module type, such as JSON or a Bloom filter, provides in addition to its
 * commands: serialization and memory usage.
 */
import type { ElementReader } from '../../rdb/module-element-reader.js';
import type { ModuleElement } from '../../rdb/value.js';
import type { Txn, View } from '../../slot/model/txn.js';

export interface ModuleType {
  /** The module's encoding version that `serialize` writes. */
  readonly version: number;
  serialize(view: View, key: Buffer): Iterable<ModuleElement>;
  /**
   * Creates the value at `key`, which must not exist, from data in the given encoding `version`. Throws
   * `MalformedValue` if Redis would not load the data.
   */
  restore(txn: Txn, key: Buffer, elements: ElementReader, version: number): void;
  /** Returns the size of the value in bytes, as Redis' MEMORY USAGE reports it. */
  memoryUsage(view: View, key: Buffer): number;
}
