/**
 * The state that nodes exchange during a CA rotation, and the rules that order two states.
 *
 * A rotation has five phases. Nodes in adjacent phases can connect to each other, so the coordinator starts a
 * phase only when every reachable node has completed the previous one. The new cluster token is first sent
 * after the old CA has been revoked. Otherwise a server with a certificate from the old CA could receive it.
 */
import { randomBytes } from 'node:crypto';
import { appendToHistory, isSuccessor } from '../ca-history.js';
import { type CertificateAndKey, createCa } from '../certificate-authority.js';

export const PHASE = {
  trustNewCa: 1,
  useNewCa: 2,
  revokeOldCa: 3,
  useNewToken: 4,
  complete: 5,
} as const;

export interface Secrets {
  readonly ca: CertificateAndKey;
  readonly token: string;
}

export interface TrustState extends Secrets {
  /** A value of `PHASE`. A cluster that is not being rotated is in the phase `complete`. */
  readonly phase: number;
  /** The secrets that are being replaced. They are required in every phase except `complete`. */
  readonly previous?: Secrets;
  /** The CA history (`join/ca-history.ts`), including the rotation to `ca`. */
  readonly history: string;
  /** The nodes that may receive the secrets. A node that registers during the rotation is not among them. */
  readonly memberIds: readonly number[];
  /**
   * Fingerprints of the members' own certificates. Open connections with these certificates survive the
   * revocation of the old CA, so that no request is interrupted.
   */
  readonly memberCertificates: readonly string[];
}

/** The contents of a node's files in one phase. */
export interface PhaseCredentials {
  readonly signer: CertificateAndKey;
  /** The trusted CA certificates, starting with the signer's. */
  readonly trusted: string;
  /** The accepted tokens, starting with the one that is sent. */
  readonly tokens: readonly string[];
}

const TOKEN_BYTES = 24;

/** Generates new secrets, and returns the first state of the rotation that replaces `current`. */
export async function createRotation(
  current: TrustState,
  memberIds: readonly number[],
  nowMs: number,
): Promise<TrustState> {
  const ca = await createCa(nowMs);
  return {
    phase: PHASE.trustNewCa,
    ca,
    token: randomBytes(TOKEN_BYTES).toString('base64url'),
    previous: { ca: current.ca, token: current.token },
    history: await appendToHistory(current.history, current.ca, ca),
    memberIds,
    memberCertificates: [],
  };
}

export function phaseCredentials({ phase, ca, token, previous }: TrustState): PhaseCredentials {
  if (phase === PHASE.complete) return { signer: ca, trusted: ca.certificate, tokens: [token] };
  const old = previous!;
  const tokens = phase < PHASE.useNewToken ? [old.token, token] : [token, old.token];
  if (phase === PHASE.trustNewCa)
    return { signer: old.ca, trusted: old.ca.certificate + ca.certificate, tokens };
  const trusted = phase === PHASE.useNewCa ? ca.certificate + old.ca.certificate : ca.certificate;
  return { signer: ca, trusted, tokens };
}

export function isSameCa(a: TrustState, b: TrustState): boolean {
  return a.ca.certificate === b.ca.certificate;
}

export function isSamePhase(a: TrustState, b: TrustState): boolean {
  return isSameCa(a, b) && a.phase === b.phase;
}

/**
 * Returns true if a node in the state `current` must adopt `next`. Once a node has revoked a CA, it adopts
 * only successors of its own CA, so the key of a revoked CA cannot be used to start a rotation.
 */
export function supersedes(next: TrustState, current: TrustState): boolean {
  if (isSameCa(next, current)) return next.phase > current.phase;
  const succeeds = ({ ca }: Secrets): boolean =>
    isSuccessor(next.ca.certificate, ca.certificate, next.history);
  if (succeeds(current)) return true;
  if (current.phase >= PHASE.revokeOldCa || !succeeds(current.previous!)) return false;
  // Two nodes have started rotations from the same CA. The one that has made more progress wins.
  if (next.previous?.ca.certificate !== current.previous!.ca.certificate) return true;
  return next.phase === current.phase
    ? next.ca.certificate > current.ca.certificate
    : next.phase > current.phase;
}
