/**
 * The transport under a client `Connection`, implemented by `SocketStream` in resp/server.ts. All methods
 * return immediately, and never call back into the connection synchronously.
 */
export interface ByteStream {
  /** Writes bytes, and takes ownership of the buffer. */
  write(bytes: Buffer): void;
  /**
   * Bytes that were written but not yet passed to the network. Whenever a completed write brings this back to
   * zero, the connection's `drained` is called asynchronously.
   */
  readonly unsentBytes: number;
  /**
   * Calls the connection's `onStallTimeout` once if the client reads none of the unsent bytes for this long.
   * Replaces any earlier timeout.
   */
  watch(timeoutMs: number): void;
  /**
   * Stops calling the connection's `received` until `resume`, except for bytes that are already in transit.
   */
  pause(): void;
  resume(): void;
  /**
   * Closes the stream once all written bytes are sent, discarding any input in the meantime. Then calls the
   * connection's `closed`.
   */
  end(): void;
  /** Closes the stream immediately, and then calls the connection's `closed`. */
  destroy(): void;
}
