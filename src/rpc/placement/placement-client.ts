/**
 * A node's client for the placement manager (PM), the cluster's control plane. It registers the node,
 * maintains a session, sends status reports, and receives topology changes. It retries forever, and the node
 * keeps running while PM is unreachable.
 *
 * Each attempt registers the node, which also updates its addresses in PM, and then opens the session. The
 * session is up once the first topology arrives. PM addresses are tried in rotation. A PM that is not the
 * leader returns the leader's address, which is tried next. Retries use capped exponential backoff with
 * jitter, which is reset when a session comes up.
 *
 * Reports are coalesced. At most one is in flight, and only the latest of those submitted in the meantime is
 * sent, as a delta.
 */

import { type ClientDuplexStream, type ServiceDefinition, type ServiceError, status } from '@grpc/grpc-js';
import type { Activity } from '../../cluster/activity.js';
import type { BackupReport } from '../../cluster/backup-health.js';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { describeUnsupportedPeer, isSupportedPeer } from '../../cluster/peer-support.js';
import type { TableLimitChange } from '../../cluster/table-limit.js';
import {
  type Boot,
  type NodeReport,
  type PlacementClient,
  type PlacementHandlers,
  type Topology,
  UnknownOutcome,
  type UserChange,
} from '../../cluster/topology.js';
import { applyTopologyChange } from '../../cluster/topology-change.js';
import type { TopologyCounters } from '../../cluster/topology-counters.js';
import type { Env, Timer } from '../../runtime/env.js';
import { toSmi } from '../../util/bytes.js';
import { dnsCache, extractHostName } from '../grpc/dns-cache.js';
import { GrpcClient, grpcErrorMessage, grpcErrorMetadata } from '../grpc/grpc-client.js';
import type { Security } from '../security/credentials.js';
import {
  type ChangeTableLimitResponse,
  type ChangeUserRequest,
  type ChangeUserResponse,
  encodeReport,
  LEADER_ADDRESS_HEADER,
  type OpenDatabaseRequest,
  placementService,
  type RegisterRequest,
  type RegisterResponse,
  type SessionRequest,
  type SessionResponse,
} from './placement-wire.js';
import { ReportDeltaEncoder } from './report-delta.js';
import { decodeTopologyChange } from './topology-change-wire.js';
import { decodeTopology, encodeUser, type NodeAddress } from './topology-wire.js';

export interface PlacementClientOptions {
  /** The `host:port` of each PM. */
  readonly addresses: readonly string[];
  /** Returns additional PM addresses that the node has discovered. */
  readonly discoveredAddresses?: () => readonly string[];
  /**
   * Returns the address of the PM leader, as far as the node knows. It is tried first, but never twice in a
   * row.
   */
  readonly leaderAddress?: () => string | undefined;
  /**
   * The addresses of the PM that runs inside this process (a *built-in* PM), if it also listens on loopback.
   * Loopback keeps working if the machine loses its address.
   */
  readonly ownManager?: { readonly address: string; readonly loopback: string };
  readonly security: Security;
  readonly env: Env;
  /**
   * A random key of 16 to 128 characters, which must already be on the node's disk. PM assigns the same
   * identity to the same key.
   */
  readonly registrationKey: string;
  /** The identity assigned by an earlier registration. */
  readonly identity?: { readonly clusterId: string; readonly nodeId: number };
  readonly address: NodeAddress;
  /** The current boot (process start), which must already be recorded in the data directory. */
  readonly boot?: Boot;
  /** Returns the counters of the node's topology. */
  readonly counters?: () => TopologyCounters;
  /**
   * Called when PM knows a later boot of this node. The data directory is then a stale copy, and the node
   * must stop.
   */
  readonly onOutdated?: (reason: string) => void;
  /**
   * Returns the node's activity since the last call, or undefined if there is nothing to report. It is called
   * only when a report is actually sent.
   */
  readonly activity?: () => Activity | undefined;
  /** Returns the fingerprint of the certificate on the client ports, or undefined if they do not use TLS. */
  readonly respTlsFingerprint?: () => string | undefined;
  /** Returns a warning for operators if this node's disk was rolled back, and an empty string otherwise. */
  readonly rollbackWarning?: () => string;
  /** The node's newest backup report, and the receiver of those that PM passes on. */
  readonly backups?: { readonly report: BackupReport | undefined; adopt(report: BackupReport): unknown };
}

type Session = ClientDuplexStream<SessionRequest, SessionResponse>;

const CALL_TIMEOUT_MS = 5000;
/** The statuses with which PM rejects a request before it has changed anything. */
const REJECTIONS: ReadonlySet<status> = new Set([
  status.INVALID_ARGUMENT,
  status.NOT_FOUND,
  status.ALREADY_EXISTS,
  status.FAILED_PRECONDITION,
  status.UNAUTHENTICATED,
  status.UNIMPLEMENTED,
]);
const FIRST_TOPOLOGY_TIMEOUT_MS = 10_000;
const BACKOFF_INITIAL_MS = 100;
const BACKOFF_MAX_MS = 5000;
/**
 * The backoff limit for an unregistered node with several PM addresses. It is short because only one of them
 * can register the node in a new cluster, and clients are waiting for that.
 */
const NEW_NODE_BACKOFF_MAX_MS = 400;
/**
 * How long to avoid the built-in PM of an unresponsive node. It is longer than an election, but finite,
 * because only the node's peer port may be unreachable.
 */
const AVOID_DURATION_MS = 5000;

export class GrpcPlacementClient implements PlacementClient {
  private readonly service: ServiceDefinition = placementService();
  sessionError = '';
  isLeaderless = false;
  private handlers: PlacementHandlers | undefined;
  private identity: { readonly clusterId: string; readonly nodeId: number } | undefined;
  private channel: GrpcClient | undefined;
  private session: Session | undefined;
  private isUp = false;
  private closed = false;
  private nextAddress = 0;
  /** The PM address of the current attempt or session. */
  private address = '';
  /** The address that a PM most recently announced through `follow`. */
  private announcedAddress: string | undefined;
  private leaderHint: string | undefined;
  /** The built-in PMs of unresponsive nodes, and the time until which each is avoided. */
  private readonly avoidedUntilMs = new Map<string, number>();
  private backoffMs = BACKOFF_INITIAL_MS;
  private timer: Timer | undefined;
  private pendingReport: NodeReport | undefined;
  private isReportInFlight = false;
  /** The last backup report that was exchanged in this session. */
  private sharedBackup: BackupReport | undefined;
  private reported = new ReportDeltaEncoder();
  /** The latest topology received in this session. */
  private topology: Topology | undefined;
  /** The feature level that the PM of this session has stated. */
  private pmLevel = 0;

  constructor(private readonly options: PlacementClientOptions) {
    this.identity = options.identity;
  }

  get sessionAddress(): string | undefined {
    if (!this.isUp) return undefined;
    const { ownManager } = this.options;
    return this.address === ownManager?.loopback ? ownManager.address : this.address;
  }

  start(handlers: PlacementHandlers): void {
    this.handlers = handlers;
    this.timer = this.options.env.after(0, () => void this.attempt());
  }

  report(report: NodeReport): void {
    this.pendingReport = report;
    this.sendReport();
  }

  async openDatabase(number: number): Promise<void> {
    const request: OpenDatabaseRequest = { number };
    await this.call('OpenDatabase', request);
  }

  async changeUser({ name, before, after }: UserChange): Promise<{ epoch: number; isDone: boolean }> {
    const request: ChangeUserRequest = {
      name,
      ...(before && { before: encodeUser(before) }),
      ...(after && { after: encodeUser(after) }),
    };
    const { epoch, done } = await this.call<ChangeUserResponse>('ChangeUser', request);
    return { epoch: toSmi(epoch), isDone: done };
  }

  setTableLimit(name: string, change: TableLimitChange): Promise<{ epoch: number }> {
    return this.call<ChangeTableLimitResponse>('ChangeTableLimit', { name, ...change });
  }

  /**
   * Handles an address announced by the PM leader, along with the epoch (version number) of its metadata. The
   * address is tried next, and then in rotation with the configured ones. A session with a PM that has older
   * metadata is closed, because that PM has missed a migration or a recovery.
   */
  follow(address: string, epoch = 0): void {
    if (this.closed || (this.isUp && (address === this.sessionAddress || epoch <= this.topology!.epoch)))
      return;
    if (this.announcedAddress !== address) this.options.env.log.info('PM announced its address', { address });
    this.announcedAddress = address;
    if (this.isUp) this.fail(this.address, new Error(`the PM at ${address} has newer metadata`));
    if (this.channel !== undefined) return;
    this.leaderHint = address;
    this.retryLater(0);
  }

  /**
   * Handles a liveness change of a node that runs a built-in PM. If the node is down, any session with its PM
   * is closed, and that PM is avoided for a while. A machine that loses power does not close its connections,
   * so the session would otherwise linger for many seconds while the next PM leader waits for this node's
   * report.
   */
  onPmNodeLivenessChanged(address: string, isDown: boolean): void {
    if (!isDown) return void this.avoidedUntilMs.delete(address);
    const nowMs = this.options.env.monotonicMs();
    for (const [other, untilMs] of this.avoidedUntilMs)
      if (untilMs <= nowMs) this.avoidedUntilMs.delete(other);
    this.avoidedUntilMs.set(address, nowMs + AVOID_DURATION_MS);
    if (this.channel !== undefined && this.address === address)
      this.fail(address, new Error('the node that runs this PM is not responding'));
  }

  private async call<Response>(method: string, request: object): Promise<Response> {
    const { channel, isUp, options } = this;
    if (channel === undefined || !isUp) throw new Error('no placement manager is reachable');
    try {
      return await channel.unary<Response>(method, request, options.env.wallMs() + CALL_TIMEOUT_MS);
    } catch (error) {
      const message = grpcErrorMessage(error);
      throw REJECTIONS.has((error as ServiceError).code) ? new Error(message) : new UnknownOutcome(message);
    }
  }

  async close(): Promise<void> {
    this.closed = true;
    this.timer?.cancel();
    this.session?.end();
    this.closeSession();
  }

  private async attempt(): Promise<void> {
    const address = this.pickAddress();
    this.address = address;
    const channel = new GrpcClient(this.service, address, this.options.security);
    this.channel = channel;
    try {
      // Resolve the name first, so that a slow DNS lookup does not use up the call's deadline.
      const name = extractHostName(address);
      if (name !== undefined) await dnsCache.resolve(name);
      if (this.channel !== channel) return;
      await this.register(channel);
      if (!this.closed && this.channel === channel) this.openSession(channel, address);
    } catch (error) {
      if (this.channel === channel) this.fail(address, error);
    }
  }

  /**
   * Returns the next address to try: the hinted leader (once), then the known leader, and otherwise the next
   * address in rotation.
   */
  private pickAddress(): string {
    const { leaderHint } = this;
    this.leaderHint = undefined;
    const { announcedAddress, options } = this;
    const isEligible = (address: string): boolean =>
      (this.avoidedUntilMs.get(address) ?? 0) <= options.env.monotonicMs();
    if (leaderHint !== undefined && isEligible(leaderHint)) return leaderHint;
    const leaderAddress = options.leaderAddress?.();
    if (leaderAddress !== undefined && leaderAddress !== this.address && isEligible(leaderAddress))
      return leaderAddress;
    const announced = announcedAddress === undefined ? [] : [announcedAddress];
    const own = options.ownManager === undefined ? [] : [options.ownManager.loopback];
    const all = [
      ...new Set([...(options.discoveredAddresses?.() ?? []), ...options.addresses, ...announced, ...own]),
    ];
    const addresses = all.some(isEligible) ? all.filter(isEligible) : all;
    return addresses[this.nextAddress++ % addresses.length]!;
  }

  private async register(channel: GrpcClient): Promise<void> {
    const { registrationKey, address, boot, env } = this.options;
    const request: RegisterRequest = {
      registrationKey,
      nodeId: this.identity?.nodeId ?? 0,
      clusterId: this.identity?.clusterId ?? '',
      address,
      ...(boot && { boot }),
      featureLevel: FEATURE_LEVEL,
      ...this.options.counters?.(),
      ...(this.identity === undefined && { pmAddresses: this.options.addresses }),
    };
    const deadlineMs = env.wallMs() + CALL_TIMEOUT_MS;
    const response = await channel.unary<RegisterResponse>('Register', request, deadlineMs);
    if (this.closed) return;
    this.pmLevel = response.featureLevel;
    const identity = { clusterId: response.clusterId, nodeId: toSmi(response.nodeId) };
    if (this.identity === undefined) await this.handlers!.onRegistered(identity);
    this.identity = identity;
  }

  private openSession(channel: GrpcClient, address: string): void {
    const session = channel.duplex<SessionRequest, SessionResponse>('Session');
    this.session = session;
    this.isReportInFlight = false;
    this.reported = new ReportDeltaEncoder();
    this.sharedBackup = undefined;
    this.topology = undefined;
    const isCurrent = (): boolean => this.session === session;
    session.on('data', (message: SessionResponse) => {
      if (!isCurrent()) return;
      if (this.matchesSessionEpoch(message)) this.handleMessage(message);
      else
        this.fail(
          address,
          new Error('PM sent a topology change that does not apply to the current topology'),
        );
    });
    session.on('error', (error) => {
      if (isCurrent()) this.fail(address, error);
    });
    session.on('end', () => {
      if (isCurrent()) this.fail(address, new Error('PM ended the session'));
    });
    const { registrationKey } = this.options;
    session.write({ hello: { ...this.identity!, registrationKey, takesChanges: true } });
    this.timer = this.options.env.after(FIRST_TOPOLOGY_TIMEOUT_MS, () => {
      if (isCurrent() && !this.isUp)
        this.fail(address, new Error('timed out waiting for the first topology'));
    });
  }

  private handleMessage(message: SessionResponse): void {
    const topology = this.computeTopology(message);
    if (topology) {
      if (!isSupportedPeer(this.pmLevel, topology.featureLevel))
        return this.fail(this.address, new Error(describeUnsupportedPeer('PM or some node')));
      this.topology = topology;
      this.handlers!.onTopology(topology);
      this.markSessionUp();
    }
    if (message.status) this.isLeaderless = message.status.leaderless;
    if (message.backup) {
      this.sharedBackup = message.backup;
      this.options.backups?.adopt(message.backup);
    }
    if (message.notice) this.handlers!.onNotice?.(message.notice.text);
    if (message.transfers) this.handlers!.onTransfers(message.transfers.orders);
  }

  /**
   * Returns true unless the message has a topology delta that does not apply to this session's topology. Only
   * a faulty PM sends such a delta. A new session then fetches the full topology.
   */
  private matchesSessionEpoch({ change }: SessionResponse): boolean {
    return !change || change.fromEpoch === this.topology?.epoch;
  }

  private computeTopology({ topology, change }: SessionResponse): Topology | undefined {
    if (topology) return decodeTopology(topology);
    return change && this.topology && applyTopologyChange(this.topology, decodeTopologyChange(change));
  }

  private markSessionUp(): void {
    if (this.isUp || this.closed) return;
    this.isUp = true;
    this.backoffMs = BACKOFF_INITIAL_MS;
    this.sessionError = '';
    this.timer?.cancel();
    this.handlers!.onUp();
    this.sendReport();
  }

  private sendReport(): void {
    const { session, pendingReport } = this;
    if (!this.isUp || !session || !pendingReport || this.isReportInFlight) return;
    this.pendingReport = undefined;
    this.isReportInFlight = true;
    const backup = this.options.backups?.report;
    if (backup && backup !== this.sharedBackup) session.write({ backup });
    this.sharedBackup = backup;
    const activity = this.options.activity?.();
    const { certificateEndsMs } = this.options.security;
    const respTlsFingerprint = this.options.respTlsFingerprint?.() ?? '';
    const delta = this.reported.computeDelta(pendingReport);
    const report = encodeReport({ ...delta, respTlsFingerprint }, activity, certificateEndsMs);
    const rollbackWarning = this.options.rollbackWarning?.() ?? '';
    session.write({ report: { ...report, rollbackWarning } }, () => {
      if (this.session !== session) return;
      this.isReportInFlight = false;
      this.sendReport();
    });
  }

  private fail(address: string, error: unknown): void {
    const reason = `${address}: ${grpcErrorMessage(error)}`;
    const wasUp = this.isUp;
    // After a migration, the old PM may return its own address if the new PM is going to use the same one.
    // Ignore that hint, and back off.
    const hintedAddress = grpcErrorMetadata(error, LEADER_ADDRESS_HEADER);
    this.leaderHint = hintedAddress === address ? undefined : hintedAddress;
    this.closeSession();
    if (this.closed) return;
    if (isDataLoss(error)) this.options.onOutdated?.(reason);
    if (wasUp) this.handlers!.onDown(reason);
    // Log a repeated reason only once.
    if (reason !== this.sessionError) this.options.env.log.warn('no session with PM', { why: reason });
    this.sessionError = reason;
    this.retryLater(this.leaderHint === undefined ? 1 : 0);
  }

  /**
   * Schedules the next attempt. A hinted leader is tried without backoff but after a short delay, because two
   * PMs may point at each other.
   */
  private retryLater(backOff: 0 | 1): void {
    const { env, addresses } = this.options;
    const delayMs = backOff === 0 ? BACKOFF_INITIAL_MS : this.backoffMs * (0.5 + env.random.float() / 2);
    const isSearching = this.identity === undefined && addresses.length > 1;
    const maxMs = isSearching ? NEW_NODE_BACKOFF_MAX_MS : BACKOFF_MAX_MS;
    if (backOff === 1) this.backoffMs = Math.min(this.backoffMs * 2, maxMs);
    this.timer?.cancel();
    this.timer = env.after(delayMs, () => void this.attempt());
  }

  private closeSession(): void {
    const { session, channel } = this;
    this.session = undefined;
    this.channel = undefined;
    this.isUp = false;
    this.isLeaderless = false;
    session?.on('error', () => {});
    session?.cancel();
    channel?.close();
  }
}

function isDataLoss(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === status.DATA_LOSS;
}
