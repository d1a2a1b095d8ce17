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
import { encodeReply, encodeSteps, type Protocol, replyBytes, STEP_BYTES } from './encoder.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { Ending } from './handler.js';
import type { ConnectionLimits } from './limits.js';
import type { Reply } from './reply.js';
import { UnreadAllowance } from './unread-allowance.js';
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

  take(protocol: Protocol, argumentCount: number): ReplyPlace {
    return this.replies.take(protocol, argumentCount);
  }

  /** False when more is waiting for the client than is kept for any. */
  fill(place: ReplyPlace, ending: Ending): boolean {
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

  isFront(place: ReplyPlace): boolean {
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

// The order of replies: a place for each request, filled whenever its answer comes, emptied from the front.
//
// A message that answers no request (a push) has a place as well. It stands behind every reply that is there, so that it is never seen
// before one that came earlier, and before the replies to come, so that it waits for none of them.
//
// Invariants: replies leave in the order in which their places were taken, pushes in the order of pushing; each place is filled once;
// `waitingBytes` is the sum of the estimated sizes of what is filled in and has not left, `pushedBytes` the part of it that was pushed;
// `argumentsInFlight` are those of the requests whose places are not filled in.

export interface ReplyPlace {
  /** The protocol of the connection when the request came. */
  protocol: Protocol;
  answered: boolean;
  /** Arguments of the request that this reply answers. */
  readonly argumentCount: number;
  /** Undefined when there is none yet, or the client wants no replies. */
  reply: Reply | undefined;
  /** The connection ends here: neither this place nor any behind it is sent. */
  isEnd: boolean;
  /** Estimate of the bytes that are still to be written. */
  bytes: number;
  /** The steps that are left of a large reply that has begun to be sent. */
  steps: Iterator<Buffer | undefined> | undefined;
  readonly isPush: boolean;
}

/** When a reply is smaller than expected, this share of the difference is still expected of the next one. */
const EXPECTATION_KEPT = 7 / 8;
/** Places that have left are cut off when there are this many. */
const TRIM_LENGTH = 512;

class ReplyQueue {
  private places: ReplyPlace[] = [];
  /** Index of the first place that has not been sent. */
  private front = 0;
  private waiting = 0;
  private pushed = 0;
  /** Pushed messages among the places that have not left. */
  private pushes = 0;
  /** Answered requests among the places that have not been sent. */
  private answered = 0;
  argumentsInFlight = 0;

  /**
   * `expectedReplyBytes` is the expected size of a reply. It follows the largest recent one, and sinks by an eighth of the difference with each
   * smaller one.
   */
  constructor(private expectedReplyBytes: number) {}

  /** Requests whose replies have not been sent. */
  get length(): number {
    return this.places.length - this.front - this.pushes;
  }

  /** True when nothing is left to be sent. */
  get isEmpty(): boolean {
    return this.places.length === this.front || this.places[this.front]!.isEnd;
  }

  get waitingBytes(): number {
    return this.waiting;
  }

  get pushedBytes(): number {
    return this.pushed;
  }

  /** Bytes expected of all replies that are not there yet. */
  get expectedBytes(): number {
    return (this.length - this.answered) * this.expectedReplyBytes;
  }

  /** Expected size of the next reply. */
  get nextBytes(): number {
    return this.expectedReplyBytes;
  }

  /** Whether the first place can be sent. */
  get ready(): boolean {
    const place = this.places[this.front];
    return place?.answered === true && !place.isEnd;
  }

  /** Whether the first place is sent in steps. */
  get isFrontLarge(): boolean {
    return this.places[this.front]!.bytes > STEP_BYTES || this.places[this.front]!.steps !== undefined;
  }

  isFront(place: ReplyPlace): boolean {
    return this.places[this.front] === place;
  }

  take(protocol: Protocol, argumentCount: number): ReplyPlace {
    const place: ReplyPlace = {
      protocol,
      answered: false,
      argumentCount,
      reply: undefined,
      isEnd: false,
      bytes: 0,
      steps: undefined,
      isPush: false,
    };
    this.places.push(place);
    this.argumentsInFlight += argumentCount;
    return place;
  }

  /** `behindAll`: also behind the replies to come. */
  push(message: Reply, protocol: Protocol, behindAll: boolean): void {
    const bytes = replyBytes(message);
    const place: ReplyPlace = {
      protocol,
      answered: true,
      argumentCount: 0,
      reply: message,
      isEnd: false,
      bytes,
      steps: undefined,
      isPush: true,
    };
    let at = this.places.length;
    while (!behindAll && at > this.front && !this.places[at - 1]!.answered) at--;
    if (at === this.places.length) this.places.push(place);
    else this.places.splice(at, 0, place);
    this.pushes += 1;
    this.pushed += bytes;
    this.waiting += bytes;
  }

  fill(place: ReplyPlace, ending: Ending): void {
    invariant(!place.answered, 'a request was answered twice');
    place.answered = true;
    this.answered += 1;
    this.argumentsInFlight -= place.argumentCount;
    if (ending.kind === 'close') place.isEnd = true;
    else if (ending.kind !== 'silence') {
      place.reply = ending;
      place.bytes = replyBytes(ending);
    }
    this.waiting += place.bytes;
    const less = this.expectedReplyBytes - place.bytes;
    this.expectedReplyBytes = place.bytes + (less > 0 ? less * EXPECTATION_KEPT : 0);
  }

  /** Encodes the next step of the first place, which is ready and large. Answers bytes that follow what is in the writer, if there are any. */
  encodeStep(out: ReplyWriter): Buffer | undefined {
    const place = this.places[this.front]!;
    place.steps ??= encodeSteps(place.reply!, place.protocol, out);
    const before = out.length;
    const { done, value } = place.steps.next();
    const written = Math.min(place.bytes, out.length - before + (value?.length ?? 0));
    this.written(place, written);
    if (done === true) this.leave(place);
    return value ?? undefined;
  }

  /** Encodes the first place, which is ready. */
  encodeFront(out: ReplyWriter): void {
    const place = this.places[this.front]!;
    if (place.reply !== undefined) encodeReply(place.reply, place.protocol, out);
    this.leave(place);
  }

  private leave(place: ReplyPlace): void {
    this.front += 1;
    if (place.isPush) this.pushes -= 1;
    else this.answered -= 1;
    this.written(place, place.bytes);
    // The array keeps the place for a while; it must not keep the payload.
    place.reply = undefined;
    place.steps = undefined;
    this.trim();
  }

  private written(place: ReplyPlace, bytes: number): void {
    place.bytes -= bytes;
    this.waiting -= bytes;
    if (place.isPush) this.pushed -= bytes;
  }

  clear(): void {
    this.places = [];
    this.front = 0;
    this.waiting = 0;
    this.pushes = 0;
    this.pushed = 0;
    this.answered = 0;
    this.argumentsInFlight = 0;
  }

  private trim(): void {
    if (this.front === this.places.length) {
      this.places.length = 0;
      this.front = 0;
    } else if (this.front === TRIM_LENGTH) {
      this.places = this.places.slice(TRIM_LENGTH);
      this.front = 0;
    }
  }
}
