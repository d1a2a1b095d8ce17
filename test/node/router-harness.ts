/**
 * Test harness for a node's real router, forwarder and leader cache, with fake peers that reply when the test
 * tells them to. Forwarded requests are recorded in `sent`, and requests to local replicas in `local`.
 */

import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import { Forwarder, type Leadership, type RemovalProof } from '../../src/node/routing/forwarder.js';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import type { OutcomeQuery } from '../../src/node/routing/outcome-query.js';
import { encodePayload, type Payload } from '../../src/node/routing/payload.js';
import { Pipeline } from '../../src/node/routing/pipeline.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import { Router } from '../../src/node/routing/router.js';
import { SessionQueue } from '../../src/node/routing/session-queue.js';
import { type PipelineClient, planUnit, Unit } from '../../src/node/routing/unit.js';
import { decodeRequest, encodeReplyMessage, type WireRequest } from '../../src/node/routing/wire.js';
import { encodeReply } from '../../src/resp/encoder.js';
import { bulk, type Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import type { ApplyProgress, LogPosition } from '../../src/slot/apply/applier.js';
import type { RejectionReason, SlotRequest } from '../../src/slot/requests/request.js';
import type { AckQuery } from '../../src/slot/requests/wait-acks.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { NO_SLOTS } from './forwarding-cluster.js';

export const SELF = 1;
export const GROUP = 7;

export const CLIENT: PipelineClient = {
  isConfined: false,
  allowFollowerRead: false,
  scriptUser: () => undefined,
};

export interface Sent {
  readonly peer: number;
  readonly request: WireRequest & { kind: 'execute' };
  readonly commandText: string;
}

export interface LocalCall {
  readonly groupId: number;
  readonly request: SlotRequest<Reply, Payload>;
  readonly expectedTerm: number;
  readonly commandText: string;
}

export class RouterHarness {
  readonly clock = new VirtualClock();
  readonly env = this.clock.env(1).env;
  readonly sent: Sent[] = [];
  readonly local: LocalCall[] = [];
  /** The target node of each leader query, and the leader that each node reports. */
  readonly leaderQueries: number[] = [];
  readonly leaderHints = new Map<number, Leadership>();
  readonly unreachable = new Set<number>();
  /** The peers that accept messages, but have stopped sending heartbeats. */
  readonly silent = new Set<number>();
  /** The queries about writes in doubt that were sent to peers. */
  readonly outcomeQueries: { readonly peer: number; readonly query: OutcomeQuery }[] = [];
  usesWriteIds = false;
  localApplied: ApplyProgress | undefined;
  readonly replies: string[] = [];
  members: readonly number[] = [2, 3];
  /** The leader as the local replica sees it. */
  localLeadership: Leadership = { nodeId: 0, term: 0 };
  /** The local replica's reply to any request for a removal proof. */
  localRemovalProof: RemovalProof = { verdict: 'unknown', term: 0 };
  /** Handles WAIT queries to local replicas. */
  onAcks: (query: AckQuery) => void = (query) => query.reply({ kind: 'rejected' });
  /** Serves a read immediately from a local replica. By default no read can be served that way. */
  onReadNow: (session: string) => readonly Reply[] | undefined = () => undefined;
  onLocal: ((call: LocalCall) => void) | undefined;
  readonly forwarder: Forwarder;
  readonly leaders: LeaderCache;
  readonly router: Router;
  readonly session: SessionQueue;
  readonly pipeline: Pipeline;

  constructor(settings = { requestTimeoutMs: 5000, noLeaderTimeoutMs: 2000 }) {
    const slots = {
      ...NO_SLOTS,
      readNow: (_groupId: number, session: string) => this.onReadNow(session),
      execute: (groupId: number, request: SlotRequest<Reply, Payload>, expectedTerm: number): void => {
        const call = {
          groupId,
          request,
          expectedTerm,
          commandText: formatBody(request.body),
        };
        this.local.push(call);
        this.onLocal?.(call);
      },
      leadership: () => this.localLeadership,
      appliedPosition: () => this.localApplied,
      removalProof: () => this.localRemovalProof,
      queryAcks: (_groupId: number, query: AckQuery) => this.onAcks(query),
    };
    this.forwarder = new Forwarder(
      this.env,
      { send: (to, stream, bytes) => this.take(to, stream, bytes), unsentBytes: () => 0 },
      slots,
      {
        nodeId: SELF,
        topology: () => ({ locate: () => undefined }),
        isReachable: (nodeId) => !this.unreachable.has(nodeId) && !this.silent.has(nodeId),
        usesWriteIds: () => this.usesWriteIds,
        nodesWithLog: () => this.members,
      },
      settings,
    );
    this.leaders = new LeaderCache(this.env, {
      membersOf: () => this.members,
      queryLeader: (nodeId, groupId, reply) =>
        nodeId === SELF ? reply(this.localLeadership) : this.forwarder.queryLeader(nodeId, groupId, reply),
    });
    this.router = new Router(
      this.env,
      {
        nodeId: SELF,
        topology: () => ({
          layout: this.layout,
          epoch: 1,
          featureLevel: this.featureLevel(),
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
    this.session = new SessionQueue(this.router, 'session', { noTouch: false });
    this.pipeline = new Pipeline(this.session, CLIENT);
  }

  setLeader(nodeId: number, term: number, groupId = GROUP): void {
    this.leaders.update(groupId, { nodeId, term });
  }

  /** Submits a read that the local replica may serve as a follower. */
  submitFollowerRead(commandText: string): void {
    this.submit('read', commandText, GROUP, this.session, true);
  }

  featureLevel = (): number => FEATURE_LEVEL;
  /** Change this to signal that keys may have moved to other slots. */
  layout = 0;
  tableById = (_tableId: number): TableInfo | undefined => this.table;
  /** The table that the pipeline's commands use. */
  table: TableInfo = {
    ...{ tableId: 0, name: 'default', slots: 1, replicas: 3, mode: 'quorum' },
    groups: [{ groupId: GROUP, birthNodeIds: [2, 3] }],
  };

  submit(
    kind: 'read' | 'write',
    commandText: string,
    groupId = GROUP,
    session = this.session,
    allowFollowerRead = false,
  ): void {
    const commands = [commandText.split(' ').map((arg) => Buffer.from(arg))];
    const done = (outcome: RouteOutcome): void =>
      void this.replies.push(`${commandText} -> ${formatOutcome(outcome)}`);
    const request = { kind, allowFollowerRead, body: { kind: 'pipelined', commands } } as const;
    session.execute(groupId, { ...request, done });
  }

  /** Adds each command to the pipeline as a unit. */
  send(...commandTexts: readonly string[]): void {
    for (const text of commandTexts) {
      const request = resolveCommand(text.split(' ').map((arg) => Buffer.from(arg))) as Request;
      const unit = new Unit([{ table: this.table, request }], (outcome) =>
        this.replies.push(`${text} -> ${formatOutcome(outcome)}`),
      );
      this.pipeline.add(planUnit(unit, this.router.node.topology(), CLIENT));
    }
  }

  /** Replaces the table, as a split or merge does. */
  setTable(table: TableInfo): void {
    this.table = table;
    this.layout++;
  }

  get sentCommands(): string[] {
    return this.sent.map(({ peer, commandText }) => `${peer}: ${commandText}`);
  }

  /** Replies with one bulk string for each value. */
  done(one: Sent, values: string | readonly string[] = 'ok', at?: LogPosition): void {
    const replies = [values].flat().map((value) => {
      const writer = new ReplyWriter();
      encodeReply(bulk(value), 'peer', writer);
      return Buffer.from(writer.take());
    });
    const { requestId } = one.request;
    this.forwarder.onReply(encodeReplyMessage({ kind: 'done', requestId, replies, ...(at && { at }) }));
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

  private take(to: number, stream: string, bytes: Buffer): boolean {
    if (stream !== 'request' || this.unreachable.has(to)) return false;
    const request = decodeRequest(bytes);
    if (request.kind === 'execute') {
      this.sent.push({ peer: to, request, commandText: formatBody(request.body) });
      return true;
    }
    if (request.kind === 'outcomes')
      return (
        this.outcomeQueries.push({ peer: to, query: { ...request.query, origin: request.requestId } }) > 0
      );
    this.leaderQueries.push(to);
    const { requestId } = request;
    const hint = this.leaderHints.get(to);
    if (hint !== undefined) {
      const reply = encodeReplyMessage({
        kind: 'leader',
        requestId,
        leaderNodeId: hint.nodeId,
        term: hint.term,
      });
      this.env.after(1, () => this.forwarder.onReply(reply));
    }
    return true;
  }
}

/** A transaction is shown as the list of its commands in brackets. */
function formatBody(body: Payload): string {
  if (body.kind !== 'distTxn') return encodePayload(body)[0]!.join(' ');
  return `[${body.commands.map(({ argv }) => argv.join(' ')).join(', ')}]`;
}

export function formatOutcome(outcome: RouteOutcome): string {
  if (outcome.kind !== 'done') return outcome.kind === 'rejected' ? outcome.reason : 'unknown';
  const [reply] = outcome.replies;
  return reply?.kind === 'bulk' ? reply.bytes.toString() : JSON.stringify(reply);
}
