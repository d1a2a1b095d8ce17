/**
 * Applies the phases of a CA rotation to one node. Each phase is first stored, then written to the node's
 * credential files, and completes when the process has reloaded them (`rpc/security/secret-files.ts`). After
 * a crash, the stored phase is written again.
 */
import { X509Certificate } from 'node:crypto';
import type { Security } from '../../rpc/security/credentials.js';
import { type Env, pause } from '../../runtime/env.js';
import {
  caHistoryFile,
  credentialFilesMutex,
  type ManagedFiles,
  Mutex,
  readOptionalText,
  readSigningCa,
  readText,
  reissueCertificate,
  replaceFile,
} from '../credential-files.js';
import type { MemberKeys } from './member-keys.js';
import {
  isSameCa,
  isSamePhase,
  PHASE,
  phaseCredentials,
  supersedes,
  type TrustState,
} from './trust-state.js';

export interface LocalTrustOptions {
  readonly files: ManagedFiles & { readonly clusterTokenFile: string };
  readonly keys: MemberKeys;
  readonly security: Security;
  readonly env: Env;
  /** Returns the IDs of this node and of the members whose keys it has pinned. */
  knownMemberIds(): readonly number[];
}

const RELOAD_POLL_MS = 50;
const RELOAD_TIMEOUT_MS = 10_000;

export class LocalTrust {
  private readonly mutex = new Mutex();
  /** The stored rotation state, once the process is using it. */
  private installed: TrustState | undefined;

  constructor(private readonly options: LocalTrustOptions) {}

  /** Returns the state that the process is using. */
  state(): Promise<TrustState> {
    return this.mutex.run(() => this.installStored());
  }

  /**
   * Adopts `next` if it supersedes the node's state, and returns the resulting state. With `expected`, it does
   * so only if the node is still in that state.
   */
  adopt(next: TrustState, expected?: TrustState): Promise<TrustState> {
    return this.mutex.run(async () => {
      const current = await this.installStored();
      if (!supersedes(next, current) || (expected !== undefined && !isSamePhase(expected, current)))
        return current;
      await this.options.keys.storeRotation(next, !isSameCa(next, current));
      return this.installStored();
    });
  }

  private async installStored(): Promise<TrustState> {
    const { keys, env } = this.options;
    const { rotation } = keys;
    if (rotation === undefined) return this.readCompleteState();
    if (rotation === this.installed) return rotation;
    // The certificates come first, so that the new token is never sent while the old CA is trusted.
    await this.installCertificates(rotation);
    await this.installTokens(phaseCredentials(rotation).tokens);
    if (rotation.phase === PHASE.complete) await keys.clearRotation();
    this.installed = rotation;
    env.log.info('completed a phase of the CA rotation', { phase: rotation.phase, of: PHASE.complete });
    return rotation;
  }

  private async readCompleteState(): Promise<TrustState> {
    const { files, security, knownMemberIds } = this.options;
    return {
      phase: PHASE.complete,
      ca: await readSigningCa(files),
      token: security.tokens[0]!,
      history: await readOptionalText(caHistoryFile(files.tlsCaFile)),
      memberIds: knownMemberIds(),
      memberCertificates: [],
    };
  }

  private async installCertificates(state: TrustState): Promise<void> {
    const { files, security, env } = this.options;
    const { signer, trusted } = phaseCredentials(state);
    const { publicKey } = new X509Certificate(signer.certificate);
    const isFromSigner = (pem: string | Buffer): boolean => new X509Certificate(pem).verify(publicKey);
    await credentialFilesMutex.run(async () => {
      // The history is extended when the new CA starts signing, because Redis clients receive its chain.
      if (state.phase >= PHASE.useNewCa) await updateFile(caHistoryFile(files.tlsCaFile), state.history);
      // The CA file must contain the certificate for the key file at every step, in case the node crashes.
      const { certificate: current } = await readSigningCa(files);
      await updateFile(files.tlsCaFile, trusted.includes(current) ? trusted : trusted + current);
      await updateFile(files.tlsCaKeyFile, signer.key);
      if (!isFromSigner(await readText(files.tlsCertFile)))
        await reissueCertificate(files, signer, env.wallMs());
      await updateFile(files.tlsCaFile, trusted);
    });
    await this.waitForReload(
      () => security.tls!.ca.toString() === trusted && isFromSigner(security.tls!.cert),
    );
    if (state.phase < PHASE.revokeOldCa) return;
    const closed = security.connections.restrictTo(trusted, state.memberCertificates);
    if (closed > 0) env.log.info('closed connections that used a revoked CA', { connections: closed });
  }

  private async installTokens(tokens: readonly string[]): Promise<void> {
    const { files, security } = this.options;
    await updateFile(files.clusterTokenFile, `${tokens.join('\n')}\n`);
    await this.waitForReload(() => security.tokens.join() === tokens.join());
  }

  private async waitForReload(isReloaded: () => boolean): Promise<void> {
    const { env } = this.options;
    const deadlineMs = env.monotonicMs() + RELOAD_TIMEOUT_MS;
    while (!isReloaded()) {
      if (env.monotonicMs() > deadlineMs)
        throw new Error('the node did not reload its credential files; see its log for the reason');
      await pause(env, RELOAD_POLL_MS);
    }
  }
}

async function updateFile(path: string, text: string): Promise<void> {
  if ((await readOptionalText(path)) !== text) await replaceFile(path, text);
}
