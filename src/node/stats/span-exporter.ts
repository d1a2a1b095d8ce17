/**
 * Exports trace spans to a collector using OTLP over HTTP with JSON encoding, which every OpenTelemetry
 * collector, Jaeger and Tempo accept.
 *
 * Spans are queued up to a limit and sent once per second. A slow or unreachable collector therefore causes
 * spans to be dropped, but has no other effect.
 */
import type { Env } from '../../runtime/env.js';
import type { Span, TraceSink } from '../trace-sink.js';

const EXPORT_INTERVAL_MS = 1000;
const QUEUED_SPANS_MAX = 8192;
const BATCH_SPANS_MAX = 2048;
const REQUEST_TIMEOUT_MS = 5000;
const NS_PER_MS = 1_000_000n;
const TRACE_ID_BYTES = 16;
/** The OTLP codes of the span kinds. */
const KINDS = { internal: 1, server: 2, client: 3 } as const;
const STATUS_ERROR = 2;

export interface SpanSettings {
  readonly endpoint: string;
  readonly perThousand: number;
  readonly nodeName: string;
}

export class SpanExporter implements TraceSink {
  private queue: Span[] = [];
  private isScheduled = false;
  private dropped = 0;
  /** Set if the last export failed, so that an outage is logged only once. */
  private isCollectorDown = false;

  constructor(
    private readonly env: Pick<Env, 'after' | 'log'>,
    private readonly settings: SpanSettings,
    private readonly post = postJson,
  ) {}

  get perThousand(): number {
    return this.settings.perThousand;
  }

  addSpan(span: Span): void {
    if (this.queue.length >= QUEUED_SPANS_MAX) this.dropped++;
    else this.queue.push(span);
    this.scheduleSend();
  }

  private scheduleSend(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.env.after(EXPORT_INTERVAL_MS, () => void this.send());
  }

  private async send(): Promise<void> {
    const spans = this.queue.splice(0, BATCH_SPANS_MAX);
    try {
      await this.post(this.settings.endpoint, encodeRequest(spans, this.settings.nodeName));
      if (this.isCollectorDown)
        this.env.log.info('trace collector is reachable again', { dropped: this.dropped });
      this.isCollectorDown = false;
      this.dropped = 0;
    } catch (error) {
      this.dropped += spans.length;
      if (!this.isCollectorDown)
        this.env.log.warn('cannot export to the trace collector; dropping spans', {
          why: describeError(error),
        });
      this.isCollectorDown = true;
    }
    this.isScheduled = false;
    if (this.queue.length > 0) this.scheduleSend();
  }
}

async function postJson(url: string, body: object): Promise<void> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`collector returned HTTP status ${response.status}`);
}

function describeError(error: unknown): string {
  const { message, cause } = error as Error;
  return cause instanceof Error ? `${message}: ${cause.message}` : message;
}

function encodeRequest(spans: readonly Span[], nodeName: string): object {
  const resource = {
    attributes: encodeAttributes({ 'service.name': 'talus', 'service.instance.id': nodeName }),
  };
  return {
    resourceSpans: [{ resource, scopeSpans: [{ scope: { name: 'talus' }, spans: spans.map(encodeSpan) }] }],
  };
}

function encodeSpan({ context, parent, name, kind, startMs, endMs, attributes, error }: Span): object {
  return {
    traceId: context.toString('hex', 0, TRACE_ID_BYTES),
    spanId: context.toString('hex', TRACE_ID_BYTES),
    ...(parent && { parentSpanId: parent.toString('hex', TRACE_ID_BYTES) }),
    name,
    kind: KINDS[kind],
    startTimeUnixNano: nanoseconds(startMs),
    endTimeUnixNano: nanoseconds(endMs),
    attributes: encodeAttributes(
      parent === undefined ? { 'db.system.name': 'redis', ...attributes } : attributes,
    ),
    ...(error !== undefined && { status: { code: STATUS_ERROR, message: error } }),
  };
}

function encodeAttributes(values: Readonly<Record<string, string | number>>): readonly object[] {
  return Object.entries(values).map(([key, value]) => {
    return { key, value: typeof value === 'string' ? { stringValue: value } : { intValue: String(value) } };
  });
}

/**
 * Converts milliseconds to nanoseconds. Returns a string, because a JavaScript number is not precise enough.
 */
function nanoseconds(ms: number): string {
  const integerMs = Math.floor(ms);
  return String(BigInt(integerMs) * NS_PER_MS + BigInt(Math.round((ms - integerMs) * 1e6)));
}
