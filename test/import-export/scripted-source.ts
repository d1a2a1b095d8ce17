/**
 * A fake master that sends what a test specifies. It covers what Debian's Redis cannot send, such as module
 * commands and commands of later versions.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { type Argv, encodeCommands } from '../../src/import-export/client/command-encoding.js';
import { RequestParser } from '../../src/resp/parser.js';
import { listen, portOf } from '../../testkit/ports.js';

const REPLICATION_ID = 'a'.repeat(40);

export class ScriptedSource {
  private readonly server: Server;
  private readonly sockets = new Set<Socket>();
  private replica: Socket | undefined;
  private offset = 0;
  /** The options that replicas have sent with REPLCONF, each as one line. */
  readonly announced: string[] = [];
  /** Encoded replies, by command line. Other commands get OK. */
  readonly replies = new Map<string, string>();
  fullSyncs = 0;
  /** The number of bytes that INFO reports in addition to those that were replicated. */
  unsentBytes = 0;
  /** If set, the connection is closed after this many bytes of the snapshot. */
  breaksAfterBytes: number | undefined;

  /** Starts the server. `data` is the RDB file that it sends in a full sync. */
  static async start(data: Buffer): Promise<ScriptedSource> {
    const source = new ScriptedSource(data);
    await listen(source.server);
    return source;
  }

  private constructor(private readonly data: Buffer) {
    this.server = createServer((socket) => {
      this.sockets.add(socket);
      const parser = new RequestParser();
      socket.on('error', () => {});
      socket.on('data', (chunk: Buffer) => {
        parser.feed(chunk);
        for (let argv = parser.next(); argv !== undefined; argv = parser.next()) this.reply(socket, argv);
      });
    });
  }

  get port(): number {
    return portOf(this.server);
  }

  /** Replicates the commands. A replica must be connected. */
  send(...commands: readonly Argv[]): void {
    for (const bytes of encodeCommands(commands)) {
      this.offset += bytes.length;
      this.replica!.write(bytes);
    }
  }

  stop(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private reply(socket: Socket, argv: readonly Buffer[]): void {
    const name = String(argv[0]).toLowerCase();
    if (name === 'replconf' && String(argv[1]).toLowerCase() === 'ack') return;
    if (name === 'replconf') this.announced.push(argv.slice(1).join(' '));
    if (name === 'psync') {
      this.fullSyncs += 1;
      this.replica = socket;
      socket.write(`+FULLRESYNC ${REPLICATION_ID} ${this.offset}\r\n$${this.data.length}\r\n`);
      if (this.breaksAfterBytes === undefined) socket.write(this.data);
      else socket.end(this.data.subarray(0, this.breaksAfterBytes));
    } else if (name === 'info') {
      const text = `master_repl_offset:${this.offset + this.unsentBytes}\r\n`;
      socket.write(`$${text.length}\r\n${text}\r\n`);
    } else socket.write(this.replies.get(argv.join(' ')) ?? '+OK\r\n');
  }
}
