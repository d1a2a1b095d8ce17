/** An OpenTelemetry span: one step of a traced request, as recorded by `node/stats/tracer.ts`. */
export interface Span {
  /** The trace id followed by the span id. */
  readonly context: Buffer;
  /** The parent span's context, or undefined for the root span of a trace. */
  readonly parent: Buffer | undefined;
  readonly name: string;
  /** `server` means that the request came from a client or another node. */
  readonly kind: 'server' | 'client' | 'internal';
  /** Wall-clock time, with fractions of a millisecond. */
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Readonly<Record<string, string | number>>;
  readonly error: string | undefined;
}

/** The destination for a node's finished spans. */
export interface TraceSink {
  /** The sampling rate: the number of requests traced per thousand. May be a fraction. */
  readonly perThousand: number;
  addSpan(span: Span): void;
}
