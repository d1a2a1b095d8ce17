/**
 * The replies that one client still has to get: in the order of its requests, encoded and written as it reads. Large ones are sent in steps, as long
 * as the turn of the event loop allows; small ones never wait for another client's large one.
 *
 * For a client that reads, the stream has little more than `replyBytesSoft`. The rest waits as data, which is shared with the state. A
 * client that writes its whole pipeline first may leave more unread the longer it takes nothing (unread-allowance.ts), and all of that is encoded:
 * many small replies are smaller so.
 *
 * This file only reports that a bound is passed. `Connection` cuts the client off, in `answer`, `push` and `stuck`.
 */
import { invariant } from '../util/assert.js';
import type { ByteStream } from './byte-stream.js';
import {
  encodeIncrementally,
  encodeReply,
  estimateReplyBytes,
  INCREMENT_BYTES,
  type Protocol,
} from './encoder.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { Completion } from './handler.js';
import type { ConnectionLimits } from './limits.js';
import type { Reply } from './reply.js';
import { UnreadAllowance } from './unread-allowance.js';
import type { ReplyWriter } from './writer.js';

export class OutputQueue {
  bytesSent = 0;
  private readonly replies: ReplyQueue;
  /** undefined while the client reads: it may then leave `replyBytesSoft` unread. */
  private unreadAllowance: UnreadAllowance | undefined;
  /** Bytes waiting here that are already counted in the server's total. */
  private reportedBytes = 0;

  constructor(
    private readonly stream: ByteStream,
    private readonly limits: ConnectionLimits,
    private readonly writer: ReplyWriter,
    private readonly scheduler: Pick<FairScheduler, 'replyThrottle' | 'isTimeUp' | 'unreadBudget'>,
  ) {
    this.replies = new ReplyQueue(limits.replyBytesInitialEstimate);
  }

  /** Requests whose replies have not been handed to the stream. */
  get length(): number {
    return this.replies.length;
  }

  /** True when nothing is left to be sent, neither replies nor pushed messages. */
  get isEmpty(): boolean {
    return this.replies.isEmpty;
  }

  /** Whether there is something to write. */
  get ready(): boolean {
    return this.replies.ready;
  }

  /** Reply bytes that the client has not taken. */
  get unreadBytes(): number {
    return this.replies.queuedBytes + this.stream.unsentBytes;
  }

  /** True when it is so little that it can be sent together with other clients' answers. */
  get isSmall(): boolean {
    return this.replies.ready && this.replies.queuedBytes < this.limits.replyBatchBytes;
  }

  /** Whether another request may be taken up. */
  get hasCapacity(): boolean {
    const { length, argumentsInFlight, expectedBytes, nextBytes } = this.replies;
    const { unreadBytes } = this;
    return (
      length < this.limits.requestsInFlightMax &&
      argumentsInFlight <= this.limits.argumentsInFlightMax &&
      expectedBytes <= this.limits.replyBytesExpectedMax &&
      (unreadBytes <= this.limits.replyBytesSoft ||
        this.unreadAllowance?.admits(unreadBytes, expectedBytes + nextBytes) === true)
    );
  }

  reserve(protocol: Protocol, argumentCount: number): PendingReply {
    return this.replies.reserve(protocol, argumentCount);
  }

  /** False when more is waiting for the client than is kept for any. */
  complete(pending: PendingReply, completion: Completion): boolean {
    this.replies.complete(pending, completion);
    this.reportToThrottle();
    return this.unreadBytes <= this.limits.replyBytesMax;
  }

  /** False when the client leaves more pushed messages unread than are kept for any. */
  push(message: Reply, protocol: Protocol, afterPending: boolean): boolean {
    const { replies, limits } = this;
    replies.push(message, protocol, afterPending);
    // Many messages may come in one callback: then none of them could be sent before.
    if (replies.pushedBytes > limits.pushBytesMax) this.flush();
    return replies.pushedBytes <= limits.pushBytesMax;
  }

  isFront(pending: PendingReply): boolean {
    return this.replies.isFront(pending);
  }

  /** Writes the replies that are ready, as long as the client reads or may leave more unread. */
  flush(): void {
    if (!this.mayWrite) return;
    do {
      if (!this.replies.isFrontLarge) this.replies.encodeFront(this.writer);
      else if (this.scheduler.isTimeUp()) break;
      else this.writeIncrement();
      if (this.writer.length >= this.limits.replyBatchBytes) this.writeBatch();
    } while (this.mayWrite);
    if (this.writer.length > 0) this.writeBatch();
    this.reportToThrottle();
  }

  /** After a flush: true when the turn ended before everything was written that the client would take. */
  get mayWrite(): boolean {
    return (
      this.replies.ready &&
      this.stream.unsentBytes <= (this.unreadAllowance?.allowedBytes ?? this.limits.replyBytesSoft)
    );
  }

  private writeIncrement(): void {
    const chunk = this.replies.encodeIncrement(this.writer);
    if (chunk === undefined) return;
    this.writeBatch();
    this.write(chunk);
  }

  /** Called when a request waits for room: `stuck` follows if the client doesn't make any by reading. */
  startStallTimer(): void {
    if (this.stream.unsentBytes > 0) this.stream.watch(this.allowance().stallTimeoutMs);
  }

  /** The client has taken nothing for a while. False when it can't be allowed more. */
  growAllowance(): boolean {
    return this.allowance().grow();
  }

  drained(): void {
    this.unreadAllowance?.reset();
    this.unreadAllowance = undefined;
  }

  private allowance(): UnreadAllowance {
    this.unreadAllowance ??= new UnreadAllowance(this.limits, this.scheduler.unreadBudget);
    return this.unreadAllowance;
  }

  clear(): void {
    this.replies.clear();
    this.reportToThrottle();
    this.drained();
  }

  /** Reports the waiting bytes to the server's total. Pushed messages are left out: clients share them, and they have a bound of their own. */
  private reportToThrottle(): void {
    const queuedBytes = this.replies.queuedBytes - this.replies.pushedBytes;
    if (queuedBytes === this.reportedBytes) return;
    const change = queuedBytes - this.reportedBytes;
    this.reportedBytes = queuedBytes;
    this.scheduler.replyThrottle.addBytes(change);
  }

  private writeBatch(): void {
    this.write(this.writer.take());
  }

  private write(bytes: Buffer): void {
    this.bytesSent += bytes.length;
    this.stream.write(bytes);
  }
}

// The order of replies: a place for each request, filled whenever its answer comes, emptied from the front.
//
// A message that answers no request (a push) has a place as well. It stands behind every reply that is there, so that it is never seen
// before one that came earlier, and before the replies to come, so that it waits for none of them.
//
// Invariants: replies leave in the order in which their places were taken, pushes in the order of pushing; each place is filled once;
// `queuedBytes` is the sum of the estimated sizes of what is filled in and has not left, `pushedBytes` the part of it that was pushed;
// `argumentsInFlight` are those of the requests whose places are not filled in.

export interface PendingReply {
  /** The protocol of the connection when the request came. */
  protocol: Protocol;
  isComplete: boolean;
  /** Arguments of the request that this reply answers. */
  readonly argumentCount: number;
  /** Undefined when there is none yet, or the client wants no replies. */
  reply: Reply | undefined;
  /** The connection ends here: neither this place nor any behind it is sent. */
  closesConnection: boolean;
  /** Estimate of the bytes that are still to be written. */
  bytes: number;
  /** The steps that are left of a large reply that has begun to be sent. */
  increments: Iterator<Buffer | undefined> | undefined;
  readonly isPush: boolean;
}

/** When a reply is smaller than expected, this share of the difference is still expected of the next one. */
const ESTIMATE_DECAY = 7 / 8;
/** Places that have left are cut off when there are this many. */
const TRIM_LENGTH = 512;

class ReplyQueue {
  private entries: PendingReply[] = [];
  /** Index of the first place that has not been sent. */
  private front = 0;
  private queuedByteCount = 0;
  private pushedByteCount = 0;
  /** Pushed messages among the places that have not left. */
  private pushCount = 0;
  /** Answered requests among the places that have not been sent. */
  private completedCount = 0;
  argumentsInFlight = 0;

  /**
   * `expectedReplyBytes` is the expected size of a reply. It follows the largest recent one, and sinks by an eighth of the difference with each
   * smaller one.
   */
  constructor(private expectedReplyBytes: number) {}

  /** Requests whose replies have not been sent. */
  get length(): number {
    return this.entries.length - this.front - this.pushCount;
  }

  /** True when nothing is left to be sent. */
  get isEmpty(): boolean {
    return this.entries.length === this.front || this.entries[this.front]!.closesConnection;
  }

  get queuedBytes(): number {
    return this.queuedByteCount;
  }

  get pushedBytes(): number {
    return this.pushedByteCount;
  }

  /** Bytes expected of all replies that are not there yet. */
  get expectedBytes(): number {
    return (this.length - this.completedCount) * this.expectedReplyBytes;
  }

  /** Expected size of the next reply. */
  get nextBytes(): number {
    return this.expectedReplyBytes;
  }

  /** Whether the first place can be sent. */
  get ready(): boolean {
    const pending = this.entries[this.front];
    return pending?.isComplete === true && !pending.closesConnection;
  }

  /** Whether the first place is sent in steps. */
  get isFrontLarge(): boolean {
    return (
      this.entries[this.front]!.bytes > INCREMENT_BYTES || this.entries[this.front]!.increments !== undefined
    );
  }

  isFront(pending: PendingReply): boolean {
    return this.entries[this.front] === pending;
  }

  reserve(protocol: Protocol, argumentCount: number): PendingReply {
    const pending: PendingReply = {
      protocol,
      isComplete: false,
      argumentCount,
      reply: undefined,
      closesConnection: false,
      bytes: 0,
      increments: undefined,
      isPush: false,
    };
    this.entries.push(pending);
    this.argumentsInFlight += argumentCount;
    return pending;
  }

  /** `afterPending`: also behind the replies to come. */
  push(message: Reply, protocol: Protocol, afterPending: boolean): void {
    const bytes = estimateReplyBytes(message);
    const pending: PendingReply = {
      protocol,
      isComplete: true,
      argumentCount: 0,
      reply: message,
      closesConnection: false,
      bytes,
      increments: undefined,
      isPush: true,
    };
    let at = this.entries.length;
    while (!afterPending && at > this.front && !this.entries[at - 1]!.isComplete) at--;
    if (at === this.entries.length) this.entries.push(pending);
    else this.entries.splice(at, 0, pending);
    this.pushCount += 1;
    this.pushedByteCount += bytes;
    this.queuedByteCount += bytes;
  }

  complete(pending: PendingReply, completion: Completion): void {
    invariant(!pending.isComplete, 'request was completed twice');
    pending.isComplete = true;
    this.completedCount += 1;
    this.argumentsInFlight -= pending.argumentCount;
    if (completion.kind === 'close') pending.closesConnection = true;
    else if (completion.kind !== 'silence') {
      pending.reply = completion;
      pending.bytes = estimateReplyBytes(completion);
    }
    this.queuedByteCount += pending.bytes;
    const overestimate = this.expectedReplyBytes - pending.bytes;
    this.expectedReplyBytes = pending.bytes + (overestimate > 0 ? overestimate * ESTIMATE_DECAY : 0);
  }

  /** Encodes the next step of the first place, which is ready and large. Answers bytes that follow what is in the writer, if there are any. */
  encodeIncrement(out: ReplyWriter): Buffer | undefined {
    const pending = this.entries[this.front]!;
    pending.increments ??= encodeIncrementally(pending.reply!, pending.protocol, out);
    const before = out.length;
    const { done, value } = pending.increments.next();
    const markWritten = Math.min(pending.bytes, out.length - before + (value?.length ?? 0));
    this.markWritten(pending, markWritten);
    if (done === true) this.dequeue(pending);
    return value ?? undefined;
  }

  /** Encodes the first place, which is ready. */
  encodeFront(out: ReplyWriter): void {
    const pending = this.entries[this.front]!;
    if (pending.reply !== undefined) encodeReply(pending.reply, pending.protocol, out);
    this.dequeue(pending);
  }

  private dequeue(pending: PendingReply): void {
    this.front += 1;
    if (pending.isPush) this.pushCount -= 1;
    else this.completedCount -= 1;
    this.markWritten(pending, pending.bytes);
    // The array keeps the place for a while; it must not keep the payload.
    pending.reply = undefined;
    pending.increments = undefined;
    this.trim();
  }

  private markWritten(pending: PendingReply, bytes: number): void {
    pending.bytes -= bytes;
    this.queuedByteCount -= bytes;
    if (pending.isPush) this.pushedByteCount -= bytes;
  }

  clear(): void {
    this.entries = [];
    this.front = 0;
    this.queuedByteCount = 0;
    this.pushCount = 0;
    this.pushedByteCount = 0;
    this.completedCount = 0;
    this.argumentsInFlight = 0;
  }

  private trim(): void {
    if (this.front === this.entries.length) {
      this.entries.length = 0;
      this.front = 0;
    } else if (this.front === TRIM_LENGTH) {
      this.entries = this.entries.slice(TRIM_LENGTH);
      this.front = 0;
    }
  }
}
