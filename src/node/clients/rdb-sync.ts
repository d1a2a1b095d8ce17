/**
 * SYNC: streams the client's table as an RDB while reading it. The reads are ordinary commands of the same session, with its rights; the session
 * takes no other request until the copy is sent.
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
  execute(argv: Buffer[], respond: ReplyCallback): 'go' | 'hold';
}

const EOF_MARKER_WORDS = 5;
/** The copy pauses while the client has more than this unread. */
const UNREAD_BYTES_MAX = 1024 * 1024;
const POLL_INTERVAL_MS = 5;
const IN_TRANSACTION = error('ERR Command not allowed inside a transaction');

export class RdbSync implements SyncView {
  /** The client has announced itself as a Redis replica (REPLCONF listening-port), so SYNC is refused. */
  isReplica = false;
  onlyFunctions = false;
  readonly connections = 1;
  private decoder: ReplyDecoder | undefined;

  constructor(private readonly client: SyncClient) {}

  async send(): Promise<Reply> {
    const { connection, deps, transaction } = this.client;
    if (transaction.isOpen) return IN_TRANSACTION;
    // The copy's own reads need their replies, even after CLIENT REPLY OFF.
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
      // An error in the middle of an RDB would be taken for a part of it.
      env.log.warn('aborted RDB stream for SYNC', { client: connection.id, why: (thrown as Error).message });
      connection.kill();
    } finally {
      await spool.close();
    }
    connection.closeAfterReplies();
    return { kind: 'raw', bytes: Buffer.from(eofMarker) };
  }

  /** Runs commands in this session, and returns their replies as a RESP2 client would get them. */
  async sendAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    const replies: Promise<Reply>[] = [];
    for (const argv of commands) {
      const { flow, reply } = this.startCommand(argv);
      replies.push(reply);
      if (flow === 'hold') await reply;
    }
    return Promise.all(replies);
  }

  private startCommand(argv: Argv): { readonly flow: 'go' | 'hold'; readonly reply: Promise<Reply> } {
    let flow!: 'go' | 'hold';
    const reply = new Promise<Reply>((resolve, reject) => {
      flow = this.client.execute(argv.map(argToBuffer), (completion) => {
        if (completion.kind === 'close' || completion.kind === 'silence')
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

/** The marker that ends the RDB: forty random hex digits, so that the data won't contain it. */
function randomEofMarker({ random }: Pick<Env, 'random'>): string {
  return Array.from({ length: EOF_MARKER_WORDS }, () => random.u32().toString(16).padStart(8, '0')).join('');
}
