/** The components of a node that the replica consistency check (`node/consistency/checker.ts`) depends on. */

import type { PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { Files } from '../../storage/files.js';
import type { NodeSettings } from '../config/settings.js';
import type { Replicas } from '../replicas/replicas.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface CheckerDeps {
  readonly env: Env;
  readonly engine: Engine;
  readonly files: Files;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly replicas: Pick<Replicas, 'all' | 'get' | 'quarantine' | 'diskLow'>;
  readonly node: {
    readonly settings: Pick<NodeSettings, 'verify' | 'router'>;
    readonly stopping: boolean;
    topology(): Pick<TopologyView, 'desired'>;
    isReachable(nodeId: number): boolean;
  };
  readonly fatal: (reason: unknown) => void;
}
