/**
 * The per-client limits of the request parser and the connection, with their defaults. The node's
 * configuration may override each of them. Clients may rely only on the error messages that Redis also has
 * for a limit (resp/parser.ts).
 */
export interface ParserLimits {
  /** Maximum size of an inline request, and of any line that contains a length. */
  readonly inlineBytesMax: number;
  /**
   * Maximum number of arguments in a request. Redis allows 2^31 - 1, but in Talus that would cost gigabytes
   * of bookkeeping.
   */
  readonly multibulkMax: number;
  /** Maximum size of one argument (`proto-max-bulk-len`). */
  readonly bulkBytesMax: number;
  /**
   * Maximum size of an entire request. Each argument is charged `ARGUMENT_OVERHEAD_BYTES` in addition to its
   * own bytes.
   */
  readonly queryBufferBytesMax: number;
  readonly unauthenticatedMultibulkMax: number;
  readonly unauthenticatedBulkBytesMax: number;
}

export const DEFAULT_PARSER_LIMITS: ParserLimits = {
  inlineBytesMax: 65_536,
  multibulkMax: 1_048_576,
  bulkBytesMax: 67_108_864,
  queryBufferBytesMax: 134_217_728,
  unauthenticatedMultibulkMax: 10,
  unauthenticatedBulkBytesMax: 16_384,
};

/**
 * The approximate cost of a Buffer object. Charging it ensures that a million empty arguments count toward
 * the limit.
 */
export const ARGUMENT_OVERHEAD_BYTES = 64;

export interface ConnectionLimits {
  /** Maximum number of dispatched requests whose replies have not been written to the stream. */
  readonly requestsInFlightMax: number;
  /**
   * No further request is dispatched while the requests in flight have more arguments than this. This keeps
   * one client from delaying others, because a shard runs dispatched requests ahead of other clients' later
   * ones, and they take time in proportion to their arguments.
   */
  readonly argumentsInFlightMax: number;
  readonly requestsPerIterationMax: number;
  /** If more reply bytes than this are unread, no request is dispatched until the client reads. */
  readonly replyBytesSoft: number;
  /**
   * No further request is dispatched while the expected size of the outstanding replies exceeds this. The
   * estimate is based on earlier replies.
   */
  readonly replyBytesExpectedMax: number;
  /**
   * Expected size of a reply before any has been seen. It limits how many requests a new client can have in
   * flight.
   */
  readonly replyBytesInitialEstimate: number;
  /**
   * A client with more unread bytes than this is disconnected. A single reply larger than this cannot be
   * sent.
   */
  readonly replyBytesMax: number;
  /**
   * Maximum unread bytes of Pub/Sub messages and invalidations. A slow subscriber that exceeds it is
   * disconnected.
   */
  readonly pushBytesMax: number;
  /** Replies are batched up to this size before they are written. */
  readonly replyBatchBytes: number;
  readonly parser: ParserLimits;
}

export const DEFAULT_CONNECTION_LIMITS: ConnectionLimits = {
  requestsInFlightMax: 1_024,
  argumentsInFlightMax: 32_768,
  requestsPerIterationMax: 256,
  replyBytesSoft: 1_048_576,
  replyBytesExpectedMax: 4_194_304,
  replyBytesInitialEstimate: 65_536,
  replyBytesMax: 268_435_456,
  pushBytesMax: 33_554_432,
  replyBatchBytes: 65_536,
  parser: DEFAULT_PARSER_LIMITS,
};
