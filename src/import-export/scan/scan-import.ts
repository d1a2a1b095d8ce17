/**
 * Imports one database of a server that does not support PSYNC, using SCAN and ordinary reads. The result is
 * not a point-in-time copy. The import has two passes:
 *
 * 1. The copy lists all keys in a file and copies them in that order. A checkpoint advances once the target has
 *    applied all writes of a page of keys, so a resumed import repeats every key that may be incomplete.
 * 2. The verification lists the keys again and compares each one with its copy. It copies the keys that differ
 *    again, and deletes the keys that the source no longer has. It then updates the functions and indexes.
 */

import { randomUUID } from 'node:crypto';
import { formatKey } from '../../rdb/file-reader.js';
import { toLatin1 } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import { plural } from '../../util/plural.js';
import { replyNumber, replyText } from '../client/reply-accessors.js';
import type { ServerAddress } from '../client/server-address.js';
import type { Importer } from '../import/importer.js';
import { IndexImport } from '../import/index-import.js';
import { checkHashSlots, type Master } from '../source/cluster-masters.js';
import { MARKER_PREFIX } from '../target/import-target.js';
import { isMarkerKey, KeyTransfer, type SkippedKey, type TypedKey } from './key-transfer.js';
import { importLibraries } from './library-import.js';
import { ReadConnection } from './read-connection.js';
import { type Checkpoint, ScanState } from './scan-state.js';

export interface ScanImportOptions {
  /** The servers to read. Their addresses select the database. */
  readonly masters: readonly Master[];
  readonly database: number;
  readonly to: ServerAddress;
  readonly table: string;
  readonly stateDirectory: string;
  onProgress(progress: ScanProgress): void;
}

export interface ScanProgress {
  readonly phase: 'listed' | 'copied' | 'verified' | 'checked for deletion';
  readonly keys: number;
  readonly total?: number;
}

export interface Verification {
  /** The number of keys that are equal in the source and the target, including repaired keys. */
  equal: number;
  /** The number of keys that were copied again because they differed. */
  repaired: number;
  /** The number of keys that were deleted because the source no longer has them. */
  deleted: number;
  /** The number of keys that still differ. */
  different: number;
  /** The number of keys of each type that cannot be imported. */
  readonly skipped: Map<string, number>;
}

const MARKER_KEY = `${MARKER_PREFIX}scan`;
/** The default of `proto-max-bulk-len`, for a user who may not run CONFIG on the target. */
const ARG_BYTES_DEFAULT = 64 * 1024 * 1024;
/** The number of times that a key is copied again before it is reported as different. */
const REPAIRS_MAX = 3;
const STILL_DIFFERENT = 'the key still differed after it was copied again';

export class ScanImport {
  readonly state: ScanState;
  private readonly sources: ReadConnection[] = [];
  private targetReader: ReadConnection | undefined;
  private transfer!: KeyTransfer;
  private checkpoint!: Checkpoint;
  private readonly reportedTypes = new Set<string>();

  constructor(
    private readonly importer: Importer,
    readonly options: ScanImportOptions,
  ) {
    this.state = new ScanState(options.stateDirectory, options.database);
  }

  /** Connects, and checks that the table is empty or holds an earlier run of this import. Writes no keys. */
  async prepare(): Promise<void> {
    const { env, target, tables, mayMerge, report } = this.importer.deps;
    const { masters, to, table } = this.options;
    for (const { address } of masters) this.sources.push(await ReadConnection.open(address, env));
    const targetReader = await ReadConnection.open({ ...to, database: table }, env);
    this.targetReader = targetReader;
    const argBytesMax = (await this.importer.readArgBytesMax()) ?? ARG_BYTES_DEFAULT;
    this.transfer = new KeyTransfer({
      sourceOf: (key) => this.sourceOf(key),
      target,
      targetReader,
      table,
      argBytesMax,
    });
    const marker = replyText(await targetReader.send(['GET', MARKER_KEY]));
    const saved = await this.state.load();
    if (saved !== undefined && saved.id === marker) {
      this.checkpoint = { ...saved, mayMerge: saved.mayMerge || mayMerge };
      report(`resuming the import into table ${table} after ${plural(saved.copied, 'key')}`);
      return;
    }
    await tables.prepare(table).catch((error: Error) => {
      throw marker === undefined
        ? error
        : new Error(`${error.message}; to resume its interrupted import, specify the same --state-dir`);
    });
    this.checkpoint = { id: randomUUID(), mayMerge, copied: 0, offset: 0 };
  }

  /** Marks the table as the target of this import. Returns false if the source turns out to be that same table. */
  async claimTable(): Promise<boolean> {
    await this.state.save(this.checkpoint);
    await this.transfer.write(['SET', MARKER_KEY, this.checkpoint.id]);
    await this.importer.deps.target.drained();
    const inSource = await this.sourceOf(Buffer.from(MARKER_KEY)).call(['GET', MARKER_KEY]);
    return replyText(inSource) !== this.checkpoint.id;
  }

  /** Copies the functions, the indexes, and the keys that no earlier run has copied. Returns the number of keys listed. */
  async copy(): Promise<number> {
    const { target, report } = this.importer.deps;
    const warning = await this.copyFunctions();
    if (warning !== undefined) report(warning);
    await this.indexImport().start();
    const total = this.checkpoint.listed ?? (await this.listKeys());
    await this.save({ listed: total });
    let { copied, offset } = this.checkpoint;
    if (copied === total) return total;
    /** The pages whose writes are queued, each with the number of commands that had been added by its end. */
    const queued: { commands: number; copied: number; offset: number }[] = [];
    for await (const { keys, nextOffset } of this.state.readKeys(offset)) {
      this.reportNewTypes(await this.transfer.copy(keys));
      copied += keys.length;
      offset = nextOffset;
      queued.push({ commands: target.commandsAdded, copied, offset });
      const last = queued.findLastIndex(({ commands }) => commands <= target.commandsDone);
      const applied = queued.splice(0, last + 1).at(-1);
      if (applied !== undefined) await this.save({ copied: applied.copied, offset: applied.offset });
      this.options.onProgress({ phase: 'copied', keys: copied, total });
    }
    await target.drained();
    await this.save({ copied, offset });
    return total;
  }

  /** Compares every key and repairs the differences. Writes the keys that are not imported to the report file. */
  async verify(): Promise<Verification> {
    const result: Verification = { equal: 0, repaired: 0, deleted: 0, different: 0, skipped: new Map() };
    await this.state.clearReport();
    const total = await this.listKeys();
    let verified = 0;
    for await (const { keys } of this.state.readKeys(0)) {
      await this.verifyPage(keys, result);
      verified += keys.length;
      this.options.onProgress({ phase: 'verified', keys: verified, total });
    }
    if (!this.checkpoint.mayMerge) result.deleted = await this.deleteExtraKeys();
    for (const reason of await checkHashSlots(this.options.masters))
      this.importer.deps.report(`warning: cannot confirm that all keys were imported: ${reason}`);
    await this.copyFunctions();
    await this.indexImport().finish();
    await this.importer.deps.target.confirmStored();
    return result;
  }

  /** Removes the marker and the state, after which the import can no longer be resumed. */
  async complete(): Promise<void> {
    await this.transfer.write(['UNLINK', MARKER_KEY]);
    await this.importer.deps.target.drained();
    await this.state.remove();
  }

  close(): void {
    for (const connection of [...this.sources, this.targetReader]) connection?.close();
  }

  private sourceOf(key: Buffer): ReadConnection {
    const source = this.sources[this.options.masters.findIndex(({ owns }) => owns(key))];
    if (source === undefined) throw new Error(`no master of the source cluster serves key ${formatKey(key)}`);
    return source;
  }

  private async save(changes: Partial<Checkpoint>): Promise<void> {
    this.checkpoint = { ...this.checkpoint, ...changes };
    await this.state.save(this.checkpoint);
  }

  /** Returns a warning if the source does not list its functions. */
  private copyFunctions(): Promise<string | undefined> {
    return importLibraries({
      source: this.sources[0]!,
      targetReader: this.targetReader!,
      target: this.importer.deps.target,
      table: this.options.table,
      created: this.checkpoint.libraries ?? [],
      save: (libraries) => this.save({ libraries }),
    });
  }

  private indexImport(): IndexImport {
    const { env, report } = this.importer.deps;
    const { masters, to, table } = this.options;
    return new IndexImport(masters[0]!.address, { ...to, database: table }, env, report, {
      created: this.checkpoint.indexes ?? [],
      save: (indexes) => this.save({ indexes }),
    });
  }

  /** Replaces the key list. Returns the number of keys. */
  private async listKeys(): Promise<number> {
    const { sources, options } = this;
    let listed = 0;
    async function* pages(): AsyncGenerator<readonly Buffer[]> {
      for (const source of sources) {
        for await (const keys of source.scan()) {
          listed += keys.length;
          options.onProgress({ phase: 'listed', keys: listed });
          yield keys;
        }
      }
    }
    await this.state.writeKeys(pages());
    return listed;
  }

  private async verifyPage(keys: readonly Buffer[], result: Verification): Promise<void> {
    const first = await this.transfer.compare(keys);
    result.equal += first.equal;
    // A read also fails if the key changes its type or is deleted meanwhile, so failed reads are repeated once.
    let suspects: readonly TypedKey[] = [...first.different, ...first.skipped];
    const skipped: SkippedKey[] = [];
    for (let repairs = 0; repairs < REPAIRS_MAX && suspects.length > 0; repairs++) {
      const notCopied = await this.transfer.copy(suspects.map(({ key }) => key));
      const names = new Set(notCopied.map(({ key }) => toLatin1(key)));
      const copied = suspects.map(({ key }) => key).filter((key) => !names.has(toLatin1(key)));
      await this.importer.deps.target.drained();
      const again = await this.transfer.compare(copied);
      result.equal += again.equal;
      result.repaired += again.equal;
      pushAll(skipped, notCopied);
      suspects = [...again.different, ...again.skipped];
    }
    result.different += suspects.length;
    for (const { type } of skipped) result.skipped.set(type, (result.skipped.get(type) ?? 0) + 1);
    this.reportNewTypes(skipped);
    const remaining = suspects.map((typed) => ({ ...typed, reason: STILL_DIFFERENT }));
    await this.state.appendToReport([...skipped, ...remaining].map(formatReportLine));
  }

  /** Deletes the keys that were deleted in the source after they were copied. Returns their number. */
  private async deleteExtraKeys(): Promise<number> {
    let checked = 0;
    let deleted = 0;
    const deleteIfExtra = async (key: Buffer): Promise<void> => {
      if (isMarkerKey(key) || replyNumber(await this.sourceOf(key).send(['EXISTS', key])) !== 0) return;
      deleted += 1;
      await this.transfer.write(['UNLINK', key]);
    };
    for await (const keys of this.targetReader!.scan()) {
      await Promise.all(keys.map(deleteIfExtra));
      checked += keys.length;
      this.options.onProgress({ phase: 'checked for deletion', keys: checked });
    }
    await this.importer.deps.target.drained();
    return deleted;
  }

  /** Reports the first skipped key of each type, so that the user does not have to wait for the summary. */
  private reportNewTypes(skipped: readonly SkippedKey[]): void {
    for (const { key, type, reason } of skipped) {
      if (this.reportedTypes.has(type)) continue;
      this.reportedTypes.add(type);
      this.importer.deps.report(`cannot import key ${formatKey(key)} of type ${type}: ${reason}`);
    }
  }
}

/** A name that is not valid UTF-8 is given in Base64. */
function formatReportLine({ key, type, reason }: SkippedKey): string {
  const text = key.toString();
  const name = Buffer.from(text).equals(key) ? { key: text } : { keyBase64: key.toString('base64') };
  return JSON.stringify({ ...name, type, reason });
}
