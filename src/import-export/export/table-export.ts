/**
 * Exports a table as an RDB file. Each key is consistent in itself, but keys are read at different moments.
 */

import { openPayload } from '../../rdb/dump-payload.js';
import { databaseItem, fileHead, keyItem, libraryItem, sealedFile } from '../../rdb/file-writer.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import type { Argv } from '../client/command-encoding.js';
import { type Asker, ask, Refused } from '../client/command-runner.js';
import { bytesOf, itemsOf, numberOf, scannedOf, textOf } from '../client/reply-accessors.js';
import { expiryOf, LargeValues } from './large-value-reader.js';
import type { Spool } from './spool.js';

export interface ExportHost {
  readonly asker: Asker;
  readonly env: Pick<Env, 'after' | 'wallMs'>;
  /** Holds one large value at a time. */
  readonly spool: Spool;
  /** Exports no keys. */
  readonly onlyFunctions?: boolean;
  /** Called after each key. */
  readonly wrote?: () => void;
}

const SCAN_COUNT = 1000;
/** Values that are larger, by MEMORY USAGE, are read in pieces. */
const LARGE_BYTES = 1024 * 1024;
/** Small values are requested together, up to this many bytes. */
const BATCH_BYTES = 4 * 1024 * 1024;
/** The version of Redis that the file names as its writer. */
const AS_VERSION = '7.0.0';

type Scanned = ReturnType<typeof scannedOf>;

interface Sized {
  readonly key: Buffer;
  readonly bytes: number;
  readonly type: string;
}

export function exportedFile(host: ExportHost): AsyncGenerator<Buffer, void> {
  return sealedFile(new TableExport(host).items());
}

class TableExport {
  private readonly large: LargeValues;

  constructor(private readonly host: ExportHost) {
    this.large = new LargeValues(host.asker, host.env, host.spool);
  }

  async *items(): AsyncGenerator<Buffer, void> {
    const seconds = String(Math.floor(this.host.env.wallMs() / 1000));
    yield fileHead({ 'redis-ver': AS_VERSION, 'redis-bits': '64', ctime: seconds });
    for (const code of await this.libraries()) yield libraryItem(code);
    if (this.host.onlyFunctions) return;
    yield databaseItem(0);
    for (let cursor: string | undefined = '0'; cursor !== undefined; ) {
      const [reply] = await this.read([['SCAN', cursor, 'COUNT', SCAN_COUNT]]);
      const { next, found }: Scanned = scannedOf(reply);
      yield* this.page(found);
      cursor = next;
    }
  }

  private async libraries(): Promise<readonly Buffer[]> {
    const [list] = await this.read([['FUNCTION', 'LIST', 'WITHCODE']]);
    return itemsOf(list).flatMap((library) => {
      const words = itemsOf(library);
      const at = words.findIndex((word) => textOf(word) === 'library_code');
      return at < 0 ? [] : (bytesOf(words[at + 1]) ?? []);
    });
  }

  private async *page(keys: readonly Buffer[]): AsyncGenerator<Buffer, void> {
    if (keys.length === 0) return;
    const sizes = await this.read(
      keys.flatMap((key): Argv[] => [
        ['MEMORY', 'USAGE', key],
        ['TYPE', key],
      ]),
    );
    const sized = keys.map(
      (key, at): Sized => ({ key, bytes: numberOf(sizes[2 * at]) ?? 0, type: textOf(sizes[2 * at + 1])! }),
    );
    for (const one of sized) if (one.bytes > LARGE_BYTES) yield* this.largeKey(one);
    const small = sized.filter(({ bytes }) => bytes <= LARGE_BYTES);
    for (const batch of batchesOf(small)) yield* this.smallKeys(batch);
  }

  private async *smallKeys(sized: readonly Sized[]): AsyncGenerator<Buffer, void> {
    const replies = await this.read(
      sized.flatMap(({ key }): Argv[] => [['MULTI'], ['PEXPIRETIME', key], ['DUMP', key], ['EXEC']]),
    );
    for (const [at, { key }] of sized.entries()) {
      const [expiry, dump] = itemsOf(replies[4 * at + 3]);
      if (dump?.kind === 'error')
        throw new Refused(`key ${JSON.stringify(key.toString())} can't be exported: ${dump.text}`);
      const payload = bytesOf(dump);
      // The key has gone meanwhile.
      if (payload === undefined) continue;
      yield* keyItem(key, expiryOf(expiry), openPayload(payload)!.value);
      this.host.wrote?.();
    }
  }

  private async *largeKey(sized: Sized): AsyncGenerator<Buffer, void> {
    const { key, type } = sized;
    const found = await this.large.read(key, type);
    if (found === undefined) return yield* this.smallKeys([sized]);
    yield* keyItem(key, found.expireAtMs, found.head);
    yield* this.host.spool.read();
    this.host.wrote?.();
  }

  private read(commands: readonly Argv[]): Promise<readonly Reply[]> {
    return ask(this.host.asker, this.host.env, commands);
  }
}

function* batchesOf(sized: readonly Sized[]): Generator<readonly Sized[]> {
  let batch: Sized[] = [];
  let bytes = 0;
  for (const one of sized) {
    batch.push(one);
    bytes += one.bytes;
    if (bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
