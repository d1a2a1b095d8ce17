/**
 * SYNC: streams the client's table (its selected database) as an RDB file, for tools such as `redis-cli
 * --rdb`. The file is generated while the table is being read. The reads are ordinary commands that run in
 * the client's own session, with its permissions. The session accepts no other request until the stream ends.
 */
import { join } from 'node:path';
import type { SyncView } from '../../commands/server/session.js';
import { type Argv, argToBuffer } from '../../import-export/client/command-encoding.js';
import { Spool } from '../../import-export/export/spool.js';
import { exportRdb } from '../../import-export/export/table-export.js';
import type { Connection } from '../../resp/connection.js';
import { ReplyDecoder } from '../../resp/decoder.js';
import { encodeReply } from '../../resp/encoder.js';
import type { ReplyCallback } from '../../resp/handler.js';
import { error, type Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import { type Env, pause } from '../../runtime/env.js';
import type { SessionDeps } from './session-deps.js';

interface SyncClient {
  readonly deps: SessionDeps;
  readonly connection: Connection;
  readonly transaction: { readonly isOpen: boolean };
  readonly replies: { setMode(mode: 'on'): void };
  execute(argv: Buffer[], respond: ReplyCallback): 'resume' | 'hold';
}

const EOF_MARKER_WORDS = 5;
/** Streaming pauses while the client has more than this many unread bytes. */
const UNREAD_BYTES_MAX = 1024 * 1024;
const POLL_INTERVAL_MS = 5;
const IN_TRANSACTION = error('ERR Command not allowed inside a transaction');

export class RdbSync implements SyncView {
  /**
   * Set if the client has announced itself as a Redis replica (REPLCONF listening-port). SYNC is then
   * rejected.
   */
  isReplica = false;
  onlyFunctions = false;
  readonly connections = 1;
  private decoder: ReplyDecoder | undefined;

  constructor(private readonly client: SyncClient) {}

  async send(): Promise<Reply> {
    const { connection, deps, transaction } = this.client;
    if (transaction.isOpen) return IN_TRANSACTION;
    // The reads that produce the RDB need their replies, even after CLIENT REPLY OFF.
    this.client.replies.setMode('on');
    const { env } = deps.router;
    const eofMarker = randomEofMarker(env);
    const spool = new Spool(join(deps.view.dataDir, `sync-${eofMarker}`));
    connection.push({ kind: 'raw', bytes: Buffer.from(`$EOF:${eofMarker}\r\n`) });
    try {
      const file = exportRdb({ runner: this, env, spool, onlyFunctions: this.onlyFunctions });
      for await (const bytes of file) {
        connection.push({ kind: 'raw', bytes });
        while (this.isConnected && connection.unsentBytes > UNREAD_BYTES_MAX)
          await pause(env, POLL_INTERVAL_MS);
        if (!this.isConnected) break;
      }
    } catch (thrown) {
      // Close the connection, because the client would parse an error reply as part of the RDB.
      env.log.warn('aborted RDB stream for SYNC', { client: connection.id, why: (thrown as Error).message });
      connection.kill();
    } finally {
      await spool.close();
    }
    connection.closeAfterReplies();
    return { kind: 'raw', bytes: Buffer.from(eofMarker) };
  }

  /** Runs commands in this session, and returns their replies as a RESP2 client would receive them. */
  async sendAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    const replies: Promise<Reply>[] = [];
    for (const argv of commands) {
      const { flow, reply } = this.startCommand(argv);
      replies.push(reply);
      if (flow === 'hold') await reply;
    }
    return Promise.all(replies);
  }

  private startCommand(argv: Argv): { readonly flow: 'resume' | 'hold'; readonly reply: Promise<Reply> } {
    let flow!: 'resume' | 'hold';
    const reply = new Promise<Reply>((resolve, reject) => {
      flow = this.client.execute(argv.map(argToBuffer), (completion) => {
        if (completion.kind === 'close' || completion.kind === 'noReply')
          reject(new Error('a read returned no reply'));
        else resolve(this.toResp2(completion));
      });
    });
    return { flow, reply };
  }

  private toResp2(reply: Reply): Reply {
    const writer = new ReplyWriter();
    encodeReply(reply, 2, writer);
    this.decoder ??= new ReplyDecoder();
    this.decoder.feed(writer.take());
    return this.decoder.next()!;
  }

  private get isConnected(): boolean {
    return this.client.deps.view.clients.find(this.client.connection.id) !== undefined;
  }
}

/**
 * Returns the marker that ends the RDB stream. It consists of 40 random hex digits, so that it will not occur
 * in the data.
 */
function randomEofMarker({ random }: Pick<Env, 'random'>): string {
  return Array.from({ length: EOF_MARKER_WORDS }, () => random.u32().toString(16).padStart(8, '0')).join('');
}
