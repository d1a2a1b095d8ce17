/**
 * The IPC channel between a node and the supervisor that runs several nodes on one machine
 * (`cli/start/supervisor.ts`). The node reports its state, and receives the connections that the supervisor
 * has accepted on the machine's shared client port.
 */
import type { Env, Timer } from '../runtime/env.js';

/** Set to `1` in the environment of the supervisor's child processes. */
export const SUPERVISED_VARIABLE = 'TALUS_SUPERVISED';

/**
 * - `listening`: the node replies to clients, but is loading, shutting down or otherwise not ready.
 * - `ready`: the node passes its readiness check.
 * - `closing`: the node accepts no more connections.
 * - `drained`: all of the node's client connections are closed, and it is waiting for `exit`.
 */
export type NodeState = 'listening' | 'ready' | 'closing' | 'drained';

/** The node answers each `connection` message with `accepted` or `rejected`. */
export type NodeMessage = NodeState | 'accepted' | 'rejected';
export type SupervisorMessage = 'connection' | 'exit';

/** The libuv handle of a TCP connection. */
export interface ConnectionHandle {
  close(): void;
}

const READINESS_POLL_MS = 200;

export function isSupervised(): boolean {
  return process.env[SUPERVISED_VARIABLE] === '1' && process.send !== undefined;
}

export class SupervisorLink {
  private state: NodeState | undefined;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after'>,
    private readonly isReady: () => boolean,
    private readonly adopt: (handle: ConnectionHandle) => void,
  ) {
    process.on('message', (message, handle) => {
      if (message === 'connection') this.receive(handle as ConnectionHandle | undefined);
    });
    this.pollReadiness();
  }

  stopAccepting(): void {
    this.timer?.cancel();
    this.report('closing');
  }

  /**
   * Resolves when the node may exit. If the whole machine is shutting down, the other nodes may still be
   * forwarding their clients' commands to this one. `timeoutMs` limits the wait for a node that hangs.
   */
  waitForOtherNodes(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      if (!process.connected) return resolve();
      this.env.after(timeoutMs, resolve);
      process.once('disconnect', resolve);
      process.on('message', (message) => message === 'exit' && resolve());
      this.report('drained');
    });
  }

  private pollReadiness(): void {
    this.report(this.isReady() ? 'ready' : 'listening');
    this.timer = this.env.after(READINESS_POLL_MS, () => this.pollReadiness());
  }

  private receive(handle: ConnectionHandle | undefined): void {
    if (handle === undefined || this.state === 'closing' || this.state === 'drained') {
      handle?.close();
      send('rejected');
      return;
    }
    // Read nothing until the reply has been written. If this process dies before then, the supervisor passes
    // the connection to another node, which must see all of the client's input.
    send('accepted', () => this.adopt(handle));
  }

  private report(state: NodeState): void {
    if (state !== this.state) send(state);
    this.state = state;
  }
}

/** Ignores errors, because a node whose supervisor has exited shuts down anyway. */
function send(message: NodeMessage, done: () => void = () => {}): void {
  process.send?.(message, undefined, undefined, done);
}
