/**
 * The gRPC handlers of `talus.placement.v1.PlacementService`, which nodes call on the placement manager (PM)
 * to register and to open one long-lived session stream each. On its stream, a node sends a `hello` and then
 * periodic status reports. PM sends the topology (the cluster's nodes, tables and replica placement),
 * leadership transfer requests, and notices that say what a new cluster is waiting for.
 *
 * The first topology on a stream is sent in full, and later ones as deltas. The unsent data of a stream is
 * limited. While the stream is blocked, only the latest topology is kept for later, and leadership transfer
 * requests and notices are dropped.
 */

import type { ServerDuplexStream, UntypedServiceImplementation } from '@grpc/grpc-js';
import type { Activity } from '../../cluster/activity.js';
import type { BackupReport } from '../../cluster/backup-health.js';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { describeUnsupportedPeer, isSupportedPeer } from '../../cluster/peer-support.js';
import type { Topology, TransferOrder } from '../../cluster/topology.js';
import {
  type ChangeTableLimitRequest,
  type ChangeTableLimitResponse,
  type ChangeUserRequest,
  type ChangeUserResponse,
  decodeReport,
  type GetMembershipResponse,
  type Hello,
  type OpenDatabaseRequest,
  type OpenDatabaseResponse,
  type RegisterRequest,
  type RegisterResponse,
  type SessionRequest,
  type SessionResponse,
} from '../../rpc/placement/placement-wire.js';
import { type ReportDelta, ReportDeltaDecoder } from '../../rpc/placement/report-delta.js';
import { decodeBoot, decodeNodeAddress, decodeUser } from '../../rpc/placement/topology-wire.js';
import { PmError } from '../errors.js';
import type { Manager } from '../manager.js';
import type { CloneGuard } from '../nodes/clones.js';
import type { NodeSession } from '../nodes/registry.js';
import { TopologyMessages } from '../topology-messages.js';
import { type CallDispatcher, LOCAL } from './call-dispatcher.js';

export interface PlacementOptions {
  readonly manager: Manager;
  readonly calls: CallDispatcher;
  otherLeader(): string | undefined;
  isLeaderless(): boolean;
  /** Returns the id of the cluster to which this process belongs, or an empty string if it has none yet. */
  clusterId(): string;
  readonly cloneGuard: CloneGuard;
  /** Called with the activity that a node reports. */
  onActivity(nodeId: number, activity: Activity): void;
}

type Stream = ServerDuplexStream<SessionRequest, SessionResponse>;

export function placementHandlers(options: PlacementOptions): UntypedServiceImplementation {
  const { manager, calls } = options;
  const topologies = new TopologyMessages();
  return {
    Register: calls.unary('Register', { isRead: false }, (request: RegisterRequest) =>
      register(request, options),
    ),
    OpenDatabase: calls.unary(
      'OpenDatabase',
      { isRead: false },
      async ({ number }: OpenDatabaseRequest): Promise<OpenDatabaseResponse> => {
        const state = await manager.openDatabase(number);
        return { epoch: state.cluster.epoch };
      },
    ),
    ChangeUser: calls.unary(
      'ChangeUser',
      { isRead: false },
      async ({ name, before, after }: ChangeUserRequest): Promise<ChangeUserResponse> => {
        const { state, isDone } = await manager.users.change({
          name,
          before: before ? decodeUser(before) : undefined,
          after: after ? decodeUser(after) : undefined,
        });
        if (isDone) await manager.waitForTopologyPropagation();
        return { epoch: state.cluster.epoch, done: isDone };
      },
    ),
    ChangeTableLimit: calls.unary(
      'ChangeTableLimit',
      { isRead: false },
      async ({
        name,
        sizeLimitBytes,
        evictionPolicy,
      }: ChangeTableLimitRequest): Promise<ChangeTableLimitResponse> => {
        const state = await manager.tableLimits.change(name, { sizeLimitBytes, evictionPolicy });
        await manager.waitForTopologyPropagation();
        return { epoch: state.cluster.epoch };
      },
    ),
    GetMembership: calls.unary(
      'GetMembership',
      LOCAL,
      (): GetMembershipResponse => ({ clusterId: options.clusterId() }),
    ),
    Session: (stream: Stream) => void new StreamSession(stream, options, topologies),
  };
}

async function register(
  request: RegisterRequest,
  { manager, cloneGuard }: PlacementOptions,
): Promise<RegisterResponse> {
  if (!request.address)
    throw new PmError('INVALID_ARGUMENT', 'address: expected the address on which the node listens');
  if (!isSupportedPeer(request.featureLevel))
    throw new PmError('FAILED_PRECONDITION', describeUnsupportedPeer(`node ${request.address.name}`));
  const registration = {
    registrationKey: request.registrationKey,
    nodeId: request.nodeId,
    clusterId: request.clusterId,
    address: decodeNodeAddress(request.address),
    ...(request.boot && { boot: decodeBoot(request.boot) }),
    featureLevel: request.featureLevel,
    counters: { epoch: request.epoch ?? 0, nextGroupId: request.nextGroupId ?? 0 },
    ...(request.pmAddresses && { pmAddresses: request.pmAddresses }),
  };
  await cloneGuard.rejectClone(manager.state(), registration);
  return { ...(await manager.register(registration)), featureLevel: FEATURE_LEVEL };
}

class StreamSession implements NodeSession {
  nodeId = 0;
  /** True while the manager has this session open, which begins when it accepts the node's `hello`. */
  private attached = false;
  private ended = false;
  private pendingTopology: Topology | undefined;
  /** The base for the next delta. */
  private lastSentTopology: Topology | undefined;
  private lastSentLeaderless = false;
  /** The `receivedMs` of the newest backup report that the node is known to have. */
  private backupReceivedMs = 0;
  /** True while the stream's write buffer is full. */
  private blocked = false;
  private readonly replicas = new ReportDeltaDecoder();

  constructor(
    private readonly stream: Stream,
    private readonly options: PlacementOptions,
    private readonly messages: TopologyMessages,
  ) {
    stream.on('data', (message: SessionRequest) => this.runOrFail(() => this.onMessage(message)));
    stream.on('error', () => this.detach());
    stream.on('cancelled', () => this.detach());
    stream.on('end', () => this.end('the node closed the session'));
    stream.on('drain', () => this.unblock());
    this.runOrFail(() => options.calls.authenticate(stream.metadata));
  }

  sendTopology(topology: Topology): void {
    if (this.blocked) {
      this.pendingTopology = topology;
      return;
    }
    this.write(this.messages.messageFor(this.lastSentTopology, topology));
    this.lastSentTopology = topology;
  }

  sendTransfers(orders: readonly TransferOrder[]): void {
    if (!this.blocked) this.write({ transfers: { orders } });
  }

  sendNotice(text: string): void {
    if (!this.blocked) this.write({ notice: { text } });
  }

  end(reason: string): void {
    this.fail(new PmError('UNAVAILABLE', reason, this.options.otherLeader()));
  }

  private onMessage(message: SessionRequest): void {
    if (this.ended) return;
    if (message.hello) this.hello(message.hello);
    if (message.report) {
      this.report(decodeReport(message.report));
      this.options.manager.nodeRegistry.noteRollbackWarning(
        this.nodeId,
        message.report.rollbackWarning ?? '',
      );
    }
    if (message.report?.activity) this.options.onActivity(this.nodeId, message.report.activity);
    this.sendStatus();
    if (this.attached) this.exchangeBackup(message.backup);
  }

  private exchangeBackup(received: BackupReport | undefined): void {
    const { nodeRegistry } = this.options.manager;
    if (received) {
      nodeRegistry.noteBackup(received);
      this.backupReceivedMs = received.receivedMs;
    }
    const { backup } = nodeRegistry;
    if (this.blocked || backup === undefined || backup.receivedMs <= this.backupReceivedMs) return;
    this.backupReceivedMs = backup.receivedMs;
    this.write({ backup });
  }

  private sendStatus(): void {
    const leaderless = this.options.isLeaderless();
    if (this.blocked || leaderless === this.lastSentLeaderless) return;
    this.lastSentLeaderless = leaderless;
    this.write({ status: { leaderless } });
  }

  private hello(hello: Hello): void {
    if (this.attached)
      throw new PmError('INVALID_ARGUMENT', 'hello: this message may be sent only once per session');
    const leader = this.options.otherLeader();
    if (leader !== undefined)
      throw new PmError('UNAVAILABLE', `this PM is not the leader; the leader is at ${leader}`, leader);
    this.nodeId = hello.nodeId;
    this.options.manager.openSession(this, hello.clusterId, hello.registrationKey);
    this.attached = true;
  }

  private report(report: ReportDelta): void {
    if (!this.attached) throw new PmError('INVALID_ARGUMENT', 'report: sent before hello');
    if (report.nodeId !== this.nodeId) {
      throw new PmError(
        'INVALID_ARGUMENT',
        `report: received a report from node ${report.nodeId} in the session of node ${this.nodeId}`,
      );
    }
    this.options.manager.report(this.replicas.applyDelta(report));
  }

  private write(message: SessionResponse): void {
    if (!this.ended) this.blocked = !this.stream.write(message);
  }

  private unblock(): void {
    this.blocked = false;
    const topology = this.pendingTopology;
    this.pendingTopology = undefined;
    if (topology) this.sendTopology(topology);
  }

  private runOrFail(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.fail(error);
    }
  }

  private fail(error: unknown): void {
    if (this.ended) return;
    this.detach();
    this.stream.emit('error', this.options.calls.toGrpcStatus('Session', error));
  }

  private detach(): void {
    this.ended = true;
    if (this.attached) this.options.manager.closeSession(this);
    this.attached = false;
  }
}
