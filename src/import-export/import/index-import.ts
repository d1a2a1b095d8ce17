/**
 * Copies the definitions of a database's search indexes to a table. They are created before the keys are imported, so
 * that no backfill remains at the cutover, and are compared with the source again at the end. A definition that
 * cannot be copied is reported, and does not stop the import.
 */
import { createHash } from 'node:crypto';
import { formatKey } from '../../rdb/file-reader.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { type Argv, encodeCommands } from '../client/command-encoding.js';
import { retryTransientErrors } from '../client/command-runner.js';
import { ReconnectingClient } from '../client/reconnecting-client.js';
import { replyItems } from '../client/reply-accessors.js';
import type { ServerAddress } from '../client/server-address.js';
import { definitionArgs, replyArg } from '../source/index-definition.js';

const NO_SEARCH = /unknown|unsupported|not supported|needs feature level/i;
const UNKNOWN_INDEX = 'Unknown Index name';
/** Takes the place of the digest of a definition that no import can have created. */
const UNSUPPORTED_DEFINITION = 'unsupported';

type Call = (argv: Argv) => Promise<Reply>;

/** An index that the import has created, with digests of the definitions that the two servers reported for it. */
export interface CreatedIndex {
  readonly name: string;
  readonly source: string;
  readonly target: string;
}

/** Stores the created indexes from one run of an import to the next. */
export interface IndexHistory {
  readonly created: readonly CreatedIndex[];
  save(created: readonly CreatedIndex[]): Promise<void>;
}

interface CopyResult {
  readonly total: number;
  readonly problems: readonly string[];
  /** One of the problems, if another attempt is needed to solve it. */
  readonly failure: string | undefined;
}

/** A server has refused a command, or a definition is unsupported or conflicts with another. */
class NotImportable extends Error {
  override readonly name = 'NotImportable';
}

export class IndexImport {
  /** The indexes that this import has created, by name. No other index is ever dropped. */
  private readonly created: Map<string, CreatedIndex>;

  /** Both addresses select their database. */
  constructor(
    private readonly source: ServerAddress,
    private readonly target: ServerAddress,
    private readonly env: Env,
    private readonly report: (text: string) => void,
    private readonly history?: IndexHistory,
  ) {
    this.created = new Map(history?.created.map((index) => [index.name, index]));
  }

  async start(): Promise<void> {
    // If a server is unreachable, the import itself fails with a better message. Otherwise `finish` tries again.
    const { problems } = await this.copyAll().catch(() => ({ problems: [] }));
    for (const problem of problems) this.report(problem);
  }

  /** If the import has a history, it can be resumed, so this throws if an index may be outdated. */
  async finish(): Promise<void> {
    const table = `table ${this.target.database}`;
    try {
      const { total, problems, failure } = await this.copyAll();
      if (this.history !== undefined && failure !== undefined) throw new Error(failure);
      for (const problem of problems) this.report(problem);
      if (total > 0) this.report(`${table}: imported ${total - problems.length} of ${total} search indexes`);
    } catch (error) {
      const { message } = error as Error;
      if (this.history !== undefined && (this.created.size > 0 || !(error instanceof NotImportable)))
        throw new Error(`the search indexes of ${table} may be outdated: ${message}`);
      this.report(`${table}: search indexes may be missing or outdated: ${message}`);
    }
  }

  private copyAll(): Promise<CopyResult> {
    return this.withConnection(this.source, async (source) => {
      const names = await listIndexes(source);
      const problems: string[] = [];
      let failure: string | undefined;
      if (names.length + this.created.size > 0)
        await this.withConnection(this.target, async (target) => {
          for (const name of this.created.keys()) if (!names.includes(name)) await this.drop(target, name);
          for (const name of names)
            await this.copy(source, target, name).catch((error: Error) => {
              problems.push(`cannot import search index ${formatKey(fromLatin1(name))}: ${error.message}`);
              if (this.created.has(name) || !(error instanceof NotImportable)) failure = problems.at(-1);
            });
        });
      return { total: names.length, problems, failure };
    });
  }

  private async copy(source: Call, target: Call, name: string): Promise<void> {
    const info = await source(['FT.INFO', fromLatin1(name)]);
    if (info.kind === 'error') throw new NotImportable(`FT.INFO failed: ${info.text}`);
    let definition: Argv;
    try {
      definition = definitionArgs(info);
    } catch (error) {
      await this.drop(target, name);
      throw new NotImportable((error as Error).message);
    }
    const wanted = digestOf(definition);
    if (this.created.get(name)?.source !== wanted) await this.drop(target, name);
    const current = (await readDigest(target, name)) ?? (await this.create(target, name, definition));
    if (current === this.created.get(name)?.target) return;
    await this.forget(name);
    if (current !== wanted)
      throw new NotImportable('the table already has an index with this name and a different definition');
  }

  /** Returns the digest of the index that the target then has under this name. */
  private async create(target: Call, name: string, definition: Argv): Promise<string> {
    const source = digestOf(definition);
    // The index is recorded before it is created, so that an interrupted run does not forget it.
    await this.remember({ name, source, target: source });
    const reply = await target(['FT.CREATE', fromLatin1(name), ...definition]);
    if (reply.kind === 'error' && reply.text !== 'Index already exists') {
      await this.forget(name);
      throw new NotImportable(`Talus rejected it: ${reply.text}`);
    }
    const digest = await readDigest(target, name);
    if (digest === undefined) throw new Error('it was dropped from the table while it was being created');
    if (reply.kind !== 'error') await this.remember({ name, source, target: digest });
    return digest;
  }

  /** Drops the index if this import has created it, and nobody has changed or replaced it since. */
  private async drop(target: Call, name: string): Promise<void> {
    const created = this.created.get(name);
    if (created === undefined) return;
    if ((await readDigest(target, name)) === created.target) {
      const reply = await target(['FT.DROPINDEX', fromLatin1(name)]);
      if (reply.kind === 'error' && !reply.text.startsWith(UNKNOWN_INDEX))
        throw new Error(`FT.DROPINDEX failed: ${reply.text}`);
    }
    await this.forget(name);
  }

  private async remember(index: CreatedIndex): Promise<void> {
    this.created.set(index.name, index);
    await this.history?.save([...this.created.values()]);
  }

  private async forget(name: string): Promise<void> {
    if (this.created.delete(name)) await this.history?.save([...this.created.values()]);
  }

  private async withConnection<T>(address: ServerAddress, use: (call: Call) => Promise<T>): Promise<T> {
    const client = await ReconnectingClient.open(address);
    try {
      // A server that closes every connection, such as one that requires a client certificate, must not be retried.
      await client.sendAll([['PING']]);
      return await use(async (argv) => (await retryTransientErrors(client, this.env, [argv]))[0]!);
    } finally {
      client.close();
    }
  }
}

async function listIndexes(call: Call): Promise<readonly string[]> {
  const reply = await call(['FT._LIST']);
  if (reply.kind === 'error' && !NO_SEARCH.test(reply.text))
    throw new NotImportable(`the source rejected FT._LIST: ${reply.text}`);
  return replyItems(reply).map((name) => toLatin1(replyArg(name)));
}

/** Returns the digest of an index's definition in the target, or undefined if there is no such index. */
async function readDigest(target: Call, name: string): Promise<string | undefined> {
  const info = await target(['FT.INFO', fromLatin1(name)]);
  if (info.kind === 'error') {
    if (info.text.startsWith(UNKNOWN_INDEX)) return undefined;
    throw new NotImportable(`the target rejected FT.INFO: ${info.text}`);
  }
  try {
    return digestOf(definitionArgs(info));
  } catch {
    return UNSUPPORTED_DEFINITION;
  }
}

function digestOf(definition: Argv): string {
  return createHash('sha256')
    .update(Buffer.concat(encodeCommands([definition])))
    .digest('hex');
}
