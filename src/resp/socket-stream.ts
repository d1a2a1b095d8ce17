/**
 * The sending side of a client's socket.
 *
 * A small write is held until the current callback has returned. The writes of all clients then go straight to their
 * descriptors in one loop, which avoids the cost of Node.js' streams. The socket gets whatever the kernel does not accept.
 */
import { writeSync } from 'node:fs';
import type net from 'node:net';
import tls from 'node:tls';
import type { Env } from '../runtime/env.js';
import type { ByteStream } from './byte-stream.js';

/** How long the server keeps reading from a socket that it has closed, so that the last reply arrives. */
const LINGER_MS = 1_000;
const HELD_BYTES_MAX = 4096;
/** The time for held writes is outside the budget of a loop iteration, so only this many accumulate. */
const HOLDING_STREAMS_MAX = 64;
const NO_DESCRIPTOR = -1;
const RESOLVED = Promise.resolve();

/** `_handle` is undocumented, and has no descriptor on Windows. */
export function descriptorOf(socket: net.Socket): number {
  return (socket as { _handle?: { fd?: number } })._handle?.fd ?? NO_DESCRIPTOR;
}

/**
 * Adapts a socket to `ByteStream`. It does not use the socket's `drain` event, which fires only after the
 * high-water mark has been exceeded, because the connection's own limit may be lower.
 */
export class SocketStream implements ByteStream {
  /** The streams that have held a write during the current callback. */
  private static holding: SocketStream[] = [];

  private static endCallback(): void {
    const streams = SocketStream.holding;
    SocketStream.holding = [];
    for (const stream of streams) stream.sendHeld();
    for (const stream of streams) stream.written();
  }

  /** Set before the first write. */
  drained: () => void = () => {};
  /** If set, `end` keeps the socket open until the client closes it, instead of for `LINGER_MS`. */
  waitsForClient = false;
  private readonly socket: net.Socket;
  private readonly env: Pick<Env, 'after'>;
  private readonly descriptor: number;
  /** Set only while the socket has no unsent bytes. */
  private held: Buffer | undefined;
  private readonly written = (): void => {
    if (this.socket.writableLength > 0) return;
    if (this.socket.timeout) this.socket.setTimeout(0);
    this.drained();
  };

  constructor(socket: net.Socket, env: Pick<Env, 'after'>) {
    this.socket = socket;
    this.env = env;
    this.descriptor = socket instanceof tls.TLSSocket ? NO_DESCRIPTOR : descriptorOf(socket);
  }

  get unsentBytes(): number {
    return this.socket.writableLength;
  }

  write(bytes: Buffer): void {
    this.sendHeld();
    if (this.descriptor < 0 || bytes.length > HELD_BYTES_MAX || this.unsentBytes > 0)
      return void this.socket.write(bytes, this.written);
    this.held = bytes;
    const count = SocketStream.holding.push(this);
    if (count === 1) void RESOLVED.then(SocketStream.endCallback);
    if (count % HOLDING_STREAMS_MAX === 0)
      for (const stream of SocketStream.holding.slice(-HOLDING_STREAMS_MAX)) stream.sendHeld();
  }

  private sendHeld(): void {
    const { held, socket } = this;
    this.held = undefined;
    // The descriptor of a destroyed socket may already belong to another file.
    if (held === undefined || socket.destroyed) return;
    let sentBytes = 0;
    try {
      sentBytes = writeSync(this.descriptor, held, 0, held.length);
    } catch {
      // The socket waits for room, or runs into the same error and reports it.
    }
    if (sentBytes < held.length) socket.write(held.subarray(sentBytes), this.written);
  }

  /** Uses the socket's own timer, because only that timer sees the progress of a large write. */
  watch(timeoutMs: number): void {
    this.socket.setTimeout(timeoutMs);
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  end(): void {
    this.sendHeld();
    if (this.waitsForClient) this.socket.end().resume();
    else closeGracefully(this.socket, this.env);
  }

  destroy(): void {
    this.sendHeld();
    this.socket.destroy();
  }
}

/**
 * Sends the buffered output and a FIN, and keeps reading until the client closes its side. Node.js then
 * closes the socket.
 */
export function closeGracefully(socket: net.Socket, env: Pick<Env, 'after'>): void {
  if (areBothSidesDone(socket)) return void socket.destroy();
  socket.end(() => {
    const deadline = env.after(LINGER_MS, () => socket.destroy());
    socket.once('close', () => deadline.cancel());
  });
  socket.resume();
}

/**
 * Returns whether the client has closed its side and all output has been passed to the kernel, which will
 * still deliver it. Always false for TLS, which has its own shutdown.
 */
function areBothSidesDone(socket: net.Socket): boolean {
  return socket.readableEnded && socket.writableLength === 0 && !(socket instanceof tls.TLSSocket);
}
