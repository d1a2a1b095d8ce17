/**
 * Enlarges the HTTP/2 flow control windows for the data that a gRPC server receives.
 *
 * grpc-js applies `grpc-node.flow_control_window` only to clients. A server keeps the HTTP/2 default of 64
 * KiB per stream and per connection, which caps throughput at 64 MB/s with 1 ms of latency and at 6 MB/s with
 * 10 ms, regardless of bandwidth. This file uses two private fields of the grpc-js `Server`. If they are
 * missing, the windows keep their defaults and everything else still works. A test checks a server's window,
 * to catch a grpc-js update that moves the fields.
 */
import type { Http2Server, ServerHttp2Session } from 'node:http2';
import type { Server } from '@grpc/grpc-js';

interface ServerInternals {
  readonly commonServerOptions?: { settings?: object };
  readonly http2Servers?: ReadonlyMap<Http2Server, unknown>;
}

/** Sets the window of each stream. Must be called before the server has a listener. */
export function widenStreamWindows(server: Server, windowBytes: number): void {
  const { commonServerOptions } = server as unknown as ServerInternals;
  if (commonServerOptions === undefined) return;
  commonServerOptions.settings = { ...commonServerOptions.settings, initialWindowSize: windowBytes };
}

/** Sets the window of each connection. Must be called after the server has a listener. */
export function widenConnectionWindows(server: Server, windowBytes: number): void {
  const { http2Servers } = server as unknown as ServerInternals;
  if (!(http2Servers instanceof Map)) return;
  for (const http2Server of http2Servers.keys() as Iterable<Http2Server>) {
    http2Server.on('session', (session: ServerHttp2Session) => session.setLocalWindowSize(windowBytes));
  }
}
