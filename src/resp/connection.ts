/**
 * One client connection. It parses requests from a byte stream, passes them to a handler, and writes the
 * replies in order while enforcing flow control.
 *
 * The connection does not depend on sockets. It is driven through `received`, `drained`, `ended` and
 * `closed`, and writes to a `ByteStream`, so the simulator can replace the network.
 *
 * Invariants:
 * - Replies are sent in request order, regardless of the order in which the requests complete. Each request
 *   completes exactly once.
 * - If the handler returns `hold` for a request, as it does for AUTH, the next request is not parsed until
 *   that request completes.
 * - At most `requestsInFlightMax` requests are in flight. Beyond the first request, their arguments are
 *   limited by `argumentsInFlightMax` and their expected reply size by `replyBytesExpectedMax`, because
 *   replies from other nodes arrive over streams that all clients share.
 * - While a client is reading, no request is dispatched if more than `replyBytesSoft` bytes are unread. A
 *   client that writes its entire pipeline before reading is allowed more (resp/unread-allowance.ts). A
 *   connection with more than `replyBytesMax` unread bytes is closed, as with Redis'
 *   `client-output-buffer-limit`.
 * - Push messages have a separate limit, `pushBytesMax`.
 * - At most `requestsPerIterationMax` requests are dispatched per event loop iteration, so that a long
 *   pipeline cannot starve other clients. All connections also share a budget per iteration
 *   (resp/fair-scheduler.ts). The resulting replies are sent in as few writes as `replyBatchBytes` allows.
 * - After `closed` or `kill`, nothing is written and late replies are dropped.
 */

import { type MemoryAccount, SMALL_BYTES } from '../runtime/memory/account.js';
import type { MemoryTree } from '../runtime/memory/tree.js';
import type { ByteStream } from './byte-stream.js';
import type { EvictableClient } from './client-memory.js';
import type { Protocol } from './encoder.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { Completion, ConnectionOptions, RequestHandler } from './handler.js';
import { InputMemory } from './input-memory.js';
import type { PendingReply } from './output-queue.js';
import { OutputQueue } from './output-queue.js';
import { ProtocolError, RequestParser } from './parser.js';
import { error, type Reply } from './reply.js';
import { completionBytes, isOutOfMemory, type Repeat, ReplyAdmission } from './reply-admission.js';
import type { BatchedClient, Timing } from './reply-batcher.js';
import type { ReplySharing } from './reply-sharing.js';
import { ReplyWriter } from './writer.js';

export type { ConnectionOptions, RequestHandler } from './handler.js';
export { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS } from './limits.js';

/**
 * An `open` connection reads requests and sends replies. A `closing` connection only sends the replies to
 * requests already dispatched. A `closed` connection does neither.
 */
type State = 'open' | 'closing' | 'closed';

/**
 * If the parser has buffered more than this while processing is scheduled, reading pauses until that
 * processing runs.
 */
const READ_AHEAD_BYTES = 131_072;
/** The replies to writes cannot wait or fail. They may fill their account to this multiple of its limit. */
const OVERDRAFT_FACTOR = 3;
/** How often a read that finds too little memory is repeated. */
const REPEATS_MAX = 2;

export class Connection implements EvictableClient {
  readonly id: number;
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** Counters for CLIENT LIST and metrics. */
  bytesReceived = 0;
  requests = 0;
  /** Set by the handler. Returns undefined unless the request has no effects. */
  findRepeat: ((argv: Buffer[], hasFailed: boolean) => Repeat | undefined) | undefined;

  private readonly handler: RequestHandler;
  private readonly scheduler: FairScheduler;
  private readonly parser: RequestParser;
  private readonly processCallback = (): void => this.processRequests();
  private readonly sendCallback = (): void => this.sendReplies();
  private readonly batchEntry: BatchedClient = {
    round: 0,
    prepare: () => this.announceRequest(),
    process: this.processCallback,
    send: this.sendCallback,
  };

  private state: State = 'open';
  private currentProtocol: Protocol = 2;
  private readonly outgoing: OutputQueue;
  private readonly input: InputMemory;
  private readonly admission: ReplyAdmission;
  /**
   * `dispatching` belongs to the request that is being passed to the handler, and `blockingReply` to the
   * request that has put parsing on hold.
   */
  private dispatching: PendingReply | undefined;
  private blockingReply: PendingReply | undefined;
  private isProcessScheduled = false;
  private isSendScheduled = false;
  private isProcessing = false;
  /** True if the last round of processing stopped before it had consumed all input. */
  private stalled = false;
  private paused = false;
  private inputEnded = false;
  private closesWhenIdle = false;

  /** `open` creates the handler. It may keep a reference to the connection, but must not close it yet. */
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
      options.memory,
    );
    this.input = new InputMemory(options.memory, () => this.schedule());
    this.admission = new ReplyAdmission(options.memory, this.outgoing);
    options.memory.clients.add(this);
    this.parser = new RequestParser(options.limits.parser);
    this.handler = open(this);
  }

  // --- Called by the handler -------------------------------------------------------------------------------
  get protocol(): Protocol {
    return this.currentProtocol;
  }

  /**
   * Applies to the reply of the request that sets it (HELLO) and to all later replies, but never to an
   * earlier one.
   */
  set protocol(protocol: Protocol) {
    this.currentProtocol = protocol;
    const pending = this.dispatching ?? this.blockingReply;
    if (pending !== undefined) pending.protocol = protocol;
  }

  /** Whether the client has authenticated. Until then, the parser enforces lower limits. */
  get authenticated(): boolean {
    return this.parser.authenticated;
  }

  set authenticated(authenticated: boolean) {
    this.parser.authenticated = authenticated;
  }

  /** Applies the limits of an unauthenticated client, but with another limit on the number of arguments. */
  limitRequests(argumentsMax: number): void {
    this.authenticated = false;
    this.parser.limits = { ...this.parser.limits, unauthenticatedMultibulkMax: argumentsMax };
  }

  /**
   * Sends a push message after the replies that are ready, and never in the middle of one. If `afterPending`
   * is set, it also waits for the replies of all requests in flight.
   */
  push(message: Reply, afterPending = false): void {
    if (this.state !== 'open') return;
    if (!this.outgoing.push(message, this.currentProtocol, afterPending))
      this.disconnect('unread messages exceed subscriber-output-buffer-max');
    else if (this.outgoing.ready) this.onReplyReady();
    const { memory } = this.options;
    if (memory.accounts.subscribers.isOverLimit) memory.evictLargest(memory.accounts.subscribers);
  }

  /**
   * Stops dispatching requests, sends the outstanding replies, and then closes the connection (QUIT,
   * shutdown).
   */
  closeAfterReplies(): void {
    if (this.state !== 'open') return;
    this.state = 'closing';
    // Further input is discarded. It must still be read, because a client that is blocked in a write does not
    // read its replies.
    this.resumeReading();
    this.schedule();
  }

  /** Keeps serving requests, and closes the connection as soon as it is idle (shutdown). */
  closeWhenIdle(): void {
    this.closesWhenIdle = true;
    this.schedule();
  }

  /** Whether every received request has been replied to, and no transaction is open. */
  get isIdle(): boolean {
    return this.outgoing.isEmpty && !this.parser.hasInput && this.handler.isInTransaction !== true;
  }

  get isSubscriber(): boolean {
    return this.handler.isSubscriber === true;
  }

  /** Closes the connection immediately and discards unsent replies (CLIENT KILL, exceeded limits). */
  kill(): void {
    this.stream.destroy();
    if (this.state !== 'closed') this.markClosed();
  }

  get bytesSent(): number {
    return this.outgoing.bytesSent;
  }

  get memory(): MemoryTree {
    return this.options.memory.accounts;
  }

  bytesHeldIn(account: MemoryAccount): number {
    const { input, subscribers } = this.memory;
    if (account === input) return this.input.partial?.memory.bytes ?? 0;
    return account === subscribers ? this.outgoing.pushedBytes : this.outgoing.replyMemoryBytes;
  }

  get progress(): number | undefined {
    if (this.stream.unsentBytes > 0) return this.bytesReceived + this.bytesSent - this.stream.unsentBytes;
    return this.input.partial === undefined || this.paused ? undefined : this.bytesReceived;
  }

  get replySharing(): ReplySharing | undefined {
    return this.scheduler.replySharing;
  }

  /** Number of dispatched requests whose replies have not been written to the stream. */
  get requestsInFlight(): number {
    return this.outgoing.length;
  }

  /** Bytes received but not yet parsed. */
  get bufferedBytes(): number {
    return this.parser.bufferedBytes;
  }

  /** Reply bytes that the client has not read yet. */
  get unsentBytes(): number {
    return this.outgoing.unreadBytes;
  }

  // --- Called by the stream --------------------------------------------------------------------------------
  received(chunk: Buffer): void {
    this.bytesReceived += chunk.length;
    if (this.state !== 'open') return;
    this.parser.feed(chunk);
    if (!this.isProcessScheduled && this.mayDispatch()) return this.processReceived();
    // Keep reading while the client waits for a reply, or a disconnect would go unnoticed.
    const keepsReading = this.isProcessScheduled || this.blockingReply !== undefined;
    if (!keepsReading || this.parser.bufferedBytes > READ_AHEAD_BYTES) this.pauseReading();
    if (!this.isProcessScheduled) this.stall();
  }

  /** Called when the stream has sent everything that was written. */
  drained(): void {
    this.outgoing.drained();
    if (this.stalled || this.outgoing.ready) this.schedule();
  }

  /** Called when the client has read nothing for the duration of the stall timeout. */
  onStallTimeout(): void {
    if (this.state !== 'open' || !this.stalled) return;
    if (this.mayDispatch() || this.outgoing.growAllowance()) this.schedule();
    else this.disconnect('client is not reading its replies');
  }

  /**
   * Called when the client has closed its sending side. It may still read, so it gets its outstanding
   * replies.
   */
  ended(): void {
    this.inputEnded = true;
    this.handler.inputEnded?.();
    this.schedule();
  }

  /** Called when the stream has closed. */
  closed(): void {
    // A client that closes with a reply unread sends a reset, which may arrive before its last requests get their turn.
    if (this.isProcessScheduled && this.outgoing.isEmpty) this.dispatchRequests();
    if (this.state !== 'closed') this.markClosed();
  }

  // --- Internals -------------------------------------------------------------------------------------------
  private processReceived(): void {
    const { batcher } = this.scheduler;
    batcher.countInput(this.batchEntry);
    if (!batcher.isBatching || this.outgoing.length > 0) return this.processRequests();
    this.isProcessScheduled = true;
    batcher.afterReads(this.batchEntry);
  }

  private announceRequest(): Timing {
    const argv = this.mayDispatch() ? this.parse(true) : undefined;
    const timing = argv && this.handler.expect?.(argv);
    // The other requests of a pipeline can start their own loads in the meantime.
    return this.parser.hasUnparsedInput && timing !== 'first' ? undefined : timing;
  }

  private schedule(hasPriority = false): void {
    if (this.isProcessScheduled || this.isProcessing || this.state === 'closed') return;
    this.isProcessScheduled = true;
    if (hasPriority) this.scheduler.deferFirst(this.processCallback);
    else this.scheduler.defer(this.processCallback);
  }

  /**
   * Sends the replies that are ready, dispatches as many requests as allowed, and then sends the replies that
   * these produced.
   */
  private processRequests(): void {
    this.isProcessScheduled = false;
    this.isProcessing = true;
    const before = this.requests + this.bytesSent;
    this.flush();
    this.stalled = !this.dispatchRequests();
    this.flushBatched();
    this.isProcessing = false;
    // Replies that are about to be sent in a batch with those of other clients need no further processing.
    const hasMoreWork =
      (!this.isSendScheduled && this.outgoing.mayWrite) || (this.stalled && this.mayDispatch());
    // If no progress was made, other clients used up this iteration's budget, so this connection gets
    // priority in the next one.
    if (hasMoreWork) this.schedule(this.requests + this.bytesSent === before);
    else if (this.stalled) this.stall();
  }

  /**
   * Suspends processing until a request completes or the client reads. A client that only writes is
   * eventually disconnected.
   */
  private stall(): void {
    this.stalled = true;
    if (this.state === 'open' && this.parser.bufferedBytes > 0) this.outgoing.startStallTimer();
  }

  /**
   * Dispatches buffered requests. Returns true if no complete request is left in the input, and false if it
   * stopped for another reason.
   */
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

  private parse(isPeek = false): Buffer[] | undefined {
    try {
      return isPeek ? this.parser.peek() : this.parser.next();
    } catch (failure) {
      if (!(failure instanceof ProtocolError)) throw failure;
      if (failure.quiet) this.kill();
      else this.rejectAndClose(failure.message);
      return undefined;
    }
  }

  /** Queues an error after the replies to earlier requests, and then closes the connection. */
  private rejectAndClose(message: string): void {
    const pending = this.outgoing.reserve(this.currentProtocol, 0);
    this.completeRequest(pending, error(`ERR ${message}`));
    this.closeAfterReplies();
  }

  private inputExhausted(): void {
    if (this.inputEnded) this.closeAfterReplies();
    if (this.state !== 'open') return;
    this.input.onPartialRequest(this.parser.partialBytes);
    if (this.input.isWaiting) this.pauseReading();
    else this.resumeReading();
  }

  private resumeReading(): void {
    if (!this.paused) return;
    this.paused = false;
    this.stream.resume();
  }

  private pauseReading(): void {
    if (this.paused) return;
    this.paused = true;
    this.stream.pause();
  }

  private dispatch(argv: Buffer[]): void {
    const sequence = ++this.requests;
    const largeRequest = this.input.take();
    this.scheduler.countRequest();
    const pending = this.outgoing.reserve(this.currentProtocol, argv.length);
    this.dispatching = pending;
    const flow = this.handler.execute(argv, (completion) => {
      if (largeRequest !== undefined) this.input.release(largeRequest);
      this.admitReply(pending, argv, completion, sequence === this.requests ? 0 : REPEATS_MAX);
    });
    this.dispatching = undefined;
    if (flow === 'hold' && !pending.isComplete) this.blockingReply = pending;
  }

  private admitReply(pending: PendingReply, argv: Buffer[], completion: Completion, repeats: number): void {
    if (this.state === 'closed') return;
    const bytes = completionBytes(completion);
    const hasFailed = isOutOfMemory(completion);
    const isFinal = hasFailed
      ? repeats === REPEATS_MAX
      : this.admission.admits(completion, bytes, repeats === 0);
    const repeat = isFinal ? undefined : this.findRepeat?.(argv, hasFailed);
    if (repeat === undefined) this.completeRequest(pending, completion, bytes);
    else if (repeats === REPEATS_MAX) this.completeRequest(pending, this.admission.reject());
    else this.repeatLater(pending, argv, bytes, repeat, repeats + 1);
  }

  private repeatLater(
    pending: PendingReply,
    argv: Buffer[],
    bytes: number,
    repeat: Repeat,
    repeats: number,
  ): void {
    this.blockingReply = pending;
    this.admission.wait(bytes, (hasPermit) => {
      if (!hasPermit) return this.completeRequest(pending, this.admission.reject());
      repeat((completion) => {
        this.admission.leaveQueue?.();
        this.admitReply(pending, argv, completion, repeats);
      });
    });
  }

  private completeRequest(
    pending: PendingReply,
    completion: Completion,
    bytes = completionBytes(completion),
  ): void {
    if (this.state === 'closed') return;
    if (completion.kind === 'close') this.closeAfterReplies();
    const isWithinLimit = this.outgoing.complete(pending, completion, bytes);
    const wasBlocking = pending === this.blockingReply;
    if (wasBlocking) this.blockingReply = undefined;
    if (!isWithinLimit) this.disconnect('unread replies exceed client-output-buffer-max');
    else if (wasBlocking) this.schedule();
    else if (this.outgoing.isFront(pending)) this.onReplyReady();
    const { memory } = this.options;
    const { replies } = memory.accounts;
    if (!replies.isOverLimit) return;
    const ownBytes = this.outgoing.replyMemoryBytes;
    if (ownBytes <= SMALL_BYTES || replies.admits(0, ownBytes)) return;
    memory.evictStalled(replies);
    if (bytes > SMALL_BYTES && replies.usedBytes > OVERDRAFT_FACTOR * replies.limitBytes)
      memory.evictLargest(replies);
  }

  /**
   * Schedules the requests that may have been waiting for this reply. If there can be none, only the reply is
   * sent.
   */
  private onReplyReady(): void {
    const mayDispatchMore = this.stalled || this.paused || this.inputEnded || this.state !== 'open';
    if (mayDispatchMore) return this.schedule();
    if (this.isSendScheduled || this.isProcessScheduled || this.isProcessing) return;
    this.isSendScheduled = true;
    this.scheduler.flush(this.sendCallback);
  }

  /** Sends synchronous replies in a batch with those of other clients, unless they are large. */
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
    if (this.closesWhenIdle && this.state === 'open' && this.isIdle) this.state = 'closing';
    if (this.state === 'closing' && this.outgoing.isEmpty) this.finish();
  }

  private finish(): void {
    this.stream.end();
    this.markClosed();
  }

  disconnect(reason: string, isInput = false): void {
    this.options.onOutputLimit?.(this, reason, isInput);
    this.kill();
  }

  private markClosed(): void {
    this.state = 'closed';
    this.outgoing.clear();
    this.input.close();
    this.admission.leaveQueue?.();
    this.options.memory.clients.delete(this);
    this.blockingReply = undefined;
    this.parser.clear();
    this.handler.closed();
  }
}
