/**
 * Saves the boots of restarted nodes in the background, so that a node can start while the metadata cannot be
 * changed. A node registers again only when it loses its session, so a failed write is retried here. Otherwise, the
 * placement manager would not recognize a copy of the data directory from before that boot as outdated.
 */

import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import type { Change, State } from '../model.js';
import { isSameNode, lookupRegisteredNode, planRegistration, type Registration } from './registration.js';

export class UnsavedBoots {
  /** The registrations whose last write failed, keyed by node id. */
  private readonly failed = new Map<number, Registration>();

  constructor(private readonly catalog: Catalog) {}

  /** `registration` must differ from the node's record only in its boot. */
  save(nodeId: number, registration: Registration): void {
    this.failed.delete(nodeId);
    this.catalog
      .commit((state) => planBoot(state, registration))
      .catch((error: unknown) => {
        // Any other error is permanent: the node was removed, or a later boot has been recorded.
        if (error instanceof PmError && error.code === 'UNAVAILABLE') this.failed.set(nodeId, registration);
      });
  }

  retry(): void {
    for (const [nodeId, registration] of [...this.failed]) this.save(nodeId, registration);
  }
}

/** Changes nothing if the node has registered with another address or version in the meantime. */
function planBoot(state: State, registration: Registration): Change | undefined {
  const node = lookupRegisteredNode(state, registration);
  return node && isSameNode(node, registration) ? planRegistration(state, registration) : undefined;
}
