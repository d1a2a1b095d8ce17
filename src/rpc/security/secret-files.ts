/**
 * Hot reloading of the cluster token and the TLS certificates. Their files are polled every few seconds, so
 * that secrets can be rotated in a running cluster.
 *
 * Unusable contents, such as a missing file, an empty token or a key that does not match its certificate, are
 * ignored and logged once. The process keeps its previous secrets.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { decodeText } from '../../runtime/config-parsing.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Security, TlsIdentity } from './credentials.js';

const POLL_INTERVAL_MS = 2000;

export interface SecretFiles {
  /** Undefined if the token was not given as a file, in which case it never changes. */
  readonly clusterTokenFile?: string | undefined;
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
}

/** Starts watching the files, and returns a function that stops watching. */
export function watchSecretFiles(files: SecretFiles, security: Security, env: Env): () => void {
  const { clusterTokenFile, tlsCertFile: cert, tlsKeyFile: key, tlsCaFile: ca } = files;
  const stopCallbacks: (() => void)[] = [];
  if (clusterTokenFile !== undefined) stopCallbacks.push(watchToken(clusterTokenFile, security, env));
  if (cert !== undefined && key !== undefined && ca !== undefined)
    stopCallbacks.push(watchCertificates({ cert, key, ca }, security, env));
  return () => {
    for (const stop of stopCallbacks) stop();
  };
}

function watchToken(file: string, security: Security, env: Env): () => void {
  return pollFile(env, 'cannot reload the cluster token; keeping the current one', file, async () => {
    const text = decodeText(await readFile(file)).trim();
    if (security.renewToken(text))
      env.log.info('cluster token changed', { file, tokens: tokenFingerprints(text) });
  });
}

function watchCertificates(
  files: Readonly<Record<keyof TlsIdentity, string>>,
  security: Security,
  env: Env,
): () => void {
  const read = async (file: string): Promise<Buffer> => Buffer.from(decodeText(await readFile(file)));
  return pollFile(env, 'cannot reload the certificates; keeping the current ones', files.cert, async () => {
    const [ca, cert, key] = await Promise.all([read(files.ca), read(files.cert), read(files.key)]);
    if (!security.renewCertificates({ ca, cert, key })) return;
    env.log.info('certificates changed', { file: files.cert, until: new X509Certificate(cert).validTo });
  });
}

/**
 * Calls `poll` periodically, and returns a function that stops the polling. A repeated error is logged only
 * once, with `errorMessage`.
 */
export function pollFile(
  env: Env,
  errorMessage: string,
  file: string,
  poll: () => Promise<void>,
  intervalMs = POLL_INTERVAL_MS,
): () => void {
  let lastError = '';
  let timer: Timer | undefined;
  let stopped = false;
  const schedulePoll = (): void => {
    timer = env.after(intervalMs, async () => {
      try {
        await poll();
        lastError = '';
      } catch (error) {
        const reason = error instanceof Error ? error.message : String(error);
        if (reason !== lastError) env.log.warn(errorMessage, { file, why: reason });
        lastError = reason;
      }
      if (!stopped) schedulePoll();
    });
  };
  schedulePoll();
  return () => {
    stopped = true;
    timer?.cancel();
  };
}

/**
 * Returns short fingerprints of the tokens, so that an operator can compare them across processes without
 * revealing them. The first belongs to the token that this process sends.
 */
function tokenFingerprints(text: string): string {
  const fingerprints = text
    .split(/\r?\n/)
    .map((token) => createHash('sha256').update(token).digest('hex').slice(0, 8));
  return fingerprints.join(' ');
}
