/**
 * The client port that the nodes of one machine share. The supervisor accepts each connection and passes its
 * file descriptor to a node, round-robin, as the Node.js cluster module does. It never reads from a
 * connection, so the node performs the TLS handshake and sees the client's own address.
 *
 * A node is offered one connection at a time, and the supervisor keeps the connection open until the node has
 * accepted it. A node that dies therefore loses no new connection, and a node that hangs delays at most one.
 */
import { createServer, type Server, type Socket } from 'node:net';
import type { NodeMessage, NodeState } from '../../node/supervisor-link.js';
import { BACKLOG_CONNECTIONS, SOCKET_OPTIONS } from '../../resp/server.js';

/** Maximum number of connections that wait for a node. Further connections are closed. */
const WAITING_CONNECTIONS_MAX = 10_000;

interface Receiver {
  readonly offer: (socket: Socket) => void;
  /** False for a node that is being removed. */
  readonly isPreferred: boolean;
  state: NodeState | undefined;
  /** The connection that the node has been offered but has not accepted yet. */
  offered: Socket | undefined;
}

export class SharedPort {
  private readonly server: Server;
  private readonly waiting: Socket[] = [];
  /** The running nodes by name. The node that was offered a connection most recently comes last. */
  private readonly receivers = new Map<string, Receiver>();

  constructor() {
    this.server = createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, (socket) => {
      this.waiting.push(socket.on('error', () => {}));
      this.dispatch();
    });
    this.server.maxConnections = WAITING_CONNECTIONS_MAX;
  }

  listen(host: string, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      // Errors after this point are failures to accept a single connection.
      this.server.on('error', reject).listen({ host, port, backlog: BACKLOG_CONNECTIONS }, resolve);
    });
  }

  close(): void {
    if (this.server.listening) this.server.close();
    for (const socket of this.waiting.splice(0)) socket.destroy();
  }

  /** Registers a node whose process has just started. It gets connections once it reports a state. */
  add(name: string, offer: Receiver['offer'], isPreferred = true): void {
    this.receivers.set(name, { offer, isPreferred, state: undefined, offered: undefined });
  }

  /** Unregisters a node whose process has exited. */
  remove(name: string): void {
    const offered = this.receivers.get(name)?.offered;
    this.receivers.delete(name);
    if (offered !== undefined) this.waiting.unshift(offered);
    this.dispatch();
  }

  handleMessage(name: string, message: NodeMessage): void {
    const receiver = this.receivers.get(name);
    if (receiver === undefined) return;
    if (message === 'accepted' || message === 'rejected') {
      // A node that is still open rejects a connection only if it has run out of file descriptors. Offering
      // that connection again could loop forever.
      if (message === 'accepted' || isOpen(receiver)) receiver.offered?.destroy();
      else if (receiver.offered !== undefined) this.waiting.unshift(receiver.offered);
      receiver.offered = undefined;
    } else receiver.state = message;
    this.dispatch();
  }

  /** Returns the last state that each running node reported, or undefined for a node that is starting. */
  states(): ReadonlyMap<string, NodeState | undefined> {
    return new Map([...this.receivers].map(([name, { state }]) => [name, state]));
  }

  private dispatch(): void {
    if (this.waiting.length === 0) return;
    for (const [name, receiver] of this.candidates()) {
      if (receiver.offered !== undefined) continue;
      receiver.offered = this.waiting.shift();
      if (receiver.offered === undefined) return;
      this.receivers.delete(name);
      this.receivers.set(name, receiver);
      receiver.offer(receiver.offered);
    }
  }

  /**
   * Returns the nodes that should get new connections. If no node is ready, any open node will do, so that
   * clients get the same replies as from a single node, such as LOADING.
   */
  private candidates(): readonly (readonly [string, Receiver])[] {
    const open = [...this.receivers].filter(([, receiver]) => isOpen(receiver));
    const ready = open.filter(([, { state }]) => state === 'ready');
    const preferred = ready.filter(([, { isPreferred }]) => isPreferred);
    return [preferred, ready].find((nodes) => nodes.length > 0) ?? open;
  }
}

function isOpen({ state }: Receiver): boolean {
  return state === 'listening' || state === 'ready';
}
