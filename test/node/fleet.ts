/**
 * A node's router, forwarder and knowledge of leaders, all real, among peers that answer when the test says so: each request
 * that left is in `sent`, each that reached the own replicas in `local`.
 */
import assert from 'node:assert/strict';
import type { TableInfo } from '../../src/cluster/topology.js';
import { type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import { Forwarder, type Leadership, type RemovalProof } from '../../src/node/routing/forwarder.js';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { encodePayload, type Payload } from '../../src/node/routing/payload.js';
import type { CommandSender, RouteOutcome } from '../../src/node/routing/route.js';
import { Router } from '../../src/node/routing/router.js';
import { SessionQueue } from '../../src/node/routing/session-queue.js';
import { decodeRequest, encodeReplyMessage, type WireRequest } from '../../src/node/routing/wire.js';
import { encodeReply } from '../../src/resp/encoder.js';
import { bulk, type Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import type { LogPosition } from '../../src/slot/apply/applier.js';
import type { RejectionReason, SlotRequest } from '../../src/slot/requests/request.js';
import type { AckQuery } from '../../src/slot/requests/wait-acks.js';
import { VirtualClock } from '../pm/virtual-env.js';

export const SELF = 1;
export const GROUP = 7;

export interface Sent {
  readonly peer: number;
  readonly request: WireRequest & { kind: 'execute' };
  readonly words: string;
}

export interface LocalCall {
  readonly groupId: number;
  readonly request: SlotRequest<Reply, Payload>;
  readonly expectedTerm: number;
  readonly words: string;
}

export class Fleet {
  readonly clock = new VirtualClock();
  readonly env = this.clock.env(1).env;
  readonly sent: Sent[] = [];
  readonly local: LocalCall[] = [];
  /** Nodes asked who leads, one entry a question; and what they say. */
  readonly questions: number[] = [];
  readonly opinions = new Map<number, Leadership>();
  readonly unreachable = new Set<number>();
  readonly replies: string[] = [];
  members: readonly number[] = [2, 3];
  /** What the own replica says of itself. */
  ownView: Leadership = { nodeId: 0, term: 0 };
  /** What the own replica says of any member. */
  ownVerdict: RemovalProof = { verdict: 'unknown', term: 0 };
  /** What the own replicas say to WAIT. */
  onAcks: (question: AckQuery) => void = (question) => question.reply({ kind: 'rejected' });
  /** Serves what reaches the own replicas. */
  /** The own replicas can answer no read at once, unless the test says so. */
  onReadNow: (session: string) => readonly Reply[] | undefined = () => undefined;
  onLocal: ((call: LocalCall) => void) | undefined;
  readonly forwarder: Forwarder;
  readonly leaders: LeaderCache;
  readonly router: Router;
  readonly session: SessionQueue;

  constructor(settings = { requestTimeoutMs: 5000, noLeaderTimeoutMs: 2000 }) {
    const slots = {
      readNow: (_groupId: number, session: string) => this.onReadNow(session),
      execute: (groupId: number, request: SlotRequest<Reply, Payload>, expectedTerm: number): void => {
        const call = { groupId, request, expectedTerm, words: text(encodePayload(request.body)[0]!) };
        this.local.push(call);
        this.onLocal?.(call);
      },
      leadership: () => this.ownView,
      rangeOf: () => undefined,
      removalProof: () => this.ownVerdict,
      queryAcks: (_groupId: number, question: AckQuery) => this.onAcks(question),
      removeWaiter: () => {},
    };
    this.forwarder = new Forwarder(
      this.env,
      { send: (to, lane, bytes) => this.take(to, lane, bytes), unsentBytes: () => 0 },
      slots,
      settings.requestTimeoutMs,
    );
    this.leaders = new LeaderCache(this.env, {
      membersOf: () => this.members,
      queryLeader: (nodeId, groupId, reply) =>
        nodeId === SELF ? reply(this.ownView) : this.forwarder.queryLeader(nodeId, groupId, reply),
    });
    this.router = new Router(
      this.env,
      {
        nodeId: SELF,
        topology: () => ({
          layout: this.layout,
          epoch: 1,
          expectedRange: () => undefined,
          tableById: (tableId) => this.tableById(tableId),
        }),
        publishedTopology: () => ({ isGroupGone: () => false }),
        rangeReported: () => {},
      },
      slots,
      this.forwarder,
      this.leaders,
      settings,
    );
    this.session = new SessionQueue(this.router, 'session');
  }

  leads(nodeId: number, term: number, groupId = GROUP): void {
    this.leaders.update(groupId, { nodeId, term });
  }

  /** A read for the own replica. */
  askHere(words: string): void {
    this.ask('read', words, GROUP, this.session, true);
  }

  /** What a slot sends back because keys have moved is asked once more, at the same slot. */
  reroutes = false;
  /** Another one: keys may have other slots now. */
  layout = 0;
  tableById = (_tableId: number): TableInfo | undefined => this.table;
  /** The table by which commands are rerouted. */
  table: TableInfo = {
    ...{ tableId: 0, name: 'default', slots: 1, replicas: 3, mode: 'quorum' },
    groups: [{ groupId: GROUP, birthNodeIds: [2, 3] }],
  };

  ask(
    kind: 'read' | 'write',
    words: string,
    groupId = GROUP,
    session = this.session,
    allowFollowerRead = false,
  ): void {
    const commands = [words.split(' ').map((word) => Buffer.from(word))];
    const done = (outcome: RouteOutcome): void => void this.replies.push(`${words} -> ${described(outcome)}`);
    const request = { kind, allowFollowerRead, body: { kind: 'pipelined', commands } } as const;
    if (!this.reroutes) return session.execute(groupId, { ...request, done });
    const sender: CommandSender = {
      route: (_table, _slot, _row, _argv, ended) =>
        session.execute(groupId, { ...request, skipsHold: true, done: ended }),
      runAsDistTxn: () => assert.fail('a table of one slot needs no unit'),
    };
    const { spec, argv } = resolveCommand([Buffer.from('GET'), Buffer.from(words)]) as Request;
    const command = { sender, table: this.table, slot: 0, spec, argv, rerouteDeadlineMs: undefined };
    session.execute(groupId, { ...request, command, done });
  }

  get sentWords(): string[] {
    return this.sent.map(({ peer, words }) => `${peer}: ${words}`);
  }

  done(one: Sent, text = 'ok', at?: LogPosition): void {
    const writer = new ReplyWriter();
    encodeReply(bulk(text), 'peer', writer);
    const { requestId } = one.request;
    this.forwarder.onReply(
      encodeReplyMessage({ kind: 'done', requestId, replies: [writer.take()], ...(at && { at }) }),
    );
  }

  rejected(one: Sent, reason: RejectionReason, leader: Leadership = { nodeId: 0, term: 0 }): void {
    const { requestId } = one.request;
    this.forwarder.onReply(
      encodeReplyMessage({
        kind: 'rejected',
        requestId,
        reason,
        leaderNodeId: leader.nodeId,
        term: leader.term,
      }),
    );
  }

  down(peer: number): void {
    this.leaders.forgetNode(peer);
    this.forwarder.peerDown(peer);
  }

  private take(to: number, lane: string, bytes: Buffer): boolean {
    if (lane !== 'request' || this.unreachable.has(to)) return false;
    const request = decodeRequest(bytes);
    if (request.kind === 'execute') {
      this.sent.push({ peer: to, request, words: text(encodePayload(request.body)[0]!) });
      return true;
    }
    this.questions.push(to);
    const { requestId } = request;
    const opinion = this.opinions.get(to);
    if (opinion !== undefined) {
      const reply = encodeReplyMessage({
        kind: 'leader',
        requestId,
        leaderNodeId: opinion.nodeId,
        term: opinion.term,
      });
      this.env.after(1, () => this.forwarder.onReply(reply));
    }
    return true;
  }
}

function text(args: readonly Buffer[]): string {
  return args.map(String).join(' ');
}

export function described(outcome: RouteOutcome): string {
  if (outcome.kind !== 'done') return outcome.kind === 'rejected' ? outcome.reason : 'unknown';
  const [reply] = outcome.replies;
  return reply?.kind === 'bulk' ? reply.bytes.toString() : JSON.stringify(reply);
}
