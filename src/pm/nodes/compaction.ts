/**
 * Implements the admin API's streaming `Compact` call (`talus compact`) in the placement manager (PM). Nodes
 * are compacted one at a time, so that at most one replica of each slot competes with a compaction for its
 * disk. A node that fails is reported, and the remaining nodes are still compacted.
 */
import { type handleServerStreamingCall, status } from '@grpc/grpc-js';
import type { NodeInfo } from '../../cluster/topology.js';
import type { CompactRequest, CompactResponse } from '../../rpc/admin/admin-wire.js';
import { grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { type CompactionProgress, compactNode } from '../../rpc/services/storage-service.js';
import { PmError } from '../errors.js';
import { type ProgressStream, type StreamingCallDeps, streamingHandler } from '../services/streaming-call.js';
import { findNodeByNameOrId, type NamedNode } from './node-lookup.js';

type Target = Pick<NodeInfo, 'nodeId' | 'name' | 'host' | 'peerPort'>;

export interface ClusterCompactionDeps {
  state(): { readonly nodes: readonly Target[]; readonly removedNodes: readonly NamedNode[] };
  isDown(nodeId: number): boolean;
  compactNode(node: Target): AsyncIterable<CompactionProgress>;
}

const NO_PROGRESS: CompactionProgress = { bytesBefore: 0, bytes: 0, retainsBackupLog: false, done: false };

export function compactHandler(
  deps: StreamingCallDeps,
): handleServerStreamingCall<CompactRequest, CompactResponse> {
  const { manager, security } = deps;
  const compaction = new ClusterCompaction({
    state: () => manager.state(),
    // A new PM leader has not heard from the nodes yet.
    isDown: (nodeId) => !manager.isAwaitingReports && !manager.nodeRegistry.isAlive(nodeId),
    compactNode: ({ host, peerPort }) => compactNode(hostPort(host, peerPort), security),
  });
  return streamingHandler<CompactRequest, CompactResponse>(deps, {
    name: 'Compact',
    hasResults: ({ done }) => done,
    run: ({ node }, stream) => compaction.run(node, stream),
  });
}

export class ClusterCompaction {
  /** The call that is running, and the name of its current node. */
  private running: { readonly stream: ProgressStream<CompactResponse>; readonly name: string } | undefined;

  constructor(private readonly deps: ClusterCompactionDeps) {}

  /** An empty `nodeRef` selects all nodes. Rejects with a `PmError` if the compaction cannot start. */
  async run(nodeRef: string, stream: ProgressStream<CompactResponse>): Promise<void> {
    const { deps, running } = this;
    const state = deps.state();
    const isAlive = (nodeId: number): boolean => !deps.isDown(nodeId);
    const targets = nodeRef === '' ? state.nodes : [findNodeByNameOrId(state, nodeRef, 'alive', isAlive)];
    if (targets.length === 0) throw new PmError('FAILED_PRECONDITION', 'the cluster has no nodes');
    if (running !== undefined && !running.stream.isCancelled())
      throw new PmError(
        'FAILED_PRECONDITION',
        `a compaction is already running on ${running.name}; wait for it to finish`,
      );
    try {
      for (const [at, node] of targets.entries()) {
        if (stream.isCancelled()) return;
        const { nodeId, name } = node;
        this.running = { stream, name };
        const report = (progress: CompactionProgress, error = ''): void => {
          const counts = { nodes: targets.length, nodesDone: progress.done ? at + 1 : at };
          stream.report({ nodeId, name, ...counts, ...progress, error });
        };
        const error = await this.compact(node, report, stream);
        if (error !== undefined) report({ ...NO_PROGRESS, done: true }, error);
      }
    } finally {
      if (this.running?.stream === stream) this.running = undefined;
    }
  }

  /** Compacts one node. Resolves with the reason if that fails. */
  private async compact(
    node: Target,
    report: (progress: CompactionProgress) => void,
    stream: ProgressStream<CompactResponse>,
  ): Promise<string | undefined> {
    if (this.deps.isDown(node.nodeId)) return 'the node is down';
    try {
      for await (const progress of this.deps.compactNode(node)) {
        report(progress);
        if (progress.done || stream.isCancelled()) return undefined;
      }
      return 'the node stopped reporting progress before the compaction finished';
    } catch (error) {
      const { code } = error as { readonly code?: number };
      if (code !== status.UNAVAILABLE && code !== status.CANCELLED) return grpcErrorMessage(error);
      return `the node is down, or PM cannot reach it at ${hostPort(node.host, node.peerPort)}`;
    }
  }
}
