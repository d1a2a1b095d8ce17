/**
 * Reads of all plain client sockets go through one buffer.
 *
 * For each read of an ordinary socket Node allocates 64 KiB, shrinks them into an ArrayBuffer of their own, and passes that through a stream: a
 * tenth of what a GET costs. The option `onread` avoids all of it, but `net.Server` doesn't offer it. So the accepted socket's handle moves to a
 * socket that has the option, as Node's own cluster module moves handles. `_handle` is not documented: without it the socket is read as a stream.
 */
import net from 'node:net';

const READ_BYTES = 65_536;
/** Its bytes are copied out before the next read of any socket. */
const buffer = Buffer.allocUnsafeSlow(READ_BYTES);

/** A socket, and the way to its bytes. */
export interface ReadSocket {
  readonly socket: net.Socket;
  /** Starts reading. `received` may keep each chunk; server.ts passes it on to `Connection.received`. */
  read(received: (chunk: Buffer) => void): void;
}

export function readAsStream(socket: net.Socket): ReadSocket {
  return { socket, read: (received) => socket.on('data', received).resume() };
}

/** `accepted` must not have begun to read (`pauseOnConnect`), and is not used afterwards. */
export function readShared(accepted: net.Socket & { _handle?: unknown }): ReadSocket {
  const handle = accepted._handle;
  if (!handle) return readAsStream(accepted);
  accepted._handle = null;
  accepted.destroy();
  let receiver: ((chunk: Buffer) => void) | undefined;
  const callback = (length: number): boolean => {
    const chunk = Buffer.allocUnsafe(length);
    buffer.copy(chunk, 0, 0, length);
    receiver?.(chunk);
    return true;
  };
  const options = { handle, allowHalfOpen: true, onread: { buffer, callback } };
  const socket = new net.Socket(options);
  const read = (received: (chunk: Buffer) => void): void => {
    receiver = received;
    socket.resume();
  };
  return { socket, read };
}
