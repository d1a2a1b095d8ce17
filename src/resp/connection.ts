/**
 * One client's byte stream: requests out of it, replies into it, in order and within bounds.
 *
 * Knows no socket: it is driven through `received`, `drained`, `ended` and `closed`, and drives a ByteStream, so
 * that a simulated world can stand where the network stands.
 *
 * Invariants:
 * - Replies leave in the order of the requests, whatever the order of the answers. Each request is answered once.
 * - A request whose predecessor is on hold has not been parsed yet.
 * - Requests in flight <= `requestsInFlightMax`, and beyond one no more than have `argumentsInFlightMax` arguments, or are expected to
 *   bring `replyBytesExpectedMax`: replies come from other nodes, over streams that all clients share. While the client reads, no
 *   request is taken up with more than `replyBytesSoft` unread; one that writes all before it reads is allowed more (unread-allowance.ts). A
 *   connection on which more than `replyBytesMax` waits is cut, as Redis' client-output-buffer-limit does.
 * - What is pushed has a bound of its own, `pushBytesMax`.
 * - In one turn at most `requestsPerIterationMax` requests are taken up, so that a long pipeline starves no other client, and with those of the
 *   other connections no more than the turn allows (fair-scheduler.ts); what they answered leaves in as few writes as `replyBatchBytes` allows.
 * - After `closed` or a kill nothing is written, and answers still to come are dropped.
 */
import type { ByteStream } from './byte-stream.js';
import type { Protocol } from './encoder.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { Completion, ConnectionOptions, RequestHandler } from './handler.js';
import type { PendingReply } from './output-queue.js';
import { OutputQueue } from './output-queue.js';
import { ProtocolError, RequestParser } from './parser.js';
import { error, type Reply } from './reply.js';
import type { BatchedClient } from './reply-batcher.js';
import type { ReplySharing } from './reply-sharing.js';
import type { ReplyThrottle } from './reply-throttle.js';
import { ReplyWriter } from './writer.js';

export type { ConnectionOptions, RequestHandler } from './handler.js';
export { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS } from './limits.js';

/** `open`: reads and answers. `closing`: reads no more, answers what it took up. `closed`: neither. */
type State = 'open' | 'closing' | 'closed';

/** With more bytes than this in the parser while a turn is due, reading pauses until that turn. */
const READ_AHEAD_BYTES = 131_072;

export class Connection {
  readonly id: number;
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** Counters for CLIENT LIST and metrics. */
  bytesReceived = 0;
  requests = 0;

  private readonly handler: RequestHandler;
  private readonly scheduler: FairScheduler;
  private readonly parser: RequestParser;
  private readonly processCallback = (): void => this.processRequests();
  private readonly sendCallback = (): void => this.sendReplies();
  private readonly batchEntry: BatchedClient = { round: 0, send: this.sendCallback };

  private state: State = 'open';
  private currentProtocol: Protocol = 2;
  private readonly outgoing: OutputQueue;
  /** The request that is being handed to the handler, and the one that holds up the parsing. */
  private dispatching: PendingReply | undefined;
  private blockingReply: PendingReply | undefined;
  private isProcessScheduled = false;
  private isSendScheduled = false;
  private isProcessing = false;
  /** True when the last turn stopped before it had taken all of the input. */
  private stalled = false;
  private paused = false;
  private inputEnded = false;

  /** `open` makes the handler; it may keep the connection, but must not close it yet. */
  constructor(
    private readonly stream: ByteStream,
    private readonly options: ConnectionOptions,
    open: (connection: Connection) => RequestHandler,
  ) {
    this.id = options.id;
    this.remoteAddress = options.remoteAddress;
    this.localAddress = options.localAddress;
    this.scheduler = options.scheduler;
    this.outgoing = new OutputQueue(
      stream,
      options.limits,
      options.writer ?? new ReplyWriter(),
      options.scheduler,
    );
    this.parser = new RequestParser(options.limits.parser);
    this.handler = open(this);
  }

  // --- for the handler -------------------------------------------------------------------------------------
  get protocol(): Protocol {
    return this.currentProtocol;
  }

  /** Holds for the reply to the request that sets it (HELLO) and for all later ones, never for an earlier one. */
  set protocol(protocol: Protocol) {
    this.currentProtocol = protocol;
    const pending = this.dispatching ?? this.blockingReply;
    if (pending !== undefined) pending.protocol = protocol;
  }

  /** Whether the client has logged in: before that the parser's limits are lower. */
  get authenticated(): boolean {
    return this.parser.authenticated;
  }

  set authenticated(authenticated: boolean) {
    this.parser.authenticated = authenticated;
  }

  /** Sends a message that answers no request: behind the replies that are there, never inside one. `afterPending`: also behind those to come. */
  push(message: Reply, afterPending = false): void {
    if (this.state !== 'open') return;
    if (!this.outgoing.push(message, this.currentProtocol, afterPending))
      this.disconnect('unread messages exceed subscriber-output-buffer-max');
    else if (this.outgoing.ready) this.onReplyReady();
  }

  /** Takes up no further request, answers those taken up, then closes (QUIT, shutdown). */
  closeAfterReplies(): void {
    if (this.state !== 'open') return;
    this.state = 'closing';
    this.schedule();
  }

  /** Closes now; what was not sent is lost (CLIENT KILL, broken bounds). */
  kill(): void {
    this.stream.destroy();
    if (this.state !== 'closed') this.markClosed();
  }

  get bytesSent(): number {
    return this.outgoing.bytesSent;
  }

  /** Large replies that all clients together have not read yet. Checked before another one is made. */
  get replyThrottle(): ReplyThrottle {
    return this.scheduler.replyThrottle;
  }

  get replySharing(): ReplySharing | undefined {
    return this.scheduler.replySharing;
  }

  /** Requests that were taken up and whose replies have not been given to the stream. */
  get requestsInFlight(): number {
    return this.outgoing.length;
  }

  /** Received and not yet parsed. */
  get bufferedBytes(): number {
    return this.parser.bufferedBytes;
  }

  /** Reply bytes that the client has not taken. */
  get unsentBytes(): number {
    return this.outgoing.unreadBytes;
  }

  // --- for the stream --------------------------------------------------------------------------------------
  received(chunk: Buffer): void {
    this.bytesReceived += chunk.length;
    if (this.state !== 'open') return;
    this.parser.feed(chunk);
    if (!this.isProcessScheduled && this.mayDispatch()) return this.processRequests();
    // Reading goes on while a client waits for an answer: else its disconnection would not be noticed.
    const keepsReading = this.isProcessScheduled || this.blockingReply !== undefined;
    if (!keepsReading || this.parser.bufferedBytes > READ_AHEAD_BYTES) this.pauseReading();
    if (!this.isProcessScheduled) this.stall();
  }

  /** The stream has sent all that was written. */
  drained(): void {
    this.outgoing.drained();
    if (this.stalled || this.outgoing.ready) this.schedule();
  }

  /** The client has taken nothing for as long as the stream was set to watch. */
  onStallTimeout(): void {
    if (this.state !== 'open' || !this.stalled) return;
    if (this.mayDispatch() || this.outgoing.growAllowance()) this.schedule();
    else this.disconnect('client is not reading its replies');
  }

  /** The client will send no more, but may still read: it gets its answers. */
  ended(): void {
    this.inputEnded = true;
    this.handler.inputEnded?.();
    this.schedule();
  }

  /** The stream is gone. */
  closed(): void {
    if (this.state !== 'closed') this.markClosed();
  }

  // --- inside ----------------------------------------------------------------------------------------------
  private schedule(hasPriority = false): void {
    if (this.isProcessScheduled || this.isProcessing || this.state === 'closed') return;
    this.isProcessScheduled = true;
    if (hasPriority) this.scheduler.deferFirst(this.processCallback);
    else this.scheduler.defer(this.processCallback);
  }

  /** Sends what is ready, takes up what may be taken up, sends what that made ready. */
  private processRequests(): void {
    this.isProcessScheduled = false;
    this.isProcessing = true;
    const before = this.requests + this.bytesSent;
    this.flush();
    this.stalled = !this.dispatchRequests();
    this.flushBatched();
    this.isProcessing = false;
    // Answers that are about to be sent with those of others need no turn.
    const hasMoreWork =
      (!this.isSendScheduled && this.outgoing.mayWrite) || (this.stalled && this.mayDispatch());
    // Nothing was done, because other clients had used up the turn.
    if (hasMoreWork) this.schedule(this.requests + this.bytesSent === before);
    else if (this.stalled) this.stall();
  }

  /** Stops until an answer arrives or the client reads; both start the next turn. A client that only writes is cut off after a while. */
  private stall(): void {
    this.stalled = true;
    if (this.state === 'open' && this.parser.bufferedBytes > 0) this.outgoing.startStallTimer();
  }

  /** False when it stopped for another reason than that the input has no complete request left. */
  private dispatchRequests(): boolean {
    for (let count = 0; this.parser.bufferedBytes > 0; count++) {
      const isBudgetSpent =
        count === this.options.limits.requestsPerIterationMax || this.scheduler.isBudgetSpent;
      if (isBudgetSpent || !this.mayDispatch()) return false;
      const argv = this.parse();
      if (argv === undefined) break;
      this.dispatch(argv);
    }
    this.inputExhausted();
    return true;
  }

  private mayDispatch(): boolean {
    return this.state === 'open' && this.blockingReply === undefined && this.outgoing.hasCapacity;
  }

  private parse(): Buffer[] | undefined {
    try {
      return this.parser.next();
    } catch (failure) {
      if (!(failure instanceof ProtocolError)) throw failure;
      if (failure.quiet) this.kill();
      else this.rejectAndClose(failure.message);
      return undefined;
    }
  }

  /** Puts the error behind the replies to earlier requests. */
  private rejectAndClose(message: string): void {
    const pending = this.outgoing.reserve(this.currentProtocol, 0);
    this.completeRequest(pending, error(`ERR ${message}`));
    this.closeAfterReplies();
  }

  private inputExhausted(): void {
    if (this.inputEnded) this.closeAfterReplies();
    if (!this.paused || this.state !== 'open') return;
    this.paused = false;
    this.stream.resume();
  }

  private pauseReading(): void {
    if (this.paused) return;
    this.paused = true;
    this.stream.pause();
  }

  private dispatch(argv: Buffer[]): void {
    this.requests += 1;
    this.scheduler.countRequest();
    const pending = this.outgoing.reserve(this.currentProtocol, argv.length);
    this.dispatching = pending;
    const flow = this.handler.execute(argv, (completion) => this.completeRequest(pending, completion));
    this.dispatching = undefined;
    if (flow === 'hold' && !pending.isComplete) this.blockingReply = pending;
  }

  private completeRequest(pending: PendingReply, completion: Completion): void {
    if (this.state === 'closed') return;
    if (completion.kind === 'close') this.closeAfterReplies();
    const isWithinLimit = this.outgoing.complete(pending, completion);
    const wasBlocking = pending === this.blockingReply;
    if (wasBlocking) this.blockingReply = undefined;
    if (!isWithinLimit) this.disconnect('unread replies exceed client-output-buffer-max');
    else if (wasBlocking) this.schedule();
    else if (this.outgoing.isFront(pending)) this.onReplyReady();
  }

  /** After an answer: takes up requests that may have waited for it. If none can have, only the answer is sent. */
  private onReplyReady(): void {
    const mayDispatchMore = this.stalled || this.paused || this.inputEnded || this.state !== 'open';
    if (mayDispatchMore) return this.schedule();
    if (this.isSendScheduled || this.isProcessScheduled || this.isProcessing) return;
    this.isSendScheduled = true;
    this.scheduler.flush(this.sendCallback);
  }

  /** Sends what was answered at once together with other clients' answers, unless it is much. */
  private flushBatched(): void {
    if (!this.outgoing.isSmall || this.state !== 'open') return this.flush();
    if (this.isSendScheduled) return;
    this.isSendScheduled = true;
    this.scheduler.batcher.send(this.batchEntry);
  }

  private sendReplies(): void {
    this.isSendScheduled = false;
    if (this.state === 'closed') return;
    this.flush();
    if (this.outgoing.mayWrite) this.schedule();
  }

  private flush(): void {
    this.outgoing.flush();
    if (this.state === 'closing' && this.outgoing.isEmpty) this.finish();
  }

  private finish(): void {
    this.stream.end();
    this.markClosed();
  }

  private disconnect(reason: string): void {
    this.options.onOutputLimit?.(this, reason);
    this.kill();
  }

  private markClosed(): void {
    this.state = 'closed';
    this.outgoing.clear();
    this.blockingReply = undefined;
    this.parser.clear();
    this.handler.closed();
  }
}
