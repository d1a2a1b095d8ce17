/**
 * Rejects a clone of a running node: a process that was started from a copy of the node's data directory.
 *
 * A clone looks exactly like a restart, since it has the node's key and the next start number. So before a new start or address is recorded, the
 * manager asks the recorded address whether the node is still running there. If that address doesn't answer, the newcomer is accepted.
 */

import { hostPort } from '../../rpc/security/credentials.js';
import type { ExchangeResponse } from '../../rpc/services/address-service.js';
import { formatCloneRejection } from '../../rpc/transport/known-boots.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';
import type { Registration } from './registration.js';

/** Returns the identity of the node that answers at a peer address, if any. */
export type IdentifyNode = (address: string) => Promise<ExchangeResponse | undefined>;

export async function rejectClone(
  state: State,
  registration: Registration,
  identify: IdentifyNode,
): Promise<void> {
  const { registrationKey, address, boot } = registration;
  const node = state.nodes.find((known) => known.registrationKey === registrationKey);
  if (node === undefined) return;
  const isSameAddress = node.host === address.host && node.peerPort === address.peerPort;
  if (isSameAddress && (boot === undefined || boot.id === node.boot?.id)) return;
  const recorded = hostPort(node.host, node.peerPort);
  const running = await identify(recorded);
  if (running?.clusterId !== state.cluster.clusterId || running.nodeId !== node.nodeId) return;
  // A process that listens on all interfaces also answers at its former address. A node that has not started yet names its previous start.
  const isCaller = running.bootId === boot?.id && (isSameAddress || boot.id !== node.boot?.id);
  if (!isCaller) throw new PmError('DATA_LOSS', formatCloneRejection(node.nodeId, node.name, recorded));
}
