/**
 * SYNC: streams the client's table as an RDB while reading it. The reads are ordinary commands of the same session, with its rights; the session
 * takes no other request until the copy is sent.
 */
import { join } from 'node:path';
import type { CopyView } from '../../commands/server/session.js';
import { type Argv, bytesOf } from '../../import-export/client/command-encoding.js';
import { Spool } from '../../import-export/export/spool.js';
import { exportedFile } from '../../import-export/export/table-export.js';
import type { Connection } from '../../resp/connection.js';
import { ReplyDecoder } from '../../resp/decoder.js';
import { encodeReply } from '../../resp/encoder.js';
import type { Answer } from '../../resp/handler.js';
import { error, type Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import { type Env, pause } from '../../runtime/env.js';
import type { SessionHost } from './session-deps.js';

interface Client {
  readonly host: SessionHost;
  readonly connection: Connection;
  readonly transaction: { readonly isOpen: boolean };
  readonly replies: { turn(mode: 'on'): void };
  execute(argv: Buffer[], answer: Answer): 'go' | 'hold';
}

const MARK_WORDS = 5;
/** The copy pauses while the client has more than this unread. */
const UNREAD_BYTES_MAX = 1024 * 1024;
const CHECK_MS = 5;
const IN_TRANSACTION = error('ERR Command not allowed inside a transaction');

export class TableCopy implements CopyView {
  /** The client has announced itself as a Redis replica (REPLCONF listening-port), so SYNC is refused. */
  isReplica = false;
  onlyFunctions = false;
  readonly connections = 1;
  private decoder: ReplyDecoder | undefined;

  constructor(private readonly client: Client) {}

  async send(): Promise<Reply> {
    const { connection, host, transaction } = this.client;
    if (transaction.isOpen) return IN_TRANSACTION;
    // The copy's own reads need their replies, even after CLIENT REPLY OFF.
    this.client.replies.turn('on');
    const { env } = host.router;
    const mark = markOf(env);
    const spool = new Spool(join(host.view.dataDir, `sync-${mark}`));
    connection.push({ kind: 'raw', bytes: Buffer.from(`$EOF:${mark}\r\n`) });
    try {
      const file = exportedFile({ asker: this, env, spool, onlyFunctions: this.onlyFunctions });
      for await (const bytes of file) {
        connection.push({ kind: 'raw', bytes });
        while (this.isThere && connection.unsentBytes > UNREAD_BYTES_MAX) await pause(env, CHECK_MS);
        if (!this.isThere) break;
      }
    } catch (thrown) {
      // An error in the middle of an RDB would be taken for a part of it.
      env.log.warn('a copy for SYNC was given up', { client: connection.id, why: (thrown as Error).message });
      connection.kill();
    } finally {
      await spool.close();
    }
    connection.closeAfterReplies();
    return { kind: 'raw', bytes: Buffer.from(mark) };
  }

  /** Runs commands in this session, and returns their replies as a RESP2 client would get them. */
  async askAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    const replies: Promise<Reply>[] = [];
    for (const argv of commands) {
      const { verdict, reply } = this.begin(argv);
      replies.push(reply);
      if (verdict === 'hold') await reply;
    }
    return Promise.all(replies);
  }

  private begin(argv: Argv): { readonly verdict: 'go' | 'hold'; readonly reply: Promise<Reply> } {
    let verdict!: 'go' | 'hold';
    const reply = new Promise<Reply>((resolve, reject) => {
      verdict = this.client.execute(argv.map(bytesOf), (ending) => {
        if (ending.kind === 'close' || ending.kind === 'silence')
          reject(new Error('a read was not answered'));
        else resolve(this.plain(ending));
      });
    });
    return { verdict, reply };
  }

  private plain(reply: Reply): Reply {
    const writer = new ReplyWriter();
    encodeReply(reply, 2, writer);
    this.decoder ??= new ReplyDecoder();
    this.decoder.feed(writer.take());
    return this.decoder.next()!;
  }

  private get isThere(): boolean {
    return this.client.host.view.clients.find(this.client.connection.id) !== undefined;
  }
}

/** The marker that ends the RDB: forty random hex digits, so that the data won't contain it. */
function markOf({ random }: Pick<Env, 'random'>): string {
  return Array.from({ length: MARK_WORDS }, () => random.u32().toString(16).padStart(8, '0')).join('');
}
