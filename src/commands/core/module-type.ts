/** What a value of one of Redis' modules needs beside its own commands. */
import type { ElementReader } from '../../rdb/module-element-reader.js';
import type { ModuleElement } from '../../rdb/value.js';
import type { Txn, View } from '../../slot/model/txn.js';

export interface ModuleType {
  /** Version of the encoding that is written; it belongs to the module. */
  readonly version: number;
  serialize(view: View, key: Buffer): Iterable<ModuleElement>;
  /** Makes the value where there is none. Throws MalformedValue for what Redis would not load. `version`: of the encoding that it has. */
  restore(txn: Txn, key: Buffer, elements: ElementReader, version: number): void;
  /** As Redis' MEMORY USAGE counts the value. */
  memoryUsage(view: View, key: Buffer): number;
}
