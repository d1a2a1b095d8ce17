/**
 * A node's background work for CA rotation. The agent pins the keys of new members, exchanges credentials
 * with members that it cannot connect to, in case either side has missed a rotation, and resumes a rotation
 * whose coordinator has failed.
 */
import { X509Certificate } from 'node:crypto';
import type { Security } from '../../rpc/security/credentials.js';
import { pollFile } from '../../rpc/security/secret-files.js';
import type { Env } from '../../runtime/env.js';
import { type CertificateFiles, hasCaKey, isIssuedByTalus } from '../credential-files.js';
import { finishRotation, type Progress, rotate } from './coordinator.js';
import { MEMBER_KEYS_FILE, MemberKeys } from './member-keys.js';
import { type ClusterView, type Member, TrustExchange } from './trust-exchange.js';
import type { TrustState } from './trust-state.js';
import type { GetMemberKeyResponse, SyncTrustRequest, SyncTrustResponse } from './trust-wire.js';

export interface TrustAgentOptions {
  readonly files: CertificateFiles & {
    readonly dataDir: string;
    readonly clusterTokenFile?: string | undefined;
  };
  readonly cluster: ClusterView;
  readonly security: Security;
  readonly env: Env;
}

const TICK_MS = 1000;
const CONTACT_DELAY_MAX_MS = 10_000;
/** A rotation that has stayed in one phase for this long is resumed by this node. */
const STALLED_MS = 30_000;

export class TrustAgent {
  readonly stop: () => void;
  private opening: Promise<TrustExchange> | undefined;
  /** The backoff for each member that needs to be contacted. */
  private contacts = new Map<number, { attempts: number; nextMs: number }>();
  private lastSeen: { readonly rotation: TrustState | undefined; readonly sinceMs: number } | undefined;
  private running: Promise<void> | undefined;
  private readonly listeners = new Set<Progress>();

  constructor(private readonly options: TrustAgentOptions) {
    const message = 'cannot maintain the credentials for CA rotation';
    this.stop = pollFile(options.env, message, MEMBER_KEYS_FILE, () => this.tick(), TICK_MS);
  }

  async isRotating(): Promise<boolean> {
    return this.isReady() && (await this.open()).options.keys.rotation !== undefined;
  }

  async getMemberKey(): Promise<GetMemberKeyResponse> {
    const unsupportedReason = this.unsupportedReason() ?? '';
    const publicKey = unsupportedReason === '' ? (await this.open()).options.keys.publicKey : '';
    return { nodeId: this.options.cluster.nodeId(), publicKey, unsupportedReason };
  }

  /** Returns undefined if the caller is not a current member. */
  async handleSync(request: SyncTrustRequest): Promise<SyncTrustResponse | undefined> {
    return this.isReady() ? (await this.open()).handleSync(request) : undefined;
  }

  /** Runs a rotation, or waits for the one that this node is already coordinating. */
  async rotate(progress: Progress): Promise<void> {
    const reason = this.unsupportedReason();
    if (reason !== undefined) throw new Error(`cannot rotate the CA from this node: ${reason}`);
    const exchange = await this.open();
    if (this.running !== undefined) progress('waiting for the rotation that is already in progress');
    this.listeners.add(progress);
    await this.coordinate(exchange, rotate).finally(() => this.listeners.delete(progress));
  }

  private coordinate(exchange: TrustExchange, run: typeof rotate): Promise<void> {
    this.running ??= run(exchange, (text) => {
      this.options.env.log.info('CA rotation', { progress: text });
      for (const listener of this.listeners) listener(text);
    }).finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  private isReady(): boolean {
    return this.opening !== undefined || this.unsupportedReason() === undefined;
  }

  private unsupportedReason(): string | undefined {
    const { files, security, cluster } = this.options;
    if (security.tls === undefined) return 'it does not use TLS';
    if (!hasCaKey(files) || !isIssuedByTalus(new X509Certificate(security.tls.cert)))
      return 'it uses certificates that the operator supplied, which Talus does not replace';
    if (files.clusterTokenFile === undefined)
      return 'it does not read the cluster token from cluster-token-file';
    return cluster.nodeId() === 0 ? 'it has not registered yet' : undefined;
  }

  private open(): Promise<TrustExchange> {
    const { files, cluster } = this.options;
    const managed = files as TrustExchange['options']['files'];
    this.opening ??= MemberKeys.open(files.dataDir, `${cluster.clusterId()}/${cluster.nodeId()}`).then(
      (keys) => new TrustExchange({ ...this.options, files: managed, keys }),
      (error: unknown) => {
        this.opening = undefined;
        throw error;
      },
    );
    return this.opening;
  }

  private async tick(): Promise<void> {
    if (!this.isReady()) return;
    const exchange = await this.open();
    const { keys, cluster, env } = exchange.options;
    const needsContact = ({ nodeId }: Member): boolean =>
      nodeId !== cluster.nodeId() && (keys.pinnedKey(nodeId) === undefined || !cluster.isReachable(nodeId));
    const members = cluster.members().filter(needsContact);
    this.contacts = new Map(
      members.map(({ nodeId }) => [nodeId, this.contacts.get(nodeId) ?? { attempts: 0, nextMs: 0 }]),
    );
    for (const member of members) void this.contact(exchange, member);
    const { rotation } = keys;
    if (rotation === undefined) return;
    if (this.lastSeen?.rotation !== rotation) this.lastSeen = { rotation, sinceMs: env.monotonicMs() };
    // This completes a phase that a crash or a write error interrupted.
    await exchange.local.state();
    if (this.running !== undefined || env.monotonicMs() - this.lastSeen.sinceMs < STALLED_MS) return;
    this.coordinate(exchange, finishRotation).catch((error: Error) =>
      env.log.warn('cannot finish the CA rotation', { why: error.message }),
    );
  }

  private async contact(exchange: TrustExchange, member: Member): Promise<void> {
    const { keys, env } = exchange.options;
    const backoff = this.contacts.get(member.nodeId)!;
    if (env.monotonicMs() < backoff.nextMs) return;
    backoff.nextMs = Number.POSITIVE_INFINITY;
    const isPinned = keys.pinnedKey(member.nodeId) !== undefined;
    // The usual reason for a failure is that the member is down, which the peer transport already logs.
    await (isPinned ? exchange.sync(member) : exchange.verifyKey(member)).catch(() => {});
    backoff.nextMs = env.monotonicMs() + Math.min(CONTACT_DELAY_MAX_MS, TICK_MS * backoff.attempts++);
  }
}
