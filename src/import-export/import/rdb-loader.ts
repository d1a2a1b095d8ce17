/**
 * Loads the items of an RDB into the target's tables.
 */
import { type RdbItem, shownKey } from '../../rdb/file-reader.js';
import { type Argv, bytesOf } from '../client/command-encoding.js';
import type { TableOf } from '../source/command-translator.js';
import type { Target } from '../target/import-target.js';
import type { Tables } from '../target/target-tables.js';
import { ValueCommands } from './value-commands.js';

export interface LoaderHost {
  readonly target: Target;
  readonly tables: Tables;
  readonly tableOf: TableOf;
  /** The tables may have keys already. */
  readonly mayMerge: boolean;
  readonly skipsModules: boolean;
  say(text: string): void;
}

/** How many skipped keys are named. */
const NAMED_MAX = 100;

export class Loader {
  keys = 0;
  /** Keys of databases that aren't copied. */
  keysElsewhere = 0;
  /** Keys of kinds that Talus doesn't have. */
  keysSkipped = 0;
  private named = 0;
  private table: string | undefined;
  private readonly value: ValueCommands;

  constructor(private readonly host: LoaderHost) {
    this.value = new ValueCommands(host.mayMerge);
    this.table = host.tableOf(0);
  }

  async take(item: RdbItem): Promise<void> {
    switch (item.kind) {
      case 'database':
        this.table = this.host.tableOf(item.number);
        return;
      case 'library':
        return this.host.tables.changeFunctions(['FUNCTION', 'LOAD', item.code]);
      case 'module':
      case 'array':
        return this.passOver(item);
      case 'empty':
        if (this.table !== undefined) this.nameLeftOut(`key ${shownKey(item.key)} has no elements`);
        return;
      case 'key':
        if (this.table === undefined) this.keysElsewhere += 1;
        else await this.host.tables.enter(this.table);
        return this.write(this.value.begin(item.key, item.expireAtMs));
      case 'part':
        return this.write(this.value.add(item.part));
      case 'valueEnd':
        if (this.table !== undefined) this.keys += 1;
        return this.write(this.value.end());
    }
  }

  private async write(commands: Iterable<Argv>): Promise<void> {
    const { table: database } = this;
    if (database === undefined) return;
    for (const argv of commands) await this.host.target.add({ database, argv });
  }

  /** Skips a command that the source ran and the target doesn't have. */
  leaveOut(argv: Argv): void {
    const key = argv[1] === undefined ? '' : ` ${shownKey(bytesOf(argv[1]))}`;
    const what = `${String(argv[0]).toUpperCase()}${key}`;
    if (!this.host.skipsModules)
      throw new Error(
        `the source has done ${what}, which Talus has not: --skip-modules leaves such commands out`,
      );
    this.nameLeftOut(what);
  }

  private passOver(item: ForeignItem): void {
    const { skipsModules, say } = this.host;
    if (item.key === undefined)
      return say(
        `data of the module ${(item as { module: string }).module} that belongs to no key was left out`,
      );
    if (this.table === undefined) return;
    this.keysSkipped += 1;
    if (!skipsModules) throw new Error(`${foreignText(item)}: --skip-modules leaves such keys out`);
    this.nameLeftOut(foreignText(item));
  }

  private nameLeftOut(why: string): void {
    this.named += 1;
    if (this.named <= NAMED_MAX) this.host.say(`left out: ${why}`);
    if (this.named === NAMED_MAX) this.host.say('further ones are not named');
  }
}

type ForeignItem = RdbItem & { kind: 'array' | 'module' };

/** Says of which kind a skipped key is. */
export function foreignText(item: ForeignItem): string {
  const what = item.kind === 'array' ? 'an array' : `of the module ${item.module}`;
  return `key ${shownKey(item.key!)} is ${what}, which Talus has not`;
}
