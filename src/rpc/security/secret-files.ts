/**
 * Lets the cluster token and the certificates be changed in a running cluster: their files are read again every few seconds.
 *
 * What can't be used (no file, no token in it, a key without its certificate) changes nothing and is logged once: a process never loses
 * the secrets that it had.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { decodeText } from '../../runtime/config-parsing.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Security, TlsIdentity } from './credentials.js';

const POLL_INTERVAL_MS = 2000;

export interface SecretFiles {
  /** Undefined when the token has no file, and stays. */
  readonly clusterTokenFile?: string | undefined;
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
}

/** Follows the files, and returns a function that ends it. */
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

/** Calls `look` every few seconds, and returns a function that stops this. An error is logged once, with the message `errorMessage`. */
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

/** Short digests that let an operator compare the tokens of all processes without seeing them. The first is that of the token which this process sends. */
function tokenFingerprints(text: string): string {
  const fingerprints = text
    .split(/\r?\n/)
    .map((token) => createHash('sha256').update(token).digest('hex').slice(0, 8));
  return fingerprints.join(' ');
}
