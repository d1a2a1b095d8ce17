/**
 * Sends large replies to the peers that forwarded the requests.
 *
 * Replies go in parts, round-robin, and only as fast as the stream drains. So small replies and Raft messages pass in between, and the part not
 * yet encoded still shares its memory with the slot's state. The last part is the `done` message. If the transport refuses a part, the rest of
 * that reply is dropped.
 */

import { encodeSteps, replyBytes } from '../../resp/encoder.js';
import type { FairScheduler } from '../../resp/fair-scheduler.js';
import type { Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { LogPlace } from '../../slot/apply/applier.js';
import { invariant } from '../../util/assert.js';
import { encodeReplyMessage } from './wire.js';

const PART_BYTES = 65_536;
/** Unsent bytes allowed for each peer: what a fast network carries in a few turns of the event loop. */
const UNSENT_BYTES_MAX = 1_048_576;
/** Total size of the unfinished replies to one peer, above which its further reads wait (peer-requests.ts). */
const HELD_BYTES_MAX = 67_108_864;
/** How soon a full stream is checked again. */
const FULL_MS = 1;

interface Leaving {
  readonly requestId: number;
  readonly at: LogPlace | undefined;
  readonly bytes: number;
  readonly steps: Iterator<Buffer | undefined>;
}

export class LargeReplies {
  private readonly leaving = new Map<NodeId, Leaving[]>();
  private readonly writer = new ReplyWriter();
  private readonly heldBytes = new Map<NodeId, number>();
  private readonly run = (): void => this.sendParts();
  private isDue = false;

  constructor(
    private readonly env: Pick<Env, 'after'>,
    private readonly transport: Pick<PeerTransport, 'send' | 'unsentBytes'>,
    private readonly turns: Pick<FairScheduler, 'defer' | 'isTimeUp'>,
    /** Called when a reply is sent or dropped, so that its peer's waiting requests may go on. */
    private readonly left: () => void,
  ) {}

  static isLarge(reply: Reply): boolean {
    return replyBytes(reply) > PART_BYTES;
  }

  send(to: NodeId, requestId: number, reply: Reply, at: LogPlace | undefined): void {
    const bytes = replyBytes(reply);
    const one: Leaving = { requestId, at, bytes, steps: encodeSteps(reply, 'peer', this.writer) };
    this.hold(to, bytes);
    const others = this.leaving.get(to);
    if (others === undefined) this.leaving.set(to, [one]);
    else others.push(one);
    this.goOn();
  }

  /** Whether the replies held for this peer are below the limit. */
  hasRoomFor(peer: NodeId): boolean {
    return (this.heldBytes.get(peer) ?? 0) < HELD_BYTES_MAX;
  }

  private hold(peer: NodeId, bytes: number): void {
    const held = (this.heldBytes.get(peer) ?? 0) + bytes;
    invariant(held >= 0, 'more bytes of replies left than were held', { peer, held });
    if (held > 0) this.heldBytes.set(peer, held);
    else this.heldBytes.delete(peer);
  }

  private goOn(): void {
    if (this.isDue) return;
    this.isDue = true;
    this.turns.defer(this.run);
  }

  private sendParts(): void {
    this.isDue = false;
    for (const [to, replies] of [...this.leaving]) {
      while (replies.length > 0 && this.hasRoom(to) && !this.turns.isTimeUp()) {
        const one = replies.shift()!;
        if (this.sendPart(to, one)) replies.push(one);
        else this.hasLeft(to, one);
      }
      // Move this peer to the end of the map, so that the next turn starts with another.
      this.leaving.delete(to);
      if (replies.length > 0) this.leaving.set(to, replies);
      if (this.turns.isTimeUp()) break;
    }
    if (this.leaving.size === 0) return;
    if ([...this.leaving.keys()].some((to) => this.hasRoom(to))) return this.goOn();
    this.isDue = true;
    this.env.after(FULL_MS, this.run);
  }

  private hasLeft(to: NodeId, { bytes }: Leaving): void {
    this.hold(to, -bytes);
    this.left();
  }

  private hasRoom(to: NodeId): boolean {
    return this.transport.unsentBytes(to, 'reply') < UNSENT_BYTES_MAX;
  }

  /** Sends the next part. False: it was the last one, or the transport refused it. */
  private sendPart(to: NodeId, { requestId, at, steps }: Leaving): boolean {
    const { isLast, bytes } = this.nextPart(steps);
    const message = isLast
      ? encodeReplyMessage({ kind: 'done', requestId, replies: [bytes], ...(at && { at }) })
      : encodeReplyMessage({ kind: 'part', requestId, bytes });
    return this.transport.send(to, 'reply', message) && !isLast;
  }

  private nextPart(steps: Leaving['steps']): { readonly isLast: boolean; readonly bytes: Buffer } {
    const pieces: Buffer[] = [];
    let length = 0;
    let isLast = false;
    while (!isLast && length < PART_BYTES) {
      const { done, value } = steps.next();
      isLast = done === true;
      for (const piece of [this.writer.take(), value]) {
        if (piece === undefined || piece.length === 0) continue;
        pieces.push(piece);
        length += piece.length;
      }
    }
    return { isLast, bytes: pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces, length) };
  }
}
