/** Runs the commands of a table restore (`bulk-load/steps.ts`) in the slots that this node leads. */
import { isReadStep, validateLoadCommand } from '../../bulk-load/steps.js';
import type { Reply } from '../../resp/reply.js';
import type { LoadHandler } from '../../rpc/services/restore-service.js';
import { type LoadCommand, parseLoadStep } from '../../slot/model/internal-commands.js';
import { decodeInterval } from '../../slot/model/range-records.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import type { NodeSlot } from '../node-slot.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface LoadHandlerDeps {
  readonly replicas: { get(groupId: number): NodeSlot | undefined };
  publishedTopology(): TopologyView;
  monotonicMs(): number;
}

const TIMEOUT_MS = 20_000;

/** `getNode` returns undefined until the node is open. */
export function createLoadHandler(getNode: () => LoadHandlerDeps | undefined): LoadHandler {
  let requestCount = 0;
  return async ({ groupId, expectedRange, step, restoreId, keys, values }) => {
    const node = getNode();
    const slot = node?.replicas.get(groupId);
    if (node === undefined || !slot?.isLeader || !isLoadable(node.publishedTopology(), slot))
      return { outcome: 'notLeader', result: '', proposalBytesMax: 0 };
    const command: LoadCommand = { kind: 'load', step: parseLoadStep(step), restoreId, keys, values };
    validateLoadCommand(command);
    const request = {
      session: `restore:${++requestCount}`,
      kind: isReadStep(command) ? 'read' : 'write',
      allowFollowerRead: false,
      body: internalBatch(command),
      expectedRange: expectedRange.length === 0 ? undefined : decodeInterval(expectedRange),
      deadlineMs: node.monotonicMs() + TIMEOUT_MS,
    } as const;
    const outcome = await new Promise<Outcome<Reply>>((done) => slot.execute({ ...request, done }, 0));
    const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
    return {
      outcome: outcome.kind === 'rejected' ? outcome.reason : outcome.kind,
      result: reply?.kind === 'latin1' ? reply.text : '',
      proposalBytesMax: slot.settings.raft.proposalBytesMax,
    };
  };
}

/** Excludes the slot that holds PM's metadata. */
function isLoadable(view: TopologyView, { descriptor }: NodeSlot): boolean {
  return view.tableById(descriptor.tableId) !== undefined;
}
