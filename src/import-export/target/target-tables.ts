/**
 * The tables that a copy is written to. Each is checked before the first write: a table with keys is refused, unless merging was asked for. Functions,
 * which a Redis has once, go into each of them.
 */
import type { Env } from '../../runtime/env.js';
import { plural } from '../../util/plural.js';
import type { Argv } from '../client/command-encoding.js';
import { type CommandRunner, sendWithRetries } from '../client/command-runner.js';
import { replyNumber } from '../client/reply-accessors.js';
import { scanKeys } from '../client/scan-keys.js';
import type { ImportTarget } from './import-target.js';

const FUNCTIONS_KEPT_WARNING =
  'functions deleted on the source are kept: with --merge, imported functions cannot be distinguished from existing ones';

export class TargetTables {
  private readonly prepared = new Map<string, Promise<void>>();
  /** All changes of functions, in order: for tables that are entered later. */
  private readonly functionCommands: Argv[] = [];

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

  /** Must be called before a table is written to. */
  prepare(database: string): Promise<void> {
    const existing = this.prepared.get(database);
    if (existing !== undefined) return existing;
    const preparation = this.checkAndLoadFunctions(database);
    this.prepared.set(database, preparation);
    return preparation;
  }

  /**
   * Changes the functions in all tables, also in those that are entered later. Each master of a cluster sends the same, and after an unknown outcome a
   * change is repeated: so existing libraries are replaced, and one to be deleted may be gone (batch-writer.ts).
   */
  async changeFunctions(change: Argv): Promise<void> {
    const removesAll = isFlush(change);
    if (removesAll && this.mayMerge) this.report(FUNCTIONS_KEPT_WARNING);
    else if (removesAll) this.functionCommands.length = 0;
    const argv = removesAll && !this.mayMerge ? change : toIdempotentChange(change);
    if (argv === undefined) return;
    this.functionCommands.push(argv);
    for (const database of this.prepared.keys()) await this.target.add({ database, argv });
  }

  /** Enters a table for functions when the source has no keys. */
  async prepareForFunctions(database: string): Promise<void> {
    if (this.prepared.size === 0 && this.functionCommands.length > 0) await this.prepare(database);
  }

  /**
   * Deletes the keys that `owns` names, from one table or from all. One by one, in order with all other writes: after an unknown outcome a FLUSHDB
   * might be carried out late.
   */
  async clear(owns: (key: Buffer) => boolean, table?: string): Promise<void> {
    if (this.mayMerge) {
      this.report(
        'keys deleted on the source in the meantime are kept: with --merge, imported keys cannot be distinguished from existing ones',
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
    for (const argv of this.functionCommands) await this.target.add({ database, argv });
  }
}

function isFlush(argv: Argv): boolean {
  return [argv[1], argv[3]].some((arg) => String(arg).toLowerCase() === 'flush');
}

/**
 * The change in a form that deletes nothing but what it names: LOAD [REPLACE] CODE, RESTORE PAYLOAD [FLUSH | APPEND | REPLACE], or DELETE NAME.
 * Undefined for FLUSH.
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
