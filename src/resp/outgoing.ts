/**
 * The replies that one client still has to get: in the order of its requests, encoded and written as it reads. Large ones are sent in steps, as long
 * as the turn of the event loop allows; small ones never wait for another client's large one.
 *
 * For a client that reads, the stream has little more than `replyBytesSoft`. The rest waits as data, which is shared with the state. A
 * client that writes its whole pipeline first may leave more unread the longer it takes nothing (unread.ts), and all of that is encoded:
 * many small replies are smaller so.
 */
import type { ByteStream } from './byte-stream.js';
import type { Protocol } from './encoder.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { Ending } from './handler.js';
import type { ConnectionLimits } from './limits.js';
import type { Reply } from './reply.js';
import { type Place, ReplyQueue } from './reply-queue.js';
import { UnreadAllowance } from './unread.js';
import type { ReplyWriter } from './writer.js';

export class Outgoing {
  bytesSent = 0;
  private readonly replies: ReplyQueue;
  /** undefined while the client reads: it may then leave `replyBytesSoft` unread. */
  private unread: UnreadAllowance | undefined;
  /** Bytes waiting here that are already counted in the server's total. */
  private heldBytes = 0;

  constructor(
    private readonly stream: ByteStream,
    private readonly limits: ConnectionLimits,
    private readonly writer: ReplyWriter,
    private readonly turns: Pick<FairScheduler, 'held' | 'isTimeUp' | 'unread'>,
  ) {
    this.replies = new ReplyQueue(limits.replyBytesFirst);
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
    return this.replies.waitingBytes + this.stream.unsentBytes;
  }

  /** True when it is so little that it can be sent together with other clients' answers. */
  get isSmall(): boolean {
    return this.replies.ready && this.replies.waitingBytes < this.limits.replyBatchBytes;
  }

  /** Whether another request may be taken up. */
  get hasRoom(): boolean {
    const { length, argumentsInFlight, expectedBytes, nextBytes } = this.replies;
    const { unreadBytes } = this;
    return (
      length < this.limits.requestsInFlightMax &&
      argumentsInFlight <= this.limits.argumentsInFlightMax &&
      expectedBytes <= this.limits.replyBytesExpectedMax &&
      (unreadBytes <= this.limits.replyBytesSoft ||
        this.unread?.admits(unreadBytes, expectedBytes + nextBytes) === true)
    );
  }

  take(protocol: Protocol, argumentCount: number): Place {
    return this.replies.take(protocol, argumentCount);
  }

  /** False when more is waiting for the client than is kept for any. */
  fill(place: Place, ending: Ending): boolean {
    this.replies.fill(place, ending);
    this.reportHeld();
    return this.unreadBytes <= this.limits.replyBytesMax;
  }

  /** False when the client leaves more pushed messages unread than are kept for any. */
  push(message: Reply, protocol: Protocol, behindAll: boolean): boolean {
    const { replies, limits } = this;
    replies.push(message, protocol, behindAll);
    // Many messages may come in one callback: then none of them could be sent before.
    if (replies.pushedBytes > limits.pushBytesMax) this.flush();
    return replies.pushedBytes <= limits.pushBytesMax;
  }

  isFront(place: Place): boolean {
    return this.replies.isFront(place);
  }

  /** Writes the replies that are ready, as long as the client reads or may leave more unread. */
  flush(): void {
    if (!this.mayWrite) return;
    do {
      if (!this.replies.isFrontLarge) this.replies.encodeFront(this.writer);
      else if (this.turns.isTimeUp()) break;
      else this.writeStep();
      if (this.writer.length >= this.limits.replyBatchBytes) this.writeBatch();
    } while (this.mayWrite);
    if (this.writer.length > 0) this.writeBatch();
    this.reportHeld();
  }

  /** After a flush: true when the turn ended before everything was written that the client would take. */
  get mayWrite(): boolean {
    return (
      this.replies.ready &&
      this.stream.unsentBytes <= (this.unread?.allowedBytes ?? this.limits.replyBytesSoft)
    );
  }

  private writeStep(): void {
    const piece = this.replies.encodeStep(this.writer);
    if (piece === undefined) return;
    this.writeBatch();
    this.write(piece);
  }

  /** Called when a request waits for room: `stuck` follows if the client doesn't make any by reading. */
  watch(): void {
    if (this.stream.unsentBytes > 0) this.stream.watch(this.allowance().silenceMs);
  }

  /** The client has taken nothing for a while. False when it can't be allowed more. */
  stuck(): boolean {
    return this.allowance().grow();
  }

  drained(): void {
    this.unread?.reset();
    this.unread = undefined;
  }

  private allowance(): UnreadAllowance {
    this.unread ??= new UnreadAllowance(this.limits, this.turns.unread);
    return this.unread;
  }

  clear(): void {
    this.replies.clear();
    this.reportHeld();
    this.drained();
  }

  /** Reports the waiting bytes to the server's total. Pushed messages are left out: clients share them, and they have a bound of their own. */
  private reportHeld(): void {
    const heldBytes = this.replies.waitingBytes - this.replies.pushedBytes;
    if (heldBytes === this.heldBytes) return;
    const change = heldBytes - this.heldBytes;
    this.heldBytes = heldBytes;
    this.turns.held.changed(change);
  }

  private writeBatch(): void {
    this.write(this.writer.take());
  }

  private write(bytes: Buffer): void {
    this.bytesSent += bytes.length;
    this.stream.write(bytes);
  }
}
