/**
 * Preflight check for importing an RDB file. It finds everything that would make the import fail before the
 * first write, so that an unsuitable file is not partially loaded.
 */
import { formatKey, type RdbItem } from '../../rdb/file-reader.js';
import { supportsLoadChunk } from '../../rdb/filter-chunks.js';
import type { ValuePart } from '../../rdb/value.js';
import { plural } from '../../util/plural.js';
import type { DatabaseToTable } from '../source/command-translator.js';
import { describeUnsupportedKey } from './rdb-loader.js';

export interface FileCheckDeps {
  /**
   * Maps a Redis database number to the Talus table (keyspace) that receives its keys, or to undefined if the
   * database is not imported.
   */
  readonly tableOf: DatabaseToTable;
  readonly skipsModules: boolean;
  /** The maximum size of a command argument that the target accepts. */
  readonly argBytesMax: number;
}

type ModulePart = Extract<ValuePart, { kind: 'module' }>;

/** The maximum encoded size of a module value's element, excluding the contents of a string. */
const ELEMENT_OVERHEAD_BYTES_MAX = 10;
const LISTED_PROBLEMS_MAX = 10;

export class FileCheck {
  keys = 0;
  /** The tables that will receive keys. */
  readonly tables = new Set<string>();
  private table: string | undefined;
  private readonly problems: string[] = [];
  private unlistedProblems = 0;
  private key: Buffer = Buffer.alloc(0);
  private isTooLarge = false;
  /** The size of the current module value, which is sent as a single argument. */
  private moduleBytes = 0;

  constructor(private readonly deps: FileCheckDeps) {
    this.table = deps.tableOf(0);
  }

  checkItem(item: RdbItem): void {
    const { table } = this;
    if (item.kind === 'database') this.table = this.deps.tableOf(item.number);
    if (table === undefined) return;
    switch (item.kind) {
      case 'array':
      case 'module':
        if (!this.deps.skipsModules && item.key !== undefined)
          this.addProblem(`${describeUnsupportedKey(item)} (use --skip-modules to skip it)`);
        return;
      case 'key':
        this.tables.add(table);
        this.key = item.key;
        this.isTooLarge = this.exceedsArgLimit([item.key]);
        this.moduleBytes = 0;
        return;
      case 'part':
        if (item.part.kind === 'module') this.addModulePart(item.part);
        else this.isTooLarge ||= this.exceedsArgLimit(partArgs(item.part));
        return;
      case 'valueEnd':
        this.keys += 1;
        if (this.isTooLarge)
          this.addProblem(
            `key ${formatKey(this.key)} contains an element larger than the target's limit of ${this.deps.argBytesMax} bytes`,
          );
    }
  }

  /** Throws if the check found any problem. */
  throwIfFailed(path: string): void {
    if (this.problems.length === 0) return;
    const more =
      this.unlistedProblems === 0
        ? ''
        : `; and ${plural(this.unlistedProblems, 'more key')} with similar problems`;
    throw new Error(`cannot import ${path} (nothing was written): ${this.problems.join('; ')}${more}`);
  }

  private addProblem(problem: string): void {
    if (this.problems.length < LISTED_PROBLEMS_MAX) this.problems.push(problem);
    else this.unlistedProblems += 1;
  }

  private addModulePart(part: ModulePart): void {
    if (supportsLoadChunk(part)) return;
    const { elements } = part;
    for (const element of elements)
      this.moduleBytes += ELEMENT_OVERHEAD_BYTES_MAX + (element.kind === 'string' ? element.bytes.length : 0);
    this.isTooLarge ||= this.moduleBytes > this.deps.argBytesMax;
  }

  private exceedsArgLimit(args: readonly Buffer[]): boolean {
    return args.some(({ length }) => length > this.deps.argBytesMax);
  }
}

function partArgs(part: Exclude<ValuePart, ModulePart>): readonly Buffer[] {
  switch (part.kind) {
    case 'string':
      return [part.bytes];
    case 'hash':
      return part.fields.flatMap(({ key, value }) => [key, value]);
    case 'zset':
      return part.members.map(({ member }) => member);
    case 'stream':
      return part.entries.flatMap(({ fieldsAndValues }) => fieldsAndValues);
    default:
      return part.elements;
  }
}
