/**
 * Exposes the TCP sockets of a gRPC channel so that its owner can destroy them, which grpc-js has no API for.
 *
 * Abandoning a connection by canceling its streams is not safe. While the socket is blocked, the HTTP/2
 * implementation of Node.js queues the stream resets, and drops those whose streams are gone by the time it
 * can send. It then requests the data that such a stream had queued in an endless loop, which exhausts memory
 * (`Http2Session::SendPendingData`). This can happen when a process is paused for a few seconds
 * and its peers are gone when it resumes. Destroying the socket ends the session and frees everything that it
 * holds.
 */
import type { Socket } from 'node:net';
import type { ChannelCredentials } from '@grpc/grpc-js';

/**
 * Wraps channel credentials so that `onSocket` receives each connection's socket before anything is sent on
 * it.
 */
export function tapSocket(
  credentials: ChannelCredentials,
  onSocket: (socket: Socket) => void,
): ChannelCredentials {
  const tapped = Object.create(credentials) as ChannelCredentials;
  tapped._createSecureConnector = (target, options, callCredentials) => {
    const connector = credentials._createSecureConnector(target, options, callCredentials);
    return {
      connect: (socket) => {
        onSocket(socket);
        return connector.connect(socket);
      },
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    };
  };
  return tapped;
}
