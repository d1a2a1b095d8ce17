/** The parts of a node that the consistency check uses. */
import type { Env } from '../../env.js';
import type { PeerTransport } from '../../rpc/transport.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { Replicas } from '../replicas/replicas.js';
import type { NodeSettings } from '../world/settings.js';
import type { TopologyView } from '../world/topology.js';

export interface CheckerDeps {
  readonly env: Env;
  readonly engine: Engine;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly replicas: Pick<Replicas, 'all' | 'get' | 'shut' | 'diskLow'>;
  readonly node: {
    readonly settings: Pick<NodeSettings, 'verify' | 'router'>;
    readonly stopping: boolean;
    topology(): Pick<TopologyView, 'featureLevel' | 'desired'>;
    isReachable(nodeId: number): boolean;
  };
  readonly fatal: (why: unknown) => void;
}
