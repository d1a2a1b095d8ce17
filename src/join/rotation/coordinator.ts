/**
 * Coordinates a CA rotation: checks its prerequisites, and takes the reachable members through its phases
 * (`trust-state.ts`). The coordinator has no state of its own, so any member can resume a rotation.
 */
import { grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import { pause } from '../../runtime/env.js';
import type { ClusterView, Member, TrustExchange } from './trust-exchange.js';
import { createRotation, isSamePhase, PHASE, type TrustState } from './trust-state.js';

export type Progress = (text: string) => void;

const PHASE_RESULTS: Readonly<Record<number, string>> = {
  [PHASE.trustNewCa]: 'the nodes trust both the old and the new CA',
  [PHASE.useNewCa]: 'the nodes use certificates from the new CA',
  [PHASE.revokeOldCa]: 'the old CA is revoked, and its connections are closed',
  [PHASE.useNewToken]: 'the nodes use the new cluster token',
  [PHASE.complete]: 'the old cluster token is revoked',
};
const RETRY_DELAY_MS = 1000;
/** Long enough for a failed node to be detected, or for a new node's key to be pinned. */
const PHASE_TIMEOUT_MS = 30_000;

/** Starts a rotation, or resumes the one in progress. Rejects with a one-line error for the operator. */
export async function rotate(exchange: TrustExchange, progress: Progress): Promise<void> {
  const { cluster, security, env } = exchange.options;
  await checkPrerequisites(exchange);
  // Another member may have started a rotation that this node has not seen.
  const { state } = await spreadState(exchange);
  if (state.phase === PHASE.complete) {
    if (security.tokens.length > 1)
      throw new Error('cannot rotate the CA: cluster-token-file has two tokens; finish that rotation first');
    const memberIds = cluster.members().map(({ nodeId }) => nodeId);
    await exchange.local.adopt(await createRotation(state, memberIds, env.wallMs()), state);
  } else progress('resuming an interrupted rotation');
  const { memberIds } = await exchange.local.state();
  const members = cluster.members().filter(({ nodeId }) => memberIds.includes(nodeId));
  progress(`the new credentials are given to: ${members.map(describe).join(', ')}`);
  await finishRotation(exchange, progress);
  for (const member of members.filter(({ nodeId }) => !cluster.isReachable(nodeId)))
    progress(
      exchange.options.keys.pinnedKey(member.nodeId) === undefined
        ? `${describe(member)} is down and this node has no member key for it; if it does not reconnect when it returns, see "Rotate the CA" in docs/guides/security.md`
        : `${describe(member)} is down, and will receive the new credentials when it returns`,
    );
}

/** Runs the remaining phases of the rotation in progress. */
export async function finishRotation(exchange: TrustExchange, progress: Progress): Promise<void> {
  for (;;) {
    const { state, certificates } = await spreadState(exchange).catch((error: Error) => {
      throw new Error(`the rotation is incomplete, and continues once this is resolved: ${error.message}`);
    });
    progress(`step ${state.phase} of ${PHASE.complete}: ${PHASE_RESULTS[state.phase]}`);
    if (state.phase === PHASE.complete) return;
    await exchange.local.adopt({ ...state, phase: state.phase + 1, memberCertificates: certificates }, state);
  }
}

async function checkPrerequisites(exchange: TrustExchange): Promise<void> {
  const { cluster, keys } = exchange.options;
  const reason = cluster.unsupportedReason() ?? missingMajority(cluster, cluster.members());
  if (reason !== undefined) throw new Error(`cannot rotate the CA: ${reason}`);
  if (keys.rotation !== undefined) return;
  const verify = (member: Member): Promise<void> =>
    exchange.verifyKey(member).catch((error: unknown) => {
      throw new Error(`cannot rotate the CA: ${describeFailure(member, error)}`);
    });
  await Promise.all(reachablePeers(cluster, cluster.members()).map(verify));
}

/**
 * Exchanges states until all reachable members, which must be a majority, have the same state as this node.
 * Returns that state and the fingerprints of the members' certificates.
 */
async function spreadState(
  exchange: TrustExchange,
): Promise<{ readonly state: TrustState; readonly certificates: readonly string[] }> {
  const { cluster, security, env } = exchange.options;
  let deadlineMs = env.monotonicMs() + PHASE_TIMEOUT_MS;
  for (;;) {
    const state = await exchange.local.state();
    const members = cluster.members().filter(({ nodeId }) => state.memberIds.includes(nodeId));
    let failure = missingMajority(cluster, members);
    const sync = async (member: Member): Promise<readonly string[]> => {
      try {
        const reply = await exchange.sync(member);
        if (isSamePhase(reply.state, state)) return reply.certificates;
        throw new Error('it has credentials from a different rotation');
      } catch (error) {
        failure ??= describeFailure(member, error);
        return [];
      }
    };
    const certificates = (await Promise.all(reachablePeers(cluster, members).map(sync))).flat();
    if (failure === undefined)
      return { state, certificates: [...certificates, ...security.connections.ownFingerprints] };
    // Another coordinator may be advancing the rotation, and the timeout applies to each phase.
    if (!isSamePhase(await exchange.local.state(), state)) deadlineMs = env.monotonicMs() + PHASE_TIMEOUT_MS;
    if (env.monotonicMs() > deadlineMs) throw new Error(failure);
    await pause(env, RETRY_DELAY_MS);
  }
}

function reachablePeers(cluster: ClusterView, members: readonly Member[]): readonly Member[] {
  return members.filter(({ nodeId }) => nodeId !== cluster.nodeId() && cluster.isReachable(nodeId));
}

function missingMajority(cluster: ClusterView, members: readonly Member[]): string | undefined {
  const down = members.filter(({ nodeId }) => !cluster.isReachable(nodeId));
  if (down.length * 2 < members.length) return undefined;
  return `a majority of the nodes must be up; start or remove ${down.map(describe).join(', ')}`;
}

function describeFailure(member: Member, error: unknown): string {
  return `${describe(member)}: ${grpcErrorMessage(error)}`;
}

function describe({ name, nodeId }: Member): string {
  return `${name} (${nodeId})`;
}
