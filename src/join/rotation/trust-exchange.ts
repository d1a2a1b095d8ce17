/**
 * The two calls that members make to each other for CA rotation: fetching a member's key, and exchanging
 * trust states. An exchange relies only on the member keys (`member-keys.ts`), so it also works between nodes
 * that no longer trust each other's certificates.
 */
import { createHash } from 'node:crypto';
import { ChannelCredentials, Metadata } from '@grpc/grpc-js';
import { type CallerSecurity, GrpcClient } from '../../rpc/grpc/grpc-client.js';
import type { Security } from '../../rpc/security/credentials.js';
import type { Env } from '../../runtime/env.js';
import type { ManagedFiles } from '../credential-files.js';
import { LocalTrust } from './local-trust.js';
import type { MemberKeys } from './member-keys.js';
import type { TrustState } from './trust-state.js';
import {
  type GetMemberKeyResponse,
  type SyncTrustRequest,
  type SyncTrustResponse,
  trustService,
} from './trust-wire.js';

export interface Member {
  readonly nodeId: number;
  readonly name: string;
  /** The `host:port` of the node's built-in placement manager, or undefined if it does not run one. */
  readonly address: string | undefined;
}

/** The cluster as this node currently sees it. */
export interface ClusterView {
  /** Returns 0 if the node has not registered yet. */
  nodeId(): number;
  clusterId(): string;
  /** Returns all nodes that have not been removed, including this one. */
  members(): readonly Member[];
  isReachable(nodeId: number): boolean;
  /** Returns the reason why the cluster as a whole cannot be rotated, or undefined if it can. */
  unsupportedReason(): string | undefined;
}

export interface TrustExchangeOptions {
  readonly files: ManagedFiles & { readonly clusterTokenFile: string };
  readonly keys: MemberKeys;
  readonly cluster: ClusterView;
  readonly security: Security;
  readonly env: Env;
}

export interface SyncReply {
  readonly state: TrustState;
  /** Fingerprints of the certificates that the responding node has presented. */
  readonly certificates: readonly string[];
}

const KEY_TIMEOUT_MS = 3000;
/** The other node replies only after it has reloaded its files. */
const SYNC_TIMEOUT_MS = 15_000;

export class TrustExchange {
  readonly local: LocalTrust;
  /** Sends neither a certificate nor the token, and accepts any server. */
  private readonly anonymous: CallerSecurity = {
    channelCredentials: ChannelCredentials.createSsl(null, null, null, { rejectUnauthorized: false }),
    callMetadata: () => new Metadata(),
  };

  constructor(readonly options: TrustExchangeOptions) {
    const { keys, cluster } = options;
    const isKnown = (id: number): boolean => id === cluster.nodeId() || keys.pinnedKey(id) !== undefined;
    const knownMemberIds = () =>
      cluster
        .members()
        .map(({ nodeId }) => nodeId)
        .filter(isKnown);
    this.local = new LocalTrust({ ...options, knownMemberIds });
  }

  /** Fetches a member's key and pins it. Rejects if the member cannot be rotated or has a different key. */
  async verifyKey(member: Member): Promise<void> {
    const { keys, security } = this.options;
    const trusted = security.tls!.ca;
    const response = await this.call<GetMemberKeyResponse>(
      member,
      security,
      'GetMemberKey',
      {},
      KEY_TIMEOUT_MS,
    );
    if (response.unsupportedReason !== '') throw new Error(response.unsupportedReason);
    if (response.nodeId !== member.nodeId) throw new Error(`a different node responded at ${member.address}`);
    if (!security.tls!.ca.equals(trusted)) throw new Error('the CA changed during the call');
    if (keys.pinnedKey(member.nodeId) === undefined) await keys.pin(member.nodeId, response.publicKey);
    const pinned = keys.pinnedKey(member.nodeId);
    if (pinned === undefined)
      throw new Error('the node registered after the current CA rotation had started');
    if (pinned !== response.publicKey)
      throw new Error(
        'its member key has changed since it joined, so its identity cannot be verified; remove the node, and join it again with an empty data directory',
      );
  }

  /** Exchanges states with a member, after which both nodes have the newer one. */
  async sync(member: Member): Promise<SyncReply> {
    const { keys, cluster } = this.options;
    if (keys.pinnedKey(member.nodeId) === undefined) await this.verifyKey(member);
    const state = await this.local.state();
    // Read the key after the state, because a rotation that excludes the member also unpins it.
    const peerKey = keys.pinnedKey(member.nodeId);
    if (peerKey === undefined) throw new Error('the node is not part of the current CA rotation');
    const nodeId = cluster.nodeId();
    const request = { nodeId, sealed: keys.seal(peerKey, requestContext(nodeId), state) };
    const { sealed } = await this.call<SyncTrustResponse>(
      member,
      this.anonymous,
      'SyncTrust',
      request,
      SYNC_TIMEOUT_MS,
    );
    const reply = keys.unseal<SyncReply>(peerKey, replyContext(request), sealed);
    if (reply === undefined) throw new Error(`the server at ${member.address} does not have the node's key`);
    await this.local.adopt(reply.state);
    return reply;
  }

  /** Handles the other side of `sync`. Returns undefined if the caller is not a current member. */
  async handleSync(request: SyncTrustRequest): Promise<SyncTrustResponse | undefined> {
    const { keys, cluster, security } = this.options;
    const isMember = cluster.members().some(({ nodeId }) => nodeId === request.nodeId);
    const peerKey = isMember ? keys.pinnedKey(request.nodeId) : undefined;
    if (peerKey === undefined) return undefined;
    const offered = keys.unseal<TrustState>(peerKey, requestContext(request.nodeId), request.sealed);
    if (offered === undefined) return undefined;
    const state = await this.local.adopt(offered);
    // The caller may have been unpinned while it waited, by a rotation that excludes it.
    if (!state.memberIds.includes(request.nodeId)) return undefined;
    const reply: SyncReply = { state, certificates: security.connections.ownFingerprints };
    return { sealed: keys.seal(peerKey, replyContext(request), reply) };
  }

  private async call<Response>(
    { address }: Member,
    security: CallerSecurity,
    method: string,
    request: object,
    timeoutMs: number,
  ): Promise<Response> {
    if (address === undefined) throw new Error('it does not run the built-in placement manager');
    const client = new GrpcClient(trustService(), address, security);
    try {
      return await client.unary<Response>(method, request, this.options.env.wallMs() + timeoutMs);
    } finally {
      client.close();
    }
  }
}

function requestContext(callerId: number): string {
  return `request from ${callerId}`;
}

/** Binds a reply to its request, so that an earlier reply cannot be replayed. */
function replyContext({ sealed }: SyncTrustRequest): string {
  return `reply to ${createHash('sha256').update(sealed).digest('hex')}`;
}
