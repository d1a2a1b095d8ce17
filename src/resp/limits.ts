/**
 * What one client may use: every bound of the parser and of the connection, with its name and its usual value.
 * Clients may rely only on the error texts that Redis has for a bound (parser.ts); the node's
 * configuration may set each of them.
 */
export interface ParserLimits {
  /** An inline request, and any line that carries a length. */
  readonly inlineBytesMax: number;
  /** Arguments of one request. Redis allows 2^31 - 1; here one request may not cost gigabytes of bookkeeping. */
  readonly multibulkMax: number;
  /** `proto-max-bulk-len`: one argument. */
  readonly bulkBytesMax: number;
  /** One request as a whole, each argument charged `ARGUMENT_OVERHEAD_BYTES` besides its own bytes. */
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

/** About what a Buffer object costs, so that a million empty arguments are not free. */
export const ARGUMENT_OVERHEAD_BYTES = 64;

export interface ConnectionLimits {
  /** Requests that were taken up and whose replies were not given to the stream yet. */
  readonly requestsInFlightMax: number;
  /**
   * Arguments of the requests in flight: with more, no other request is taken up beside them. What is taken up comes before other clients' next
   * requests in its slots, and takes as long as it has arguments.
   */
  readonly argumentsInFlightMax: number;
  readonly requestsPerIterationMax: number;
  /** With more unread bytes no request is taken up until the client has read. */
  readonly replyBytesSoft: number;
  /** Reply bytes that the requests in flight may bring, by the sizes of earlier replies: with more, no other request is taken up beside them. */
  readonly replyBytesExpectedMax: number;
  /** Expected size of a reply while nothing is known: it bounds what a client may ask for at first, before it has read anything. */
  readonly replyBytesInitialEstimate: number;
  /** A client with more unread bytes is cut off. One reply larger than this can't be sent. */
  readonly replyBytesMax: number;
  /** Unread messages of channels and invalidations that a client may have; above it a slow subscriber is disconnected. */
  readonly pushBytesMax: number;
  /** Replies are gathered up to this size before they are written. */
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
