/**
 * The output queue of one client connection. It keeps replies in request order, and encodes and writes them
 * as the client reads. Large replies are sent incrementally within the time budget of each event loop
 * iteration, so small replies never wait for another client's large one.
 *
 * For a client that is reading, the stream buffers little more than `replyBytesSoft`. The remaining replies
 * wait unencoded, sharing their memory with the stored data. A client that writes its entire pipeline first
 * is allowed more unread bytes the longer it does not read (resp/unread-allowance.ts). Its replies are
 * encoded up to that allowance, because many small replies take less memory as bytes than as objects.
 *
 * This file only reports when a limit is exceeded. `Connection` then disconnects the client.
 */
import { Reservation, SMALL_BYTES } from '../runtime/memory/account.js';
import { invariant } from '../util/assert.js';
import type { ByteStream } from './byte-stream.js';
import type { ClientMemory } from './client-memory.js';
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
  /** Undefined while the client is reading, in which case it may leave `replyBytesSoft` bytes unread. */
  private unreadAllowance: UnreadAllowance | undefined;
  /** The bytes in the stream that the allowance does not cover. */
  private readonly streamMemory: Reservation;

  constructor(
    private readonly stream: ByteStream,
    private readonly limits: ConnectionLimits,
    private readonly writer: ReplyWriter,
    private readonly scheduler: Pick<FairScheduler, 'isTimeUp'>,
    private readonly memory: ClientMemory,
  ) {
    this.replies = new ReplyQueue(limits.replyBytesInitialEstimate, memory);
    this.streamMemory = new Reservation(memory.accounts.replies);
  }

  /** Number of requests whose replies have not been written to the stream. */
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

  /** Reply bytes that the client has not read yet. */
  get unreadBytes(): number {
    return this.replies.queuedBytes + this.stream.unsentBytes;
  }

  get pushedBytes(): number {
    return this.replies.pushedBytes;
  }

  /** This client's part of the account for replies. */
  get replyMemoryBytes(): number {
    return (
      this.replies.chargedReplyBytes + this.streamMemory.bytes + (this.unreadAllowance?.grantedBytes ?? 0)
    );
  }

  /** True if the pending output is small enough to be batched with the replies of other clients. */
  get isSmall(): boolean {
    return this.replies.ready && this.replies.queuedBytes < this.limits.replyBatchBytes;
  }

  /** Whether another request may be dispatched. */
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

  /** Stores the result of a request. Returns false if the client's unread replies now exceed the limit. */
  complete(pending: PendingReply, completion: Completion, bytes: number): boolean {
    this.replies.complete(pending, completion, bytes);
    return this.unreadBytes <= this.limits.replyBytesMax;
  }

  /** Queues a push message. Returns false if the client's unread push messages now exceed the limit. */
  push(message: Reply, protocol: Protocol, afterPending: boolean): boolean {
    const { replies, limits } = this;
    replies.push(message, protocol, afterPending);
    // Many messages may arrive within one callback, with no chance to send them. Try to send them before
    // checking the limit.
    if (replies.pushedBytes > limits.pushBytesMax) this.flush();
    return replies.pushedBytes <= limits.pushBytesMax;
  }

  isFront(pending: PendingReply): boolean {
    return this.replies.isFront(pending);
  }

  /** Writes the replies that are ready, for as long as the client's allowance of unread bytes permits. */
  flush(): void {
    if (!this.mayWrite) return;
    do {
      if (!this.replies.isFrontLarge) this.replies.encodeFront(this.writer);
      else if (this.scheduler.isTimeUp()) break;
      else this.writeIncrement();
      if (this.writer.length >= this.limits.replyBatchBytes) this.writeBatch();
    } while (this.mayWrite);
    if (this.writer.length > 0) this.writeBatch();
    this.chargeStream();
  }

  /**
   * Whether a reply is ready and the stream can accept it. After a flush, this means that the iteration ran
   * out of time.
   */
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

  /** Starts the stall timeout. Called when a request has to wait for the client to read. */
  startStallTimer(): void {
    if (this.stream.unsentBytes > 0) this.stream.watch(this.allowance().stallTimeoutMs);
  }

  /**
   * Raises the allowance of a client that has read nothing for a while. Returns false if it cannot be raised.
   */
  growAllowance(): boolean {
    return this.allowance().grow(this.replyMemoryBytes);
  }

  drained(): void {
    this.streamMemory.release();
    this.unreadAllowance?.reset();
    this.unreadAllowance = undefined;
  }

  private allowance(): UnreadAllowance {
    this.unreadAllowance ??= new UnreadAllowance(this.limits, this.memory.accounts.replies);
    return this.unreadAllowance;
  }

  clear(): void {
    this.replies.clear();
    this.drained();
  }

  private chargeStream(): void {
    const bytes = this.stream.unsentBytes - (this.unreadAllowance?.grantedBytes ?? 0);
    this.streamMemory.resize(bytes > SMALL_BYTES ? bytes : 0);
  }

  private writeBatch(): void {
    this.write(this.writer.take());
  }

  private write(bytes: Buffer): void {
    this.bytesSent += bytes.length;
    this.stream.write(bytes);
  }
}

// Reply ordering. Each request reserves an entry in the queue, which is completed whenever its reply arrives.
// Entries are sent from the front.
//
// A push message also gets an entry. It is inserted after every completed reply, so that it never overtakes
// an earlier reply, and before the incomplete replies that follow, so that it does not wait for them.
//
// Invariants:
// - Replies are sent in the order in which their entries were reserved, and push messages in the order in
//   which they were pushed.
// - Each entry is completed exactly once.
// - `queuedBytes` is the estimated size of all completed entries that have not been sent, and `pushedBytes`
//   is the share of push messages in it.
// - `argumentsInFlight` counts the arguments of the requests whose entries are incomplete.

export interface PendingReply {
  /** The connection's protocol when the request arrived. */
  protocol: Protocol;
  isComplete: boolean;
  /** Number of arguments of the request. */
  readonly argumentCount: number;
  /** Undefined if the request is incomplete, or if the client has turned replies off. */
  reply: Reply | undefined;
  /** If set, the connection closes here, and neither this entry nor any later one is sent. */
  closesConnection: boolean;
  /** Estimated number of bytes that remain to be written. */
  bytes: number;
  /** The size with which the reply is recorded in its memory account, or 0. */
  chargedBytes: number;
  /** The remaining increments of a large reply that has been partially sent. */
  increments: Iterator<Buffer | undefined> | undefined;
  readonly isPush: boolean;
}

/**
 * When a reply is smaller than expected, this fraction of the difference carries over into the next estimate.
 */
const ESTIMATE_DECAY = 7 / 8;
/** Sent entries are removed from the array once there are this many. */
const TRIM_LENGTH = 512;

class ReplyQueue {
  private entries: PendingReply[] = [];
  /** Index of the first entry that has not been sent. */
  private front = 0;
  private queuedByteCount = 0;
  private pushedByteCount = 0;
  /** Number of push messages among the unsent entries. */
  private pushCount = 0;
  /** Number of completed requests among the unsent entries. */
  private completedCount = 0;
  argumentsInFlight = 0;
  chargedReplyBytes = 0;

  /**
   * `expectedReplyBytes` estimates the size of a reply. It rises to the largest recent reply at once, and
   * falls by an eighth of the difference with each smaller reply.
   */
  constructor(
    private expectedReplyBytes: number,
    private readonly memory: ClientMemory,
  ) {}

  /** Number of requests whose replies have not been sent. */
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

  /** Expected total size of the replies of all incomplete requests. */
  get expectedBytes(): number {
    return (this.length - this.completedCount) * this.expectedReplyBytes;
  }

  /** Expected size of the next reply. */
  get nextBytes(): number {
    return this.expectedReplyBytes;
  }

  /** Whether the first entry can be sent. */
  get ready(): boolean {
    const pending = this.entries[this.front];
    return pending?.isComplete === true && !pending.closesConnection;
  }

  /** Whether the first entry is sent incrementally. */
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
      chargedBytes: 0,
      increments: undefined,
      isPush: false,
    };
    this.entries.push(pending);
    this.argumentsInFlight += argumentCount;
    return pending;
  }

  /** Queues a push message. If `afterPending` is set, it goes after the incomplete replies as well. */
  push(message: Reply, protocol: Protocol, afterPending: boolean): void {
    const bytes = estimateReplyBytes(message);
    const pending: PendingReply = {
      protocol,
      isComplete: true,
      argumentCount: 0,
      reply: message,
      closesConnection: false,
      bytes,
      chargedBytes: 0,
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
    if (this.queuedByteCount > SMALL_BYTES) this.charge(pending, 1);
  }

  private charge(pending: PendingReply, sign: 1 | -1): void {
    const bytes = sign > 0 ? pending.bytes : pending.chargedBytes;
    if (bytes === 0) return;
    pending.chargedBytes += sign * bytes;
    if (!pending.isPush) this.chargedReplyBytes += sign * bytes;
    this.memory.charge(pending.reply!, bytes, pending.isPush, sign);
  }

  complete(pending: PendingReply, completion: Completion, bytes: number): void {
    invariant(!pending.isComplete, 'request was completed twice');
    pending.isComplete = true;
    this.completedCount += 1;
    this.argumentsInFlight -= pending.argumentCount;
    if (completion.kind === 'close') pending.closesConnection = true;
    else if (completion.kind !== 'noReply') {
      pending.reply = completion;
      pending.bytes = bytes;
    }
    this.queuedByteCount += pending.bytes;
    if (this.queuedByteCount > SMALL_BYTES) this.charge(pending, 1);
    const overestimate = this.expectedReplyBytes - pending.bytes;
    this.expectedReplyBytes = pending.bytes + (overestimate > 0 ? overestimate * ESTIMATE_DECAY : 0);
  }

  /**
   * Encodes the next increment of the first entry, which must be ready and large. Returns any bytes that must
   * be sent after the writer's contents.
   */
  encodeIncrement(out: ReplyWriter): Buffer | undefined {
    const pending = this.entries[this.front]!;
    pending.increments ??= encodeIncrementally(pending.reply!, pending.protocol, out);
    const before = out.length;
    const { done, value } = pending.increments.next();
    const writtenBytes = Math.min(pending.bytes, out.length - before + (value?.length ?? 0));
    this.markWritten(pending, writtenBytes);
    if (done === true) this.dequeue(pending);
    return value ?? undefined;
  }

  /** Encodes the first entry, which must be ready. */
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
    this.charge(pending, -1);
    // The entry stays in the array for a while, so release its payload.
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
    for (const pending of this.entries) this.charge(pending, -1);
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
      // Unlike setting the length, this keeps the array's memory.
      while (this.entries.length > 0) this.entries.pop();
      this.front = 0;
    } else if (this.front === TRIM_LENGTH) {
      this.entries = this.entries.slice(TRIM_LENGTH);
      this.front = 0;
    }
  }
}
