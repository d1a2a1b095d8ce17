/**
 * Evacuates the corrupt files of the value log: moves their readable values to a new file, reports the rows whose
 * values are lost, and deletes each file once nothing points into it.
 *
 * A bad block does not tell which keys it held, or where the next block starts. So unlike garbage collection, a
 * *pass* starts from the tree, and scans it for pointers into the files. A bad block without such a pointer is never
 * read again. The files are sealed first, so no pointer into them can appear behind the scan.
 */
import { catchCorruption } from '../corruption.js';
import type { Engine, EngineWrite, ReclaimScope } from '../engine/engine.js';
import { keyAfter } from '../engine/rows.js';
import { CORRUPT_VALUE, getManyTolerantly, readStepTolerantly } from './background-reads.js';
import { valueFilePath } from './block.js';
import type { ValueLogDeps } from './options.js';
import {
  BEYOND_ALL_KEYS,
  FIRST_DATA_KEY,
  parsePointer,
  type ValueFile,
  type ValuePointer,
} from './tree-rows.js';
import type { ValueFiles } from './value-files.js';
import type { ValueReader } from './value-reader.js';
import type { ValueWriter } from './value-writer.js';

const STEP_ROWS = 1000;
const FAILURES_MAX = 10_000;
/** A bad sector can take seconds to fail, so a lost value is read again only once in this many reviews. */
const REVIEWS_PER_RETRY = 30;

interface Pass {
  readonly files: readonly ValueFile[];
  from: Buffer;
  /** The numbers of the files that exist. */
  readonly present: ReadonlySet<number>;
  /** The reads that have failed, by their location. */
  readonly failures: Map<string, Error>;
}

/** A readable value, and the pointer through which it was found. */
interface Survivor {
  readonly file: ValueFile;
  readonly key: Buffer;
  readonly stored: Buffer;
  readonly value: Buffer;
}

export class Evacuation {
  private pass: Pass | undefined;
  /** For each file that must stay, the last row whose value is lost. Another pass is futile until that changes. */
  private readonly blockers = new Map<ValueFile, Buffer>();
  private reviews = 0;

  constructor(
    private readonly deps: ValueLogDeps,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
    private readonly reader: ValueReader,
    private readonly writer: ValueWriter,
  ) {}

  /** Runs one step. Returns false if there is nothing to do now, or the disk is full. */
  async step(scope: ReclaimScope): Promise<boolean> {
    if (this.pass === undefined && scope !== 'scheduled') await this.reviewBlockers(scope === 'all');
    this.pass ??= await this.startPass();
    const { pass } = this;
    // The pointers of a rejected batch may yet appear in the tree.
    if (pass === undefined || !(await this.writer.isSettled())) return false;
    const range = { from: pass.from, to: BEYOND_ALL_KEYS };
    const rows = await readStepTolerantly(this.tree, range, STEP_ROWS);
    if (rows.length === 0) return this.finish(pass);
    const survivors: Survivor[] = [];
    let [last, bytes] = [pass.from, 0];
    for (const [key, stored] of rows) {
      if (bytes >= this.deps.settings.stepBytes) break;
      last = key;
      const pointer = this.deps.layout.isSeparable(key) ? parsePointer(stored) : undefined;
      const file = pointer && pass.files.find(({ number }) => number === pointer.file);
      if (file === undefined) continue;
      bytes += pointer!.valueBytes;
      const value = await this.readInPass(pass, key, pointer!);
      if (value instanceof Error) this.blockers.set(file, key);
      else if (value !== undefined) survivors.push({ key, stored, value, file });
    }
    if (survivors.length > 0 && !(await this.writer.exclusive(() => this.rewrite(survivors)))) return false;
    pass.from = keyAfter(last);
    return true;
  }

  /** Like `read`, but tries a bad block or a missing file only once, however many rows point into it. */
  private async readInPass(
    { failures, present }: Pass,
    key: Buffer,
    { file, offset }: ValuePointer,
  ): Promise<Buffer | undefined | Error> {
    const location = present.has(file) ? `${file}:${offset}` : `${file}`;
    const known = failures.get(location);
    if (known !== undefined) this.deps.listener?.onUnreadableRow(key, known);
    const value = known ?? (await this.read(key));
    if (value instanceof Error && failures.size < FAILURES_MAX) failures.set(location, value);
    return value;
  }

  /** If the value is lost, the reader notifies the listener. */
  private read(key: Buffer): Promise<Buffer | undefined | Error> {
    return this.reader.getMany([key]).then(([value]) => value, catchCorruption);
  }

  private async reviewBlockers(mustRetry: boolean): Promise<void> {
    const shouldRetry = mustRetry || ++this.reviews % REVIEWS_PER_RETRY === 0;
    for (const [file, key] of this.blockers) {
      const [stored] = await getManyTolerantly(this.tree, [key]);
      const isGone = parsePointer(stored)?.file !== file.number;
      if (isGone || (shouldRetry && !((await this.read(key)) instanceof Error))) this.blockers.delete(file);
    }
  }

  private async startPass(): Promise<Pass | undefined> {
    const { files } = this;
    const due = [...files.corrupt].filter((file) => !this.blockers.has(file));
    if (due.length === 0) return undefined;
    await this.writer.exclusive(() => files.seal((active) => due.includes(active)));
    return { files: due, from: FIRST_DATA_KEY, present: await files.listPresent(), failures: new Map() };
  }

  /** Writes the values again, except those whose rows have changed in the meantime. */
  private async rewrite(survivors: readonly Survivor[]): Promise<boolean> {
    const current = await getManyTolerantly(
      this.tree,
      survivors.map(({ key }) => key),
    );
    // A row that has become unreadable may still point to its file.
    for (const [at, { key, file }] of survivors.entries())
      if (current[at] === CORRUPT_VALUE) this.blockers.set(file, key);
    const unchanged = survivors.filter(({ stored }, at) => current[at]?.equals(stored));
    return this.writer.tryWrite(
      unchanged.map(({ key, value }): EngineWrite => ({ kind: 'put', key, value })),
    );
  }

  private async finish(pass: Pass): Promise<boolean> {
    for (const file of pass.files) {
      if (this.blockers.has(file) || !this.files.corrupt.has(file)) continue;
      if (!(await this.writer.tryDeleteFile(file))) return false;
      this.deps.env.log.info('deleted a corrupt value log file that is no longer in use', {
        file: valueFilePath(file.number),
      });
    }
    this.pass = undefined;
    if (this.files.corrupt.size === 0) this.deps.listener?.onRepaired();
    return true;
  }
}
