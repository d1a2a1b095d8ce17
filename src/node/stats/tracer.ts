/**
 * Distributed tracing with OpenTelemetry spans. A trace follows a request from the client's node to the
 * leader, its Raft log and its state machine.
 *
 * A configurable fraction of requests is traced. A node that forwards a request sends the trace id along with
 * it, so that the spans of both nodes belong to one trace. A span records the command name, but nothing else
 * from the client's request.
 *
 * The spans of a request are:
 * - The root span, named after the command (GET, SET, ...): on the client's node, from the arrival of the
 *   request to its reply.
 * - `slot`, a child of the root span: one for each slot that the request is sent to, until that slot replies.
 * - `lead`, a child of `slot`: on the leader, if that is another node.
 * - `log`, a child of `lead` (or of `slot` if the leader is local): for a write, from its append to the log
 *   until it is committed and next to be applied.
 * - `apply`, which follows `log`: until the reply is ready.
 */
import { lookupCommand } from '../../commands/core/command-table.js';
import type { RequestHandler } from '../../resp/connection.js';
import type { Completion } from '../../resp/handler.js';
import type { Env } from '../../runtime/env.js';
import type { WriteTrace } from '../../slot/requests/request.js';
import type { Span, TraceSink } from '../trace-sink.js';

/** Size of a span context, which is the trace id followed by the span id. */
export const CONTEXT_BYTES = 24;
const TRACE_ID_BYTES = 16;
const WORD_BYTES = 4;

export class Tracer {
  /** The span of the request that is running synchronously right now, if it is traced. */
  current: OpenSpan | undefined;

  private constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'wallMs' | 'random'>,
    private readonly exporter: TraceSink,
  ) {}

  /** Returns a tracer, or undefined if tracing is disabled. */
  static create({
    env,
    traces,
  }: {
    readonly env: Env;
    readonly traces?: TraceSink | undefined;
  }): Tracer | undefined {
    return traces && new Tracer(env, traces);
  }

  /** Wraps a client session so that a sample of its requests is traced. */
  wrapSession(session: RequestHandler): RequestHandler {
    return {
      execute: (argv, respond) => {
        if (this.env.random.float() * 1000 >= this.exporter.perThousand)
          return session.execute(argv, respond);
        const span = this.openSpan(lookupCommand(argv)?.name.toUpperCase() ?? 'unknown', 'server', undefined);
        this.current = span;
        try {
          return session.execute(argv, (completion) => {
            span.end(errorCode(completion));
            respond(completion);
          });
        } finally {
          this.current = undefined;
        }
      },
      inputEnded: () => session.inputEnded?.(),
      closed: () => session.closed(),
    };
  }

  /** Makes a client request current again while its deferred slot request is sent. */
  resume(span: OpenSpan | undefined, send: () => void): void {
    const outer = this.current;
    this.current = span;
    send();
    this.current = outer;
  }

  /**
   * Opens a span for a slot request of the current client request. Returns undefined if the client request is
   * not traced.
   */
  traceSlotRequest(groupId: number): SlotRequestTrace | undefined {
    const { current } = this;
    if (current === undefined) return undefined;
    const attributes = { 'talus.group': groupId };
    return this.createRequestTrace(
      this.openSpan('slot', 'client', current.context, attributes, current.wallAtZeroMs),
    );
  }

  /** Continues the trace of a request that another node has forwarded. */
  traceForwardedRequest(context: Buffer, groupId: number): SlotRequestTrace {
    // Copy the context, because it may be a slice of a much larger buffer.
    return this.createRequestTrace(
      this.openSpan('lead', 'server', Buffer.from(context), { 'talus.group': groupId }),
    );
  }

  private createRequestTrace(span: OpenSpan): SlotRequestTrace {
    const openStage = (name: string): OpenSpan =>
      this.openSpan(name, 'internal', span.context, {}, span.wallAtZeroMs);
    return new SlotRequestTrace(span, openStage);
  }

  private openSpan(
    name: string,
    kind: Span['kind'],
    parent: Buffer | undefined,
    attributes: Span['attributes'] = {},
    /**
     * Wall-clock time at which the monotonic clock was zero. All spans of a request share it, because the
     * wall clock may jump in the meantime.
     */
    wallAtZeroMs = this.env.wallMs() - this.env.monotonicMs(),
  ): OpenSpan {
    const context = Buffer.alloc(CONTEXT_BYTES);
    const copiedBytes = parent === undefined ? 0 : parent.copy(context, 0, 0, TRACE_ID_BYTES);
    for (let at = copiedBytes; at < CONTEXT_BYTES; at += WORD_BYTES)
      context.writeUInt32BE(this.env.random.u32(), at);
    const startMs = this.env.monotonicMs();
    const end = (error: string | undefined): void => {
      const endMs = wallAtZeroMs + this.env.monotonicMs();
      this.exporter.addSpan({
        ...{ context, parent, name, kind, attributes, error },
        ...{ startMs: wallAtZeroMs + startMs, endMs },
      });
    };
    return { context, wallAtZeroMs, end };
  }
}

export interface OpenSpan {
  readonly context: Buffer;
  readonly wallAtZeroMs: number;
  end(error?: string): void;
}

/**
 * The trace of one request to a slot. It exists on the sending node and, if the request is forwarded, also on
 * the leader.
 */
export class SlotRequestTrace implements WriteTrace {
  private stage: OpenSpan | undefined;

  constructor(
    private readonly span: OpenSpan,
    private readonly openStage: (name: string) => OpenSpan,
  ) {}

  /** The trace context to send to the leader. */
  get context(): Buffer {
    return this.span.context;
  }

  onLogged(): void {
    this.nextStage('log');
  }

  onApplying(): void {
    this.nextStage('apply');
  }

  ended(outcome: string): void {
    this.nextStage(undefined);
    // Exported spans have always described a rejection as `refused`, and saved queries may match that text.
    const status = outcome === 'rejected' ? 'refused' : outcome;
    this.span.end(status === 'done' ? undefined : status);
  }

  private nextStage(name: string | undefined): void {
    this.stage?.end();
    this.stage = name === undefined ? undefined : this.openStage(name);
  }
}

const CODE = /^[A-Z][A-Z0-9]*(?= |$)/;

/**
 * Returns the error code of a reply. The rest of the error text is omitted, because it may quote the client's
 * data.
 */
function errorCode(completion: Completion): string | undefined {
  return completion.kind === 'error' ? (CODE.exec(completion.text)?.[0] ?? 'ERR') : undefined;
}
