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
  | 'ignored watch'
  | 'swapped reply';

interface Session {
  /** The commands since MULTI. */
  queued: (readonly string[])[] | undefined;
  /** The contents of each key when it was watched. */
  readonly watched: Map<string, string | undefined>;
}

const FAULT_EVERY = 7;
const OK = '+OK\r\n';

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

  /** Returns a function that executes the commands of one connection, and returns their encoded replies. */
  connect(): (args: readonly string[]) => string {
    const session: Session = { queued: undefined, watched: new Map() };
    return (args) => this.handle(args, session);
  }

  private serve(socket: Socket): void {
    const parser = new RespParser();
    const handle = this.connect();
    this.sockets.add(socket);
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      parser.push(chunk);
      let replies = '';
      for (let next = parser.next(); next; next = parser.next()) replies += handle(requestArgs(next));
      socket.write(replies);
    });
  }

  private handle(args: readonly string[], session: Session): string {
    const [name, key = ''] = args;
    if (name === 'EXEC') return this.exec(session);
    if (session.queued !== undefined) {
      session.queued.push(args);
      return '+QUEUED\r\n';
    }
    if (name === 'MULTI') session.queued = [];
    else if (name === 'WATCH') session.watched.set(key, this.contentsOf(key));
    else return this.execute(args);
    return OK;
  }

  private exec(session: Session): string {
    const commands = session.queued!;
    const isAborted = [...session.watched].some(([key, contents]) => this.contentsOf(key) !== contents);
    session.queued = undefined;
    session.watched.clear();
    if (isAborted && this.fault !== 'ignored watch') return '*-1\r\n';
    const isFaulty = this.fault === 'half a transaction' && ++this.commands % FAULT_EVERY === 0;
    return array(
      commands.map((command, at) =>
        isFaulty && at === 0 && /PUSH|BY/.test(command[0]!) ? ':1\r\n' : this.execute(command),
      ),
    );
  }

  private contentsOf(key: string): string | undefined {
    return this.data.get(key) ?? this.lists.get(key)?.join();
  }

  private delete(key: string): boolean {
    return this.data.delete(key) || this.lists.delete(key);
  }

  private copy(from: string, to: string): boolean {
    if (this.data.has(from)) this.put(to, this.data.get(from)!);
    if (this.lists.has(from)) this.lists.set(to, this.lists.get(from)!);
    return this.contentsOf(from) !== undefined;
  }

  /** Runs the script of the `strict` workload, whose arguments are commands that follow their lengths. */
  private evaluate([, keyCount, ...rest]: readonly string[]): string {
    const args = rest.slice(Number(keyCount));
    const replies: string[] = [];
    while (args.length > 0) replies.push(this.execute(args.splice(0, Number(args.shift()))));
    return array(replies);
  }

  private executeOnSeveralKeys(name: string, args: readonly string[]): string {
    const [from = '', to = ''] = args;
    switch (name) {
      case 'MGET':
        return array(args.map((key) => bulk(this.data.get(key))));
      case 'MSET':
        for (let at = 0; at < args.length; at += 2) this.put(args[at]!, args[at + 1]!);
        return OK;
      case 'DEL':
        return `:${args.filter((key) => this.delete(key)).length}\r\n`;
      case 'EXISTS':
        return `:${args.filter((key) => this.data.has(key)).length}\r\n`;
      case 'COPY':
        return `:${Number(this.copy(from, to))}\r\n`;
      case 'RENAME':
        return this.copy(from, to) && this.delete(from) ? OK : '-ERR no such key\r\n';
      case 'LMOVE': {
        const [item, ...rest] = this.lists.get(from) ?? [];
        this.lists.set(from, rest);
        if (item !== undefined) this.lists.set(to, [...(this.lists.get(to) ?? []), item]);
        return bulk(item);
      }
      case 'FLUSHDB':
        this.data.clear();
        this.lists.clear();
        return OK;
      case 'EVAL':
      case 'EVAL_RO':
        return this.evaluate(args);
      default:
        return '-ERR unknown command\r\n';
    }
  }

  private execute([name = '', ...args]: readonly string[]): string {
    const [key = '', value = ''] = args;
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
      case 'GETSET':
      case 'APPEND': {
        const before = this.data.get(key);
        this.put(key, name === 'APPEND' ? (before ?? '') + value : value);
        return name === 'APPEND' ? `:${this.data.get(key)!.length}\r\n` : bulk(before);
      }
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
      case 'LRANGE':
        return array((this.lists.get(key) ?? []).map(bulk));
      default:
        return this.executeOnSeveralKeys(name, args);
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

function array(items: readonly string[]): string {
  return `*${items.length}\r\n${items.join('')}`;
}

function bulk(text: string | undefined): string {
  return text === undefined ? '$-1\r\n' : `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}
