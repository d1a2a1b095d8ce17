/** The effects of DEBUG on the process that gets it. */

import type { NodeView } from '../../commands/server/session.js';
import type { Log } from '../../runtime/env.js';
import type { Node } from '../node.js';

/** Blocks this thread: no timer, no socket and no message of a peer is served. */
export function blockThread(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** `node`: undefined while its data is being opened. */
export function debugTools(node: () => Node | undefined, log: Log): NodeView['debug'] {
  return {
    log: (message) => log.warn('DEBUG LOG', { message }),
    async reload() {
      await node()?.checkpointer.runRound();
      for (const { state } of node()?.replicas.all ?? []) state.evict(0);
    },
    setActiveExpiry(isOn) {
      const loadedNode = node();
      if (loadedNode !== undefined) loadedNode.replicas.expiryPacer.isEnabled = isOn;
    },
  };
}

/** The setting `enable-debug-command`: DEBUG is open to no client, to those on this machine, or to all. */
export type DebugCommandSetting = 'no' | 'local' | 'yes';
