/**
 * A small in-memory server for strings, counters, lists and transactions. It either behaves correctly or
 * regularly commits one chosen kind of error, which the harness must detect.
 *
 * It serves the same data on several ports, like the nodes of a cluster.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { RespParser, type RespReply } from '../../testkit/resp-parser.js';

export type Fault =
  | 'none'
  | 'lost write'
  | 'stale read'
  | 'increment twice'
  | 'refused, yet done'
  | 'half a transaction'
  | 'swapped reply';

const FAULT_EVERY = 7;

export class FaultyStore {
  private readonly data = new Map<string, string>();
  private readonly lists = new Map<string, string[]>();
  private readonly older = new Map<string, string>();
  private readonly servers: Server[] = [];
  private readonly sockets = new Set<Socket>();
  commands = 0;

  constructor(private readonly fault: Fault) {}

  async listen(port = 0): Promise<{ host: string; port: number }> {
    const server = createServer({ noDelay: true }, (socket) => this.serve(socket));
    this.servers.push(server);
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    const bound = server.address();
    return { host: '127.0.0.1', port: typeof bound === 'object' && bound ? bound.port : 0 };
  }

  close(): void {
    for (const server of this.servers) server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private serve(socket: Socket): void {
    const parser = new RespParser();
    const transaction: string[][] = [];
    this.sockets.add(socket);
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      parser.push(chunk);
      let replies = '';
      for (let next = parser.next(); next; next = parser.next())
        replies += this.handle(requestArgs(next), transaction);
      socket.write(replies);
    });
  }

  /** `transaction` holds the commands queued since MULTI, including MULTI itself. */
  private handle(args: string[], transaction: string[][]): string {
    if (args[0] === 'EXEC') {
      const [, ...commands] = transaction.splice(0);
      const isFaulty = this.fault === 'half a transaction' && ++this.commands % FAULT_EVERY === 0;
      const replies = commands.map((command, at) =>
        isFaulty && at === 0 && /PUSH|BY/.test(command[0]!) ? ':1\r\n' : this.execute(command),
      );
      return `*${replies.length}\r\n${replies.join('')}`;
    }
    if (transaction.length === 0 && args[0] !== 'MULTI') return this.execute(args);
    transaction.push(args);
    return transaction.length === 1 ? '+OK\r\n' : '+QUEUED\r\n';
  }

  private execute([name = '', key = '', value = '']: string[]): string {
    const isFaulty = ++this.commands % FAULT_EVERY === 0;
    switch (name) {
      case 'GET': {
        const stale = isFaulty && this.fault === 'stale read' ? this.older.get(key) : undefined;
        if (isFaulty && this.fault === 'swapped reply') return '+OK\r\n';
        return bulk(stale ?? this.data.get(key));
      }
      case 'SET':
        if (!(isFaulty && this.fault === 'lost write')) this.put(key, value);
        return isFaulty && this.fault === 'refused, yet done' ? '-CLUSTERDOWN no leader\r\n' : '+OK\r\n';
      case 'DEL':
        return `:${this.data.delete(key) ? 1 : 0}\r\n`;
      case 'INCR': {
        const step = isFaulty && this.fault === 'increment twice' ? 2 : 1;
        const next = Number(this.data.get(key) ?? 0) + step;
        this.put(key, `${next}`);
        return `:${next}\r\n`;
      }
      case 'INCRBY':
      case 'DECRBY':
        this.put(key, `${Number(this.data.get(key) ?? 0) + Number(value) * (name === 'INCRBY' ? 1 : -1)}`);
        return `:${this.data.get(key)}\r\n`;
      case 'RPUSH':
        this.lists.set(key, [...(this.lists.get(key) ?? []), value]);
        return `:${this.lists.get(key)!.length}\r\n`;
      case 'LRANGE': {
        const items = this.lists.get(key) ?? [];
        return `*${items.length}\r\n${items.map(bulk).join('')}`;
      }
      default:
        return '-ERR unknown command\r\n';
    }
  }

  private put(key: string, value: string): void {
    const before = this.data.get(key);
    if (before !== undefined) this.older.set(key, before);
    this.data.set(key, value);
  }
}

function requestArgs(request: RespReply): string[] {
  return request.kind === 'array' ? request.items.map((item) => (item.kind === 'bulk' ? item.text : '')) : [];
}

function bulk(text: string | undefined): string {
  return text === undefined ? '$-1\r\n' : `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}
