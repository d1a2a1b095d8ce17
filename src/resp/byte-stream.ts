/**
 * Carries a connection's bytes; `SocketStream` (server.ts) implements it. All calls return at once and never call back into the connection before
 * returning.
 */
export interface ByteStream {
  /** The bytes belong to the stream from now on. */
  write(bytes: Buffer): void;
  /** Bytes that were written and not yet given to the network. Each time that a write has brought it back to zero, `drained` is called, later. */
  readonly unsentBytes: number;
  /** Calls `stuck` once if the client takes none of the unsent bytes for this long. Replaces an earlier watch. */
  watch(timeoutMs: number): void;
  /** Stops calls of `received` until `resume`, except for bytes that were on their way. */
  pause(): void;
  resume(): void;
  /** Closes when what was written is sent; until then what still comes is thrown away. Then calls `closed`. */
  end(): void;
  /** Closes at once, then calls `closed`. */
  destroy(): void;
}
