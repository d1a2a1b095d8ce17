/** One step of a traced request, as node/stats/tracer.ts records it. */
export interface Span {
  /** The trace's id, then this span's id. */
  readonly context: Buffer;
  /** The parent span's context; undefined: this span begins the trace. */
  readonly parent: Buffer | undefined;
  readonly name: string;
  /** `server`: the request came from a client or another node. */
  readonly kind: 'server' | 'client' | 'internal';
  /** Wall-clock time, with fractions of a millisecond. */
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Readonly<Record<string, string | number>>;
  readonly error: string | undefined;
}

export interface TraceSink {
  /** Number of traced requests in a thousand; may be a fraction. */
  readonly perThousand: number;
  addSpan(span: Span): void;
}
