/**
 * Traces of requests, as OpenTelemetry's spans: from the node that the client is connected to, to the leader, its log and its state.
 *
 * A share of all requests is traced. The node that sends a request to a leader sends the trace's id with it, so that both spans belong to one trace.
 * A span records the command's name, and nothing else of the client's request.
 *
 *   GET, SET ...     at the client's node, from the request's arrival to its reply
 *     slot           for each slot that is asked: until it has answered
 *       lead         at the leader, if that is another node
 *         log        for a write: from when the leader has put it into its log until a majority has it and its turn to be applied has come
 *         apply      until it is answered
 */
import { TRACES_LEVEL } from '../../cluster/features.js';
import { lookupCommand } from '../../commands/core/command-table.js';
import type { RequestHandler } from '../../resp/connection.js';
import type { Completion } from '../../resp/handler.js';
import type { Env } from '../../runtime/env.js';
import type { WriteTrace } from '../../slot/requests/request.js';
import type { Span, TraceSink } from '../trace-sink.js';

/** Length of a span's context: the trace's id, then the span's own id. */
export const CONTEXT_BYTES = 24;
const TRACE_ID_BYTES = 16;
const WORD_BYTES = 4;

export class Tracer {
  /** The span of the request that is running synchronously right now, if it is traced. */
  private current: OpenSpan | undefined;

  private constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'wallMs' | 'random'>,
    private readonly exporter: TraceSink,
    private readonly featureLevel: () => number,
  ) {}

  /** A tracer; undefined: nothing is traced. */
  static create(
    { env, traces }: { readonly env: Env; readonly traces?: TraceSink | undefined },
    featureLevel: () => number,
  ): Tracer | undefined {
    return traces && new Tracer(env, traces, featureLevel);
  }

  /** Wraps a client's session, and traces some of its requests. */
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

  /** Opens a span for a slot request of the current client request; undefined if that is not traced. */
  traceSlotRequest(groupId: number): SlotRequestTrace | undefined {
    const { current } = this;
    if (current === undefined) return undefined;
    const attributes = { 'talus.group': groupId };
    return this.createRequestTrace(
      this.openSpan('slot', 'client', current.context, attributes, current.wallAtZeroMs),
    );
  }

  /** Goes on with the trace of a request that another node has sent. */
  traceForwardedRequest(context: Buffer, groupId: number): SlotRequestTrace {
    // Copied, as the message may be part of much larger memory.
    return this.createRequestTrace(
      this.openSpan('lead', 'server', Buffer.from(context), { 'talus.group': groupId }),
    );
  }

  private createRequestTrace(span: OpenSpan): SlotRequestTrace {
    const sendsContext = this.featureLevel() >= TRACES_LEVEL;
    const openStage = (name: string): OpenSpan =>
      this.openSpan(name, 'internal', span.context, {}, span.wallAtZeroMs);
    return new SlotRequestTrace(span, openStage, sendsContext);
  }

  private openSpan(
    name: string,
    kind: Span['kind'],
    parent: Buffer | undefined,
    attributes: Span['attributes'] = {},
    /** Wall-clock time at the monotonic clock's zero, the same for all of a request: the wall clock may jump meanwhile. */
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

interface OpenSpan {
  readonly context: Buffer;
  readonly wallAtZeroMs: number;
  end(error?: string): void;
}

/** A traced request to a slot: at the node that sends it and, if that is another one, at the leader. */
export class SlotRequestTrace implements WriteTrace {
  private stage: OpenSpan | undefined;

  constructor(
    private readonly span: OpenSpan,
    private readonly openStage: (name: string) => OpenSpan,
    private readonly sendsContext: boolean,
  ) {}

  /** The trace context to send to the leader; undefined while some nodes' version doesn't support it. */
  get context(): Buffer | undefined {
    return this.sendsContext ? this.span.context : undefined;
  }

  onLogged(): void {
    this.nextStage('log');
  }

  onApplying(): void {
    this.nextStage('apply');
  }

  ended(outcome: string): void {
    this.nextStage(undefined);
    this.span.end(outcome === 'done' ? undefined : outcome);
  }

  private nextStage(name: string | undefined): void {
    this.stage?.end();
    this.stage = name === undefined ? undefined : this.openStage(name);
  }
}

const CODE = /^[A-Z][A-Z0-9]*(?= |$)/;

/** The error's code. The rest of its text is left out, because it may quote the client's data. */
function errorCode(completion: Completion): string | undefined {
  return completion.kind === 'error' ? (CODE.exec(completion.text)?.[0] ?? 'ERR') : undefined;
}
