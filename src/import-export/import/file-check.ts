/**
 * Finds everything in an RDB file that would stop its copy, before the first write: so a file is loaded as a whole or not at all.
 */
import { type RdbItem, shownKey } from '../../rdb/file-reader.js';
import { comesInChunks } from '../../rdb/filter-chunks.js';
import type { Part } from '../../rdb/value.js';
import type { TableOf } from '../source/command-translator.js';
import { foreignText } from './rdb-loader.js';

export interface CheckHost {
  readonly tableOf: TableOf;
  readonly skipsModules: boolean;
  /** The largest word of a command that the target takes. */
  readonly wordBytesMax: number;
}

type ModulePart = Extract<Part, { kind: 'module' }>;

/** A module's element without a string's bytes. */
const ELEMENT_BYTES_MAX = 10;
const NAMED_MAX = 10;

export class FileCheck {
  keys = 0;
  /** Tables that will get keys. */
  readonly tables = new Set<string>();
  private table: string | undefined;
  private readonly obstacles: string[] = [];
  private obstaclesMore = 0;
  private key: Buffer = Buffer.alloc(0);
  private isTooLarge = false;
  /** Size of a module's value, which is sent as one word. */
  private moduleBytes = 0;

  constructor(private readonly host: CheckHost) {
    this.table = host.tableOf(0);
  }

  take(item: RdbItem): void {
    const { table } = this;
    if (item.kind === 'database') this.table = this.host.tableOf(item.number);
    if (table === undefined) return;
    switch (item.kind) {
      case 'array':
      case 'module':
        if (!this.host.skipsModules && item.key !== undefined)
          this.add(`${foreignText(item)} (--skip-modules leaves it out)`);
        return;
      case 'key':
        this.tables.add(table);
        this.key = item.key;
        this.isTooLarge = this.exceeds([item.key]);
        this.moduleBytes = 0;
        return;
      case 'part':
        if (item.part.kind === 'module') this.addModulePart(item.part);
        else this.isTooLarge ||= this.exceeds(wordsOf(item.part));
        return;
      case 'valueEnd':
        this.keys += 1;
        if (this.isTooLarge)
          this.add(`key ${shownKey(this.key)} has more than ${this.host.wordBytesMax} bytes in one word`);
    }
  }

  /** Throws if anything would stop the copy. */
  end(path: string): void {
    if (this.obstacles.length === 0) return;
    const more = this.obstaclesMore === 0 ? '' : `; and ${this.obstaclesMore} more such keys`;
    throw new Error(`${path} can't be copied, and nothing was written: ${this.obstacles.join('; ')}${more}`);
  }

  private add(obstacle: string): void {
    if (this.obstacles.length < NAMED_MAX) this.obstacles.push(obstacle);
    else this.obstaclesMore += 1;
  }

  private addModulePart(part: ModulePart): void {
    if (comesInChunks(part)) return;
    const { elements } = part;
    for (const element of elements)
      this.moduleBytes += ELEMENT_BYTES_MAX + (element.kind === 'string' ? element.bytes.length : 0);
    this.isTooLarge ||= this.moduleBytes > this.host.wordBytesMax;
  }

  private exceeds(words: readonly Buffer[]): boolean {
    return words.some(({ length }) => length > this.host.wordBytesMax);
  }
}

function wordsOf(part: Exclude<Part, ModulePart>): readonly Buffer[] {
  switch (part.kind) {
    case 'string':
      return [part.bytes];
    case 'hash':
      return part.fields.flatMap(({ key, value }) => [key, value]);
    case 'zset':
      return part.members.map(({ member }) => member);
    case 'stream':
      return part.entries.flatMap(({ words }) => words);
    default:
      return part.elements;
  }
}
