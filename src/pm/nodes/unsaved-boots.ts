/**
 * Saves the boots of restarted nodes in the background, so that a node can start while the metadata cannot be
 * changed. A node registers again only when it loses its session, so a failed write is retried here. Otherwise, the
 * placement manager would not recognize a copy of the data directory from before that boot as outdated.
 */

import { PmError } from '../errors.js';
import type { Registration } from './registration.js';
import type { NodeRegistry } from './registry.js';

export class UnsavedBoots {
  /** The registrations whose last write failed, keyed by node id. */
  private readonly failed = new Map<number, Registration>();

  constructor(
    private readonly commit: (registration: Registration) => Promise<unknown>,
    private readonly nodeRegistry: Pick<NodeRegistry, 'sessionOf'>,
  ) {}

  save(nodeId: number, registration: Registration): void {
    this.failed.delete(nodeId);
    this.commit(registration).catch((error: unknown) => {
      // Other errors are rejections, such as that a later boot has been recorded.
      if (error instanceof PmError && error.code === 'UNAVAILABLE') this.failed.set(nodeId, registration);
    });
  }

  /** Skips nodes that have no session with this PM, because another node may have taken over their address. */
  retry(): void {
    for (const [nodeId, registration] of [...this.failed])
      if (this.nodeRegistry.sessionOf(nodeId) !== undefined) this.save(nodeId, registration);
  }
}
