/**
 * Reads all non-TLS client sockets through one shared buffer.
 *
 * For each read of an ordinary socket, Node.js allocates 64 KiB, shrinks it into a separate ArrayBuffer, and
 * passes that through a stream. This accounts for a tenth of the cost of a GET. The `onread` option avoids
 * all of it, but `net.Server` does not offer that option. The accepted socket's handle is therefore moved to
 * a new socket that has it, in the same way that the Node.js cluster module moves handles. `_handle` is
 * undocumented, so if it is missing, the socket is read as a stream.
 */
import net from 'node:net';
import { Slicer } from '../util/bytes.js';

const READ_BYTES = 65_536;
/** The shared buffer. Its contents are copied out before the next read of any socket. */
const buffer = Buffer.allocUnsafeSlow(READ_BYTES);
const slicer = new Slicer(buffer);

/** A socket, with a function that starts reading from it. */
export interface ReadSocket {
  readonly socket: net.Socket;
  /** Starts reading. `received` may keep each chunk; resp/server.ts passes it on to `Connection.received`. */
  read(received: (chunk: Buffer) => void): void;
}

/** Wraps a libuv handle in a socket. The declared type of the `handle` option admits only a `BoundSocket`. */
export function socketFromHandle(handle: object, options: net.SocketConstructorOpts): net.Socket {
  return new net.Socket({ ...options, handle: handle as net.BoundSocket });
}

export function readAsStream(socket: net.Socket): ReadSocket {
  return { socket, read: (received) => socket.on('data', received).resume() };
}

/**
 * Moves a socket to the shared buffer. `accepted` must not have started reading (`pauseOnConnect`), and must
 * not be used afterwards.
 */
export function readShared(accepted: net.Socket & { _handle?: unknown }): ReadSocket {
  const handle = accepted._handle;
  if (!handle) return readAsStream(accepted);
  accepted._handle = null;
  accepted.destroy();
  let receiver: ((chunk: Buffer) => void) | undefined;
  const callback = (length: number): boolean => {
    const chunk = Buffer.allocUnsafe(length);
    chunk.set(slicer.slice(0, length));
    receiver?.(chunk);
    return true;
  };
  const socket = socketFromHandle(handle, { allowHalfOpen: true, onread: { buffer, callback } });
  const read = (received: (chunk: Buffer) => void): void => {
    receiver = received;
    socket.resume();
  };
  return { socket, read };
}
