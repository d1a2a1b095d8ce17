/**
 * Rejects a clone of a running node, that is, a process that was started from a copy of the node's data
 * directory.
 *
 * The data directory holds the registration key that identifies the node, and a boot counter that increases
 * with each start. A clone looks exactly like a restart, because it has the same key and the next counter
 * value. Before recording a new start or address, the placement manager therefore checks whether the node is
 * still running at its recorded address. If nothing listens there, the registration is accepted.
 *
 * Accepting a clone at a new address stops the original, so one unanswered call is not enough evidence. The kernel
 * accepts connections on behalf of a process that is stalled, and the caller is told to retry for as long as it
 * does, up to `STALL_MAX_MS`. A machine that is gone delays its successor by one probe. A starting node does not
 * wait as long for its first answer, so every rejection that needs no probe comes first.
 */

import { hostPort } from '../../rpc/security/credentials.js';
import type { ExchangeRequest, ExchangeResponse } from '../../rpc/services/address-service.js';
import { formatCloneRejection, STALL_MAX_MS } from '../../rpc/transport/known-boots.js';
import { type Env, pause } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { NodeRecord, State } from '../model.js';
import { type Registration, rejectStaleDataDirectory } from './registration.js';

/** Shorter than the deadline of the `Register` call, so that the caller receives the verdict. */
const NEW_ADDRESS_PROBE_MS = 4000;

export interface NodeProbes {
  /** Returns the identity of the node that responds at a peer address, if any, and the addresses that it knows. */
  identify(
    address: string,
    request: ExchangeRequest,
    timeoutMs?: number,
  ): Promise<ExchangeResponse | undefined>;
  canConnect(host: string, port: number): Promise<boolean>;
}

export class CloneGuard {
  /** The first and the latest time at which a node's port was open but did not answer, keyed by node id. */
  private readonly stalls = new Map<number, { readonly firstMs: number; readonly latestMs: number }>();

  constructor(
    private readonly env: Env,
    private readonly probes: NodeProbes,
  ) {}

  async rejectClone(state: State, registration: Registration): Promise<void> {
    const { registrationKey, address, boot } = registration;
    const node = state.nodes.find((known) => known.registrationKey === registrationKey);
    if (node === undefined) return;
    rejectStaleDataDirectory(node, boot);
    const isSameAddress = isAt(node, address);
    if (isSameAddress && (boot === undefined || boot.id === node.boot?.id)) return;
    const recorded = hostPort(node.host, node.peerPort);
    const { clusterId } = state.cluster;
    const running = await (isSameAddress
      ? this.probes.identify(recorded, { clusterId })
      : this.identifyPredecessor(node, clusterId));
    if (running?.clusterId !== clusterId || running.nodeId !== node.nodeId) return;
    // The responder may be the registering process itself, because a process that listens on all interfaces
    // also responds at its former address. It then has the caller's random boot id and advertises the caller's
    // address. The id alone is not enough, because a clone sends that of its original until it has started.
    const advertised = running.known?.nodes.find(({ nodeId }) => nodeId === node.nodeId);
    const isCaller = running.bootId === boot?.id && advertised !== undefined && isAt(advertised, address);
    if (!isCaller) throw new PmError('DATA_LOSS', formatCloneRejection(node.nodeId, node.name, recorded));
  }

  /** Identifies the process at the node's recorded address. Throws `UNAVAILABLE` if it may be stalled. */
  private async identifyPredecessor(
    node: NodeRecord,
    clusterId: string,
  ): Promise<ExchangeResponse | undefined> {
    const { nodeId, name, host, peerPort } = node;
    const recorded = hostPort(host, peerPort);
    const isOpen = Promise.race([
      this.probes.canConnect(host, peerPort),
      pause(this.env, NEW_ADDRESS_PROBE_MS).then(() => false),
    ]);
    const running = await this.probes.identify(recorded, { clusterId }, NEW_ADDRESS_PROBE_MS);
    if (running !== undefined || !(await isOpen)) {
      this.stalls.delete(nodeId);
      return running;
    }
    const nowMs = this.env.monotonicMs();
    const stall = this.stalls.get(nodeId);
    const firstMs = stall !== undefined && nowMs - stall.latestMs < STALL_MAX_MS ? stall.firstMs : nowMs;
    this.stalls.set(nodeId, { firstMs, latestMs: nowMs });
    if (nowMs - firstMs >= STALL_MAX_MS) return undefined;
    const reason = `node ${nodeId} (${name}) may still be running at ${recorded}, where a process accepts connections but does not answer`;
    throw new PmError('UNAVAILABLE', reason);
  }
}

type PeerEndpoint = Pick<NodeRecord, 'host' | 'peerPort'>;

function isAt(a: PeerEndpoint, b: PeerEndpoint): boolean {
  return a.host === b.host && a.peerPort === b.peerPort;
}
