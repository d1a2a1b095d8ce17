/**
 * The tables that a copy is written to. Each is checked before the first write: a table with keys is refused, unless merging was asked for. Functions,
 * which a Redis has once, go into each of them.
 */
import type { Env } from '../../runtime/env.js';
import type { Argv } from '../client/command-encoding.js';
import { type Asker, ask } from '../client/command-runner.js';
import { numberOf } from '../client/reply-accessors.js';
import { scan } from '../client/scan-keys.js';
import type { Target } from './import-target.js';

const FUNCTIONS_STAY = 'functions that the source has removed stay: with --merge nobody knows whose they are';

export class Tables {
  private readonly entered = new Map<string, Promise<void>>();
  /** All changes of functions, in order: for tables that are entered later. */
  private readonly functionCommands: Argv[] = [];

  constructor(
    private readonly asker: Asker,
    private readonly env: Env,
    private readonly target: Target,
    private readonly mayMerge: boolean,
    private readonly say: (text: string) => void,
  ) {}

  get all(): readonly string[] {
    return [...this.entered.keys()];
  }

  /** Must be called before a table is written to. */
  enter(database: string): Promise<void> {
    const before = this.entered.get(database);
    if (before !== undefined) return before;
    const entering = this.look(database);
    this.entered.set(database, entering);
    return entering;
  }

  /**
   * Changes the functions in all tables, also in those that are entered later. Each master of a cluster sends the same, and after an unknown outcome a
   * change is repeated: so existing libraries are replaced, and one to be deleted may be gone (batch-writer.ts).
   */
  async changeFunctions(change: Argv): Promise<void> {
    const removesAll = isFlush(change);
    if (removesAll && this.mayMerge) this.say(FUNCTIONS_STAY);
    else if (removesAll) this.functionCommands.length = 0;
    const argv = removesAll && !this.mayMerge ? change : replacing(change);
    if (argv === undefined) return;
    this.functionCommands.push(argv);
    for (const database of this.entered.keys()) await this.target.add({ database, argv });
  }

  /** Enters a table for functions when the source has no keys. */
  async enterForFunctions(database: string): Promise<void> {
    if (this.entered.size === 0 && this.functionCommands.length > 0) await this.enter(database);
  }

  /**
   * Deletes the keys that `owns` names, from one table or from all. One by one, in order with all other writes: after an unknown outcome a FLUSHDB
   * might be carried out late.
   */
  async clear(owns: (key: Buffer) => boolean, only?: string): Promise<void> {
    if (this.mayMerge) {
      this.say('what the source has removed meanwhile stays: with --merge nobody knows whose it is');
      return;
    }
    await this.target.drained();
    for (const database of only === undefined ? this.all : [only]) {
      for await (const keys of scan(this.asker, this.env, database)) {
        for (const key of keys) if (owns(key)) await this.target.add({ database, argv: ['UNLINK', key] });
      }
    }
  }

  private async look(database: string): Promise<void> {
    const [, size] = await ask(this.asker, this.env, [['SELECT', database], ['DBSIZE']]).catch((why) => {
      throw new Error(`table ${database} can't be used: ${why.message}`);
    });
    const keys = numberOf(size) ?? 0;
    if (keys > 0 && !this.mayMerge)
      throw new Error(`table ${database} has ${keys} keys already: empty it, or add to them with --merge`);
    for (const argv of this.functionCommands) await this.target.add({ database, argv });
  }
}

function isFlush(argv: Argv): boolean {
  return [argv[1], argv[3]].some((word) => String(word).toLowerCase() === 'flush');
}

/**
 * The change in a form that deletes nothing but what it names: LOAD [REPLACE] CODE, RESTORE PAYLOAD [FLUSH | APPEND | REPLACE], or DELETE NAME.
 * Undefined for FLUSH.
 */
function replacing(argv: Argv): Argv | undefined {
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
