/**
 * Rejects a clone of a running node, that is, a process that was started from a copy of the node's data
 * directory.
 *
 * The data directory holds the registration key that identifies the node, and a boot counter that increases
 * with each start. A clone looks exactly like a restart, because it has the same key and the next counter
 * value. Before recording a new start or address, the placement manager therefore checks whether the node is
 * still running at its recorded address. If nothing responds there, the registration is accepted.
 *
 * Accepting a clone at a new address stops the original, so a busy original gets several seconds to respond. A
 * machine that is gone delays its successor by that long. A starting node does not wait as long for its first answer,
 * so every rejection that needs no probe comes first.
 */

import { hostPort } from '../../rpc/security/credentials.js';
import type { ExchangeResponse } from '../../rpc/services/address-service.js';
import { formatCloneRejection } from '../../rpc/transport/known-boots.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';
import { type Registration, rejectStaleDataDirectory } from './registration.js';

/** Shorter than the deadline of the `Register` call, so that the caller receives the verdict. */
const NEW_ADDRESS_PROBE_MS = 4000;

/** Returns the identity of the node that responds at a peer address, if any. */
export type IdentifyNode = (address: string, timeoutMs?: number) => Promise<ExchangeResponse | undefined>;

export async function rejectClone(
  state: State,
  registration: Registration,
  identify: IdentifyNode,
): Promise<void> {
  const { registrationKey, address, boot } = registration;
  const node = state.nodes.find((known) => known.registrationKey === registrationKey);
  if (node === undefined) return;
  rejectStaleDataDirectory(node, boot);
  const isSameAddress = node.host === address.host && node.peerPort === address.peerPort;
  if (isSameAddress && (boot === undefined || boot.id === node.boot?.id)) return;
  const recorded = hostPort(node.host, node.peerPort);
  const running = await identify(recorded, isSameAddress ? undefined : NEW_ADDRESS_PROBE_MS);
  if (running?.clusterId !== state.cluster.clusterId || running.nodeId !== node.nodeId) return;
  // The responder may be the registering process itself, because a process that listens on all interfaces
  // also responds at its former address. Each start has a random id (`boot.id`) that tells the two apart. A
  // node that has not finished starting reports the id of its previous start.
  const isCaller = running.bootId === boot?.id && (isSameAddress || boot.id !== node.boot?.id);
  if (!isCaller) throw new PmError('DATA_LOSS', formatCloneRejection(node.nodeId, node.name, recorded));
}
