/**
 * A TCP proxy in front of one node that deliberately replies to one GET with an overwritten value (`--plant
 * stale-read`).
 *
 * It tests the harness rather than the cluster: a run with this proxy must fail. The reply is guaranteed to
 * be stale. The value's SET was acknowledged, then another SET of the same key was sent and acknowledged, and
 * only then was the GET sent. Values are unique, so the old value cannot have been written again.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { listen } from '../testkit/ports.js';
import { type Address, encodeCommand } from '../testkit/resp-client.js';
import { RespParser, type RespReply } from '../testkit/resp-parser.js';

interface KeyState {
  /**
   * The first acknowledged value. `isOverwritten` is set once a SET that was sent after that acknowledgment
   * has been acknowledged too.
   */
  old: string | undefined;
  isOverwritten: boolean;
}

interface Command {
  readonly name: string;
  readonly key: string;
  readonly value: string;
  /** The state of the key when the command passed through the proxy. */
  readonly hadOld: boolean;
  readonly wasOverwritten: boolean;
}

export class StaleReadProxy {
  private readonly memory = new Map<string, KeyState>();
  private readonly sockets = new Set<Socket>();
  private readonly server: Server;
  private staleReplies = 0;

  static async start(target: Address, staleRepliesMax = 1): Promise<StaleReadProxy> {
    const proxy = new StaleReadProxy(target, staleRepliesMax);
    await listen(proxy.server);
    return proxy;
  }

  private constructor(
    private readonly target: Address,
    private readonly staleRepliesMax: number,
  ) {
    this.server = createServer({ noDelay: true }, (client) => this.serve(client));
  }

  get address(): Address {
    const bound = this.server.address();
    if (bound === null || typeof bound === 'string') throw new Error('the proxy is not listening');
    return { host: '127.0.0.1', port: bound.port };
  }

  /** Number of stale replies sent so far. */
  get injectedCount(): number {
    return this.staleReplies;
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private serve(client: Socket): void {
    const upstream = connect({ host: this.target.host, port: this.target.port, noDelay: true });
    const waiting: Command[] = [];
    const commands = new RespParser();
    const replies = new RespParser();
    for (const socket of [client, upstream]) {
      this.sockets.add(socket);
      const end = (): void => {
        this.sockets.delete(socket);
        client.destroy();
        upstream.destroy();
      };
      socket.on('error', end).on('close', end);
    }
    client.on('data', (chunk: Buffer) => {
      commands.push(chunk);
      for (let next = commands.next(); next; next = commands.next()) waiting.push(this.trackCommand(next));
      upstream.write(chunk);
    });
    upstream.on('data', (chunk: Buffer) => {
      replies.push(chunk);
      let reply = '';
      for (let next = replies.next(); next; next = replies.next()) reply += this.reply(waiting.shift(), next);
      client.write(reply);
    });
  }

  private trackCommand(request: RespReply): Command {
    const args = request.kind === 'array' ? request.items : [];
    const [name = '', key = '', value = ''] = args.map((arg) => (arg.kind === 'bulk' ? arg.text : ''));
    const memory = this.memory.get(key);
    return {
      name: name.toUpperCase(),
      key,
      value,
      hadOld: memory?.old !== undefined,
      wasOverwritten: memory?.isOverwritten === true,
    };
  }

  private reply(command: Command | undefined, reply: RespReply): string {
    if (command?.name === 'SET' && reply.kind === 'simple') this.remember(command);
    if (command?.name === 'GET' && command.wasOverwritten && this.staleReplies < this.staleRepliesMax) {
      this.staleReplies++;
      return encodeReply({ kind: 'bulk', text: this.memory.get(command.key)?.old ?? '' });
    }
    return encodeReply(reply);
  }

  private remember({ key, value, hadOld }: Command): void {
    const memory = this.memory.get(key) ?? { old: undefined, isOverwritten: false };
    this.memory.set(key, memory);
    if (memory.old === undefined) memory.old = value;
    else if (hadOld) memory.isOverwritten = true;
  }
}

/**
 * Encodes a RESP2 reply. Null is always encoded as `$-1`, because the harness's commands never return null
 * arrays.
 */
function encodeReply(reply: RespReply): string {
  switch (reply.kind) {
    case 'simple':
      return `+${reply.text}\r\n`;
    case 'error':
      return `-${reply.text}\r\n`;
    case 'integer':
      return `:${reply.value}\r\n`;
    case 'bulk':
      return encodeCommand([reply.text]).slice('*1\r\n'.length);
    case 'null':
      return '$-1\r\n';
    case 'array':
      return `*${reply.items.length}\r\n${reply.items.map(encodeReply).join('')}`;
  }
}
