/**
 * Copies the definitions of a database's search indexes to a table. They are created before the keys are imported, so
 * that no backfill remains at the cutover, and are compared with the source again at the end. A definition that
 * cannot be copied is reported, and does not stop the import.
 */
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

type Call = (argv: Argv) => Promise<Reply>;

export class IndexImport {
  /** The definitions of the indexes that this import has created, by name. No other index is ever dropped. */
  private readonly created = new Map<string, Argv>();

  /** Both addresses select their database. */
  constructor(
    private readonly source: ServerAddress,
    private readonly target: ServerAddress,
    private readonly env: Env,
    private readonly report: (text: string) => void,
  ) {}

  async start(): Promise<void> {
    // If a server is unreachable, the import itself fails with a better message. Otherwise `finish` tries again.
    const { problems } = await this.copyAll().catch(() => ({ problems: [] }));
    for (const problem of problems) this.report(problem);
  }

  async finish(): Promise<void> {
    const table = `table ${this.target.database}`;
    try {
      const { total, problems } = await this.copyAll();
      for (const problem of problems) this.report(problem);
      if (total > 0) this.report(`${table}: imported ${total - problems.length} of ${total} search indexes`);
    } catch (error) {
      this.report(`${table}: search indexes may be missing or outdated: ${(error as Error).message}`);
    }
  }

  private copyAll(): Promise<{ readonly total: number; readonly problems: readonly string[] }> {
    return this.withConnection(this.source, async (source) => {
      const names = await listIndexes(source);
      const problems: string[] = [];
      if (names.length + this.created.size > 0)
        await this.withConnection(this.target, async (target) => {
          for (const name of this.created.keys()) if (!names.includes(name)) await this.drop(target, name);
          for (const name of names)
            await this.copy(source, target, name).catch((error: Error) => {
              problems.push(`cannot import search index ${formatKey(fromLatin1(name))}: ${error.message}`);
            });
        });
      return { total: names.length, problems };
    });
  }

  private async copy(source: Call, target: Call, name: string): Promise<void> {
    const definition = await readDefinition(source, name);
    const previous = this.created.get(name);
    if (previous !== undefined && isSame(previous, definition)) return;
    if (previous !== undefined) await this.drop(target, name);
    const reply = await target(['FT.CREATE', fromLatin1(name), ...definition]);
    if (reply.kind !== 'error') this.created.set(name, definition);
    else if (reply.text !== 'Index already exists') throw new Error(`Talus rejected it: ${reply.text}`);
    else if (!isSame(await readDefinition(target, name), definition))
      throw new Error('the table already has an index with this name and a different definition');
  }

  private async drop(target: Call, name: string): Promise<void> {
    const reply = await target(['FT.DROPINDEX', fromLatin1(name)]);
    if (reply.kind === 'error' && !reply.text.startsWith('Unknown Index name'))
      throw new Error(`FT.DROPINDEX failed: ${reply.text}`);
    this.created.delete(name);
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
    throw new Error(`the source rejected FT._LIST: ${reply.text}`);
  return replyItems(reply).map((name) => toLatin1(replyArg(name)));
}

async function readDefinition(call: Call, name: string): Promise<Argv> {
  const info = await call(['FT.INFO', fromLatin1(name)]);
  if (info.kind === 'error') throw new Error(`FT.INFO failed: ${info.text}`);
  return definitionArgs(info);
}

function isSame(one: Argv, other: Argv): boolean {
  return Buffer.concat(encodeCommands([one])).equals(Buffer.concat(encodeCommands([other])));
}
