/**
 * Copies errors between threads. The structured clone algorithm would drop their classes and codes, by which callers
 * tell corruption from a full disk. An error that is sent twice arrives as the same object.
 */
import { CorruptionError } from '../corruption.js';
import { DiskFull, SyncFailed } from '../disk-full.js';
import { EngineReopened } from '../engine/reopening-engine.js';

export interface ErrorCopy {
  readonly id: number;
  readonly fields: { readonly name: string; readonly message: string };
  readonly cause: ErrorCopy | undefined;
}

const CLASSES = [CorruptionError, DiskFull, EngineReopened, SyncFailed];
/** The copies of one error follow each other closely, so only the latest errors are remembered. */
const REMEMBERED_MAX = 1024;

export class ErrorCopies {
  private readonly sent = new WeakMap<Error, number>();
  private readonly received = new Map<number, Error>();
  private lastId = 0;

  encode(thrown: unknown): ErrorCopy {
    const error: NodeJS.ErrnoException = thrown instanceof Error ? thrown : new Error(String(thrown));
    const id = this.sent.get(error) ?? ++this.lastId;
    this.sent.set(error, id);
    const { name, message, stack, code, errno, cause } = error;
    const fields = { name, message, stack, code, errno };
    return { id, fields, cause: cause === undefined ? undefined : this.encode(cause) };
  }

  decode({ id, fields, cause }: ErrorCopy): Error {
    const known = this.received.get(id);
    if (known !== undefined) return known;
    const error = Object.assign(new Error(), fields, cause && { cause: this.decode(cause) });
    Object.setPrototypeOf(error, (CLASSES.find(({ name }) => name === fields.name) ?? Error).prototype);
    if (this.received.size >= REMEMBERED_MAX) this.received.delete(this.received.keys().next().value!);
    this.received.set(id, error);
    return error;
  }
}
