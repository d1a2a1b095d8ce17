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
 * - In one turn at most `requestsPerTurnMax` requests are taken up, so that a long pipeline starves no other client, and with those of the
 *   other connections no more than the turn allows (fair-scheduler.ts); what they answered leaves in as few writes as `replyBatchBytes` allows.
 * - After `closed` or a kill nothing is written, and answers still to come are dropped.
 */
import type { ByteStream } from './byte-stream.js';
import type { Protocol } from './encoder.js';
import type { FairScheduler } from './fair-scheduler.js';
import type { ConnectionOptions, Ending, RequestHandler } from './handler.js';
import type { ReplyPlace } from './output-queue.js';
import { Outgoing } from './output-queue.js';
import { ProtocolError, RequestParser } from './parser.js';
import { error, type Reply } from './reply.js';
import type { Answered } from './reply-batcher.js';
import type { ReplySharing } from './reply-sharing.js';
import type { HeldReplies } from './reply-throttle.js';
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
  private readonly turns: FairScheduler;
  private readonly parser: RequestParser;
  private readonly turn = (): void => this.runTurn();
  private readonly send = (): void => this.sendAnswers();
  private readonly answered: Answered = { round: 0, send: this.send };

  private state: State = 'open';
  private speaks: Protocol = 2;
  private readonly outgoing: Outgoing;
  /** The request that is being handed to the handler, and the one that holds up the parsing. */
  private starting: ReplyPlace | undefined;
  private held: ReplyPlace | undefined;
  private turnDue = false;
  private sendDue = false;
  private inTurn = false;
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
    this.turns = options.turns;
    this.outgoing = new Outgoing(stream, options.limits, options.writer ?? new ReplyWriter(), options.turns);
    this.parser = new RequestParser(options.limits.parser);
    this.handler = open(this);
  }

  // --- for the handler -------------------------------------------------------------------------------------
  get protocol(): Protocol {
    return this.speaks;
  }

  /** Holds for the reply to the request that sets it (HELLO) and for all later ones, never for an earlier one. */
  set protocol(protocol: Protocol) {
    this.speaks = protocol;
    const asking = this.starting ?? this.held;
    if (asking !== undefined) asking.protocol = protocol;
  }

  /** Whether the client has logged in: before that the parser's limits are lower. */
  get authenticated(): boolean {
    return this.parser.authenticated;
  }

  set authenticated(authenticated: boolean) {
    this.parser.authenticated = authenticated;
  }

  /** Sends a message that answers no request: behind the replies that are there, never inside one. `behindAll`: also behind those to come. */
  push(message: Reply, behindAll = false): void {
    if (this.state !== 'open') return;
    if (!this.outgoing.push(message, this.speaks, behindAll))
      this.cut('it leaves more unread than subscriber-output-buffer-max');
    else if (this.outgoing.ready) this.goOn();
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
    if (this.state !== 'closed') this.shut();
  }

  get bytesSent(): number {
    return this.outgoing.bytesSent;
  }

  /** Large replies that all clients together have not read yet. Checked before another one is made. */
  get heldReplies(): HeldReplies {
    return this.turns.held;
  }

  get replySharing(): ReplySharing | undefined {
    return this.turns.sharing;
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
    if (!this.turnDue && this.mayTakeUp()) return this.runTurn();
    // Reading goes on while a client waits for an answer: else its disconnection would not be noticed.
    const readsOn = this.turnDue || this.held !== undefined;
    if (!readsOn || this.parser.bufferedBytes > READ_AHEAD_BYTES) this.pauseReading();
    if (!this.turnDue) this.stall();
  }

  /** The stream has sent all that was written. */
  drained(): void {
    this.outgoing.drained();
    if (this.stalled || this.outgoing.ready) this.schedule();
  }

  /** The client has taken nothing for as long as the stream was set to watch. */
  stuck(): void {
    if (this.state !== 'open' || !this.stalled) return;
    if (this.mayTakeUp() || this.outgoing.stuck()) this.schedule();
    else this.cut('it reads none of its replies');
  }

  /** The client will send no more, but may still read: it gets its answers. */
  ended(): void {
    this.inputEnded = true;
    this.handler.inputEnded?.();
    this.schedule();
  }

  /** The stream is gone. */
  closed(): void {
    if (this.state !== 'closed') this.shut();
  }

  // --- inside ----------------------------------------------------------------------------------------------
  private schedule(isFirst = false): void {
    if (this.turnDue || this.inTurn || this.state === 'closed') return;
    this.turnDue = true;
    if (isFirst) this.turns.deferFirst(this.turn);
    else this.turns.defer(this.turn);
  }

  /** Sends what is ready, takes up what may be taken up, sends what that made ready. */
  private runTurn(): void {
    this.turnDue = false;
    this.inTurn = true;
    const before = this.requests + this.bytesSent;
    this.flush();
    this.stalled = !this.takeUpRequests();
    this.flushWithOthers();
    this.inTurn = false;
    // Answers that are about to be sent with those of others need no turn.
    const mayGoOn = (!this.sendDue && this.outgoing.mayWrite) || (this.stalled && this.mayTakeUp());
    // Nothing was done, because other clients had used up the turn.
    if (mayGoOn) this.schedule(this.requests + this.bytesSent === before);
    else if (this.stalled) this.stall();
  }

  /** Stops until an answer arrives or the client reads; both start the next turn. A client that only writes is cut off after a while. */
  private stall(): void {
    this.stalled = true;
    if (this.state === 'open' && this.parser.bufferedBytes > 0) this.outgoing.watch();
  }

  /** False when it stopped for another reason than that the input has no complete request left. */
  private takeUpRequests(): boolean {
    for (let count = 0; this.parser.bufferedBytes > 0; count++) {
      const isOver = count === this.options.limits.requestsPerTurnMax || this.turns.isSpent;
      if (isOver || !this.mayTakeUp()) return false;
      const argv = this.parse();
      if (argv === undefined) break;
      this.takeUp(argv);
    }
    this.inputExhausted();
    return true;
  }

  private mayTakeUp(): boolean {
    return this.state === 'open' && this.held === undefined && this.outgoing.hasRoom;
  }

  private parse(): Buffer[] | undefined {
    try {
      return this.parser.next();
    } catch (failure) {
      if (!(failure instanceof ProtocolError)) throw failure;
      if (failure.quiet) this.kill();
      else this.refuse(failure.message);
      return undefined;
    }
  }

  /** Puts the error behind the replies to earlier requests. */
  private refuse(message: string): void {
    const place = this.outgoing.take(this.speaks, 0);
    this.answer(place, error(`ERR ${message}`));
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

  private takeUp(argv: Buffer[]): void {
    this.requests += 1;
    this.turns.spend();
    const place = this.outgoing.take(this.speaks, argv.length);
    this.starting = place;
    const verdict = this.handler.execute(argv, (ending) => this.answer(place, ending));
    this.starting = undefined;
    if (verdict === 'hold' && !place.answered) this.held = place;
  }

  private answer(place: ReplyPlace, ending: Ending): void {
    if (this.state === 'closed') return;
    if (ending.kind === 'close') this.closeAfterReplies();
    const isBearable = this.outgoing.fill(place, ending);
    const holds = place === this.held;
    if (holds) this.held = undefined;
    if (!isBearable) this.cut('it leaves more unread than client-output-buffer-max');
    else if (holds) this.schedule();
    else if (this.outgoing.isFront(place)) this.goOn();
  }

  /** After an answer: takes up requests that may have waited for it. If none can have, only the answer is sent. */
  private goOn(): void {
    const mayTakeUpMore = this.stalled || this.paused || this.inputEnded || this.state !== 'open';
    if (mayTakeUpMore) return this.schedule();
    if (this.sendDue || this.turnDue || this.inTurn) return;
    this.sendDue = true;
    this.turns.flush(this.send);
  }

  /** Sends what was answered at once together with other clients' answers, unless it is much. */
  private flushWithOthers(): void {
    if (!this.outgoing.isSmall || this.state !== 'open') return this.flush();
    if (this.sendDue) return;
    this.sendDue = true;
    this.turns.batcher.send(this.answered);
  }

  private sendAnswers(): void {
    this.sendDue = false;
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
    this.shut();
  }

  private cut(why: string): void {
    this.options.cutOff?.(this, why);
    this.kill();
  }

  private shut(): void {
    this.state = 'closed';
    this.outgoing.clear();
    this.held = undefined;
    this.parser.clear();
    this.handler.closed();
  }
}
