/**
 * Manages the tables that an import writes to. A *table* is a Talus keyspace, comparable to a Redis database,
 * and `database` parameters name one. Each table is checked before its first write, and a non-empty table is
 * rejected unless `--merge` is set. Function libraries are global in Redis, so they are loaded into every
 * table. The numbered databases share theirs, so an import deletes only the libraries that it has loaded.
 */
import { decodeDumpPayload } from '../../rdb/dump-payload.js';
import { Input } from '../../rdb/input.js';
import { readString } from '../../rdb/strings.js';
import type { Env } from '../../runtime/env.js';
import { plural } from '../../util/plural.js';
import { type Argv, argToBuffer } from '../client/command-encoding.js';
import { type CommandRunner, sendWithRetries } from '../client/command-runner.js';
import { replyNumber } from '../client/reply-accessors.js';
import { scanKeys } from '../client/scan-keys.js';
import type { ImportTarget } from './import-target.js';

const FUNCTIONS_KEPT_WARNING =
  'functions deleted on the source are kept on the target: with --merge, they may have replaced existing ones';

export class TargetTables {
  private readonly prepared = new Map<string, Promise<void>>();
  /** The code of the imported libraries, by name. They are loaded into tables that are prepared later. */
  private readonly libraries = new Map<string, Buffer>();

  constructor(
    private readonly runner: CommandRunner,
    private readonly env: Env,
    private readonly target: ImportTarget,
    private readonly mayMerge: boolean,
    private readonly report: (text: string) => void,
  ) {}

  get all(): readonly string[] {
    return [...this.prepared.keys()];
  }

  /**
   * Checks a table and loads the function libraries into it. Must be called before the first write to the
   * table.
   */
  prepare(database: string): Promise<void> {
    const existing = this.prepared.get(database);
    if (existing !== undefined) return existing;
    const preparation = this.checkAndLoadFunctions(database);
    this.prepared.set(database, preparation);
    return preparation;
  }

  /**
   * Applies a FUNCTION command to all tables, including those that are prepared later. The change must be
   * idempotent, because every master of a cluster sends it and because it is retried after an unknown
   * outcome. So existing libraries are replaced, and deleting a missing library is not an error
   * (`batch-writer.ts`).
   */
  async changeFunctions(change: Argv): Promise<void> {
    if (isFlush(change) && this.mayMerge) this.report(FUNCTIONS_KEPT_WARNING);
    else if (isFlush(change))
      for (const name of [...this.libraries.keys()]) await this.changeFunctions(['FUNCTION', 'DELETE', name]);
    const argv = toIdempotentChange(change);
    if (argv === undefined) return;
    if (String(argv[1]).toLowerCase() === 'delete') this.libraries.delete(String(argv[2]));
    for (const code of loadedCode(argv)) this.libraries.set(libraryName(code), code);
    for (const database of this.prepared.keys()) await this.target.add({ database, argv });
  }

  /** Prepares a table to receive the function libraries if the source has no keys. */
  async prepareForFunctions(database: string): Promise<void> {
    if (this.prepared.size === 0 && this.libraries.size > 0) await this.prepare(database);
  }

  /**
   * Deletes the keys for which `owns` returns true, from one table or from all. Keys are deleted individually
   * and in order with the other writes, because a FLUSHDB with an unknown outcome could take effect late.
   */
  async clear(owns: (key: Buffer) => boolean, table?: string): Promise<void> {
    if (this.mayMerge) {
      this.report(
        'keys deleted on the source during the import are kept on the target: with --merge, imported keys cannot be distinguished from existing ones',
      );
      return;
    }
    await this.target.drained();
    for (const database of table === undefined ? this.all : [table]) {
      for await (const keys of scanKeys(this.runner, this.env, database)) {
        for (const key of keys) if (owns(key)) await this.target.add({ database, argv: ['UNLINK', key] });
      }
    }
  }

  private async checkAndLoadFunctions(database: string): Promise<void> {
    const [, size] = await sendWithRetries(this.runner, this.env, [['SELECT', database], ['DBSIZE']]).catch(
      (error) => {
        throw new Error(`cannot use table ${database}: ${error.message}`);
      },
    );
    const keys = replyNumber(size) ?? 0;
    if (keys > 0 && !this.mayMerge)
      throw new Error(
        `table ${database} already contains ${plural(keys, 'key')}: empty it, or use --merge to import into it anyway`,
      );
    for (const code of this.libraries.values())
      await this.target.add({ database, argv: ['FUNCTION', 'LOAD', 'REPLACE', code] });
  }
}

function isFlush(argv: Argv): boolean {
  return [argv[1], argv[3]].some((arg) => String(arg).toLowerCase() === 'flush');
}

/**
 * Rewrites a FUNCTION command so that it is idempotent and affects only the libraries that it names. Handles
 * `LOAD [REPLACE] code`, `RESTORE payload [FLUSH | APPEND | REPLACE]` and `DELETE name`. Returns undefined
 * for FLUSH.
 */
function toIdempotentChange(argv: Argv): Argv | undefined {
  switch (String(argv[1]).toLowerCase()) {
    case 'load':
      return ['FUNCTION', 'LOAD', 'REPLACE', argv.at(-1)!];
    case 'restore':
      return ['FUNCTION', 'RESTORE', argv[2]!, 'REPLACE'];
    case 'flush':
      return undefined;
    default:
      return argv;
  }
}

/** Returns the code of each library that the result of `toIdempotentChange` loads. */
function loadedCode(argv: Argv): readonly Buffer[] {
  if (argv[1] === 'LOAD') return [argToBuffer(argv[3]!)];
  const payload = argv[1] === 'RESTORE' ? decodeDumpPayload(argToBuffer(argv[2]!)) : undefined;
  if (payload === undefined) return [];
  const input = new Input(payload.value);
  const codes: Buffer[] = [];
  while (input.remaining > 0) {
    // Each library follows an opcode.
    input.u8();
    codes.push(readString(input));
  }
  return codes;
}

function libraryName(code: Buffer): string {
  return /\bname=["']?(\w+)/i.exec(code.toString('latin1', 0, code.indexOf('\n')))?.[1] ?? '';
}
