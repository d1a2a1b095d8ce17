/** The node's side of the DEBUG command: the subcommands that act on the process itself. */

import type { NodeView } from '../../commands/server/session.js';
import type { Log } from '../../runtime/env.js';
import type { Node } from '../node.js';

/** Blocks this thread, so that no timers, sockets or peer messages are served. */
export function blockThread(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Creates the operations behind DEBUG. `node` returns undefined while the node is loading its data. */
export function debugTools(node: () => Node | undefined, log: Log): NodeView['debug'] {
  return {
    log: (message) => log.warn('DEBUG LOG', { message }),
    async reload() {
      await node()?.checkpointer.runRound();
      for (const { state } of node()?.replicas.all ?? []) state.evict(0);
    },
    setActiveExpiry(isOn) {
      const loadedNode = node();
      if (loadedNode !== undefined) loadedNode.replicas.isActiveExpiryEnabled = isOn;
    },
  };
}

/**
 * Values of `enable-debug-command`, which allows DEBUG for no clients, for local clients only, or for all
 * clients.
 */
export type DebugCommandSetting = 'no' | 'local' | 'yes';
