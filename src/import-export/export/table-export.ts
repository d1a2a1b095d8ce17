/**
 * Exports a table (a Talus keyspace, comparable to a Redis database) as a stream of RDB bytes, for `talus
 * export` and for the SYNC command. Each key is read atomically, but different keys are read at different
 * times, so the result is not a point-in-time snapshot.
 */

import { decodeDumpPayload } from '../../rdb/dump-payload.js';
import {
  encodeFileHeader,
  encodeKey,
  encodeLibrary,
  encodeSelectDatabase,
  withRdbTrailer,
} from '../../rdb/file-writer.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import type { Arg, Argv } from '../client/command-encoding.js';
import {
  CommandRejected,
  type CommandRunner,
  retryTransientErrors,
  sendWithRetries,
} from '../client/command-runner.js';
import {
  parseExpiryReply,
  parseLibraryCode,
  parseScanReply,
  replyBytes,
  replyItems,
  replyNumber,
} from '../client/reply-accessors.js';
import { LargeValueReader } from './large-value-reader.js';
import { exceedsReplyLimit, isReplyTooLarge, ReplyLimitDetector } from './reply-limit.js';
import type { Spool } from './spool.js';

export interface ExportDeps {
  readonly runner: CommandRunner;
  readonly env: Pick<Env, 'after' | 'wallMs'>;
  /** Temporary storage for one large value at a time. */
  readonly spool: Spool;
  /** If true, exports only the function libraries and no keys. */
  readonly onlyFunctions?: boolean;
  /** Called after each key is exported. */
  readonly onKeyExported?: () => void;
}

const SCAN_COUNT = 1000;
/** Values whose MEMORY USAGE exceeds this size are read in chunks. */
const LARGE_BYTES = 1024 * 1024;
/** Small values are fetched in batches of about this many bytes. */
const BATCH_BYTES = 4 * 1024 * 1024;
/** The Redis version recorded in the file's header. */
const REPORTED_REDIS_VERSION = '7.0.0';

type ScanPage = ReturnType<typeof parseScanReply>;

interface KeyInfo {
  readonly key: Buffer;
  readonly bytes: number;
}

class KeyNotExportable extends CommandRejected {
  constructor(key: Buffer, reason: string) {
    super(`cannot export key ${JSON.stringify(key.toString())}: ${reason}`);
  }
}

export function exportRdb(deps: ExportDeps): AsyncGenerator<Buffer, void> {
  return withRdbTrailer(new TableExport({ ...deps, runner: new ReplyLimitDetector(deps.runner) }).items());
}

class TableExport {
  private readonly largeValues: LargeValueReader;

  constructor(private readonly deps: ExportDeps) {
    this.largeValues = new LargeValueReader(deps.runner, deps.env, deps.spool);
  }

  async *items(): AsyncGenerator<Buffer, void> {
    const seconds = String(Math.floor(this.deps.env.wallMs() / 1000));
    yield encodeFileHeader({ 'redis-ver': REPORTED_REDIS_VERSION, 'redis-bits': '64', ctime: seconds });
    for (const code of await this.libraries()) yield encodeLibrary(code);
    if (this.deps.onlyFunctions) return;
    yield encodeSelectDatabase(0);
    for (let cursor: Arg | undefined = '0'; cursor !== undefined;) {
      const [reply] = await this.read([['SCAN', cursor, 'COUNT', SCAN_COUNT]]);
      const { next, elements }: ScanPage = parseScanReply(reply);
      yield* this.exportPage(elements);
      cursor = next;
    }
  }

  private async libraries(): Promise<readonly Buffer[]> {
    const [list] = await this.read([['FUNCTION', 'LIST', 'WITHCODE']]);
    return parseLibraryCode(list);
  }

  private async *exportPage(keys: readonly Buffer[]): AsyncGenerator<Buffer, void> {
    if (keys.length === 0) return;
    const sizes = await retryTransientErrors(
      this.deps.runner,
      this.deps.env,
      keys.map((key): Argv => ['MEMORY', 'USAGE', key]),
    );
    for (const reply of sizes)
      if (reply.kind === 'error' && !exceedsReplyLimit(reply.text)) throw new CommandRejected(reply.text);
    const infos = keys.map(
      (key, at): KeyInfo => ({
        key,
        // Even the elements that MEMORY USAGE samples can be too large to load.
        bytes: sizes[at]!.kind === 'error' ? Number.POSITIVE_INFINITY : (replyNumber(sizes[at]) ?? 0),
      }),
    );
    for (const info of infos) if (info.bytes > LARGE_BYTES) yield* this.exportLargeKey(info);
    const small = infos.filter(({ bytes }) => bytes <= LARGE_BYTES);
    for (const batch of batchBySize(small)) {
      try {
        yield* this.exportSmallKeys(batch);
      } catch (error) {
        if (!isReplyTooLarge(error)) throw error;
        // MEMORY USAGE only samples a collection, so it can miss the large elements.
        for (const info of batch) yield* this.exportLargeKey(info);
      }
    }
  }

  private async *exportSmallKeys(infos: readonly KeyInfo[]): AsyncGenerator<Buffer, void> {
    const replies = await this.read(
      infos.flatMap(({ key }): Argv[] => [['MULTI'], ['PEXPIRETIME', key], ['DUMP', key], ['EXEC']]),
    );
    // Check all replies before the first key is written, because the caller may read them again in chunks.
    const values = infos.map(({ key }, at) => {
      const [expiry, dump] = replyItems(replies[4 * at + 3]);
      if (dump === undefined) throw new KeyNotExportable(key, 'the transaction that reads it was aborted');
      if (dump.kind === 'error') throw new KeyNotExportable(key, dump.text);
      return { key, expiry, dump };
    });
    for (const { key, expiry, dump } of values) {
      const payload = replyBytes(dump);
      // The key was deleted after it was scanned.
      if (payload === undefined) continue;
      yield* encodeKey(key, parseExpiryReply(expiry), decodeDumpPayload(payload)!.value);
      this.deps.onKeyExported?.();
    }
  }

  private async *exportLargeKey(info: KeyInfo): AsyncGenerator<Buffer, void> {
    const { key } = info;
    try {
      const value = await this.largeValues.read(key);
      if (value === undefined) return yield* this.exportSmallKeys([info]);
      yield* encodeKey(key, value.expireAtMs, value.head);
    } catch (error) {
      const lacksKey = isReplyTooLarge(error) && !(error instanceof KeyNotExportable);
      throw lacksKey ? new KeyNotExportable(key, error.message) : error;
    }
    yield* this.deps.spool.read();
    this.deps.onKeyExported?.();
  }

  private read(commands: readonly Argv[]): Promise<readonly Reply[]> {
    return sendWithRetries(this.deps.runner, this.deps.env, commands);
  }
}

function* batchBySize(infos: readonly KeyInfo[]): Generator<readonly KeyInfo[]> {
  let batch: KeyInfo[] = [];
  let bytes = 0;
  for (const info of infos) {
    batch.push(info);
    bytes += info.bytes;
    if (bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
