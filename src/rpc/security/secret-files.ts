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

const LOOK_EVERY_MS = 2000;

export interface SecretFiles {
  /** Undefined when the token has no file, and stays. */
  readonly clusterTokenFile?: string | undefined;
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
}

/** Follows the files, and returns a function that ends it. */
export function followSecretFiles(files: SecretFiles, security: Security, env: Env): () => void {
  const { clusterTokenFile, tlsCertFile: cert, tlsKeyFile: key, tlsCaFile: ca } = files;
  const ends: (() => void)[] = [];
  if (clusterTokenFile !== undefined) ends.push(followToken(clusterTokenFile, security, env));
  if (cert !== undefined && key !== undefined && ca !== undefined)
    ends.push(followCertificates({ cert, key, ca }, security, env));
  return () => {
    for (const end of ends) end();
  };
}

function followToken(file: string, security: Security, env: Env): () => void {
  return pollFile(env, 'the cluster token stays as it was', file, async () => {
    const text = decodeText(await readFile(file)).trim();
    if (security.renewToken(text)) env.log.info('cluster token changed', { file, tokens: marksOf(text) });
  });
}

function followCertificates(
  files: Readonly<Record<keyof TlsIdentity, string>>,
  security: Security,
  env: Env,
): () => void {
  const read = async (file: string): Promise<Buffer> => Buffer.from(decodeText(await readFile(file)));
  return pollFile(env, 'the certificates stay as they were', files.cert, async () => {
    const [ca, cert, key] = await Promise.all([read(files.ca), read(files.cert), read(files.key)]);
    if (!security.renewCertificates({ ca, cert, key })) return;
    env.log.info('certificates changed', { file: files.cert, until: new X509Certificate(cert).validTo });
  });
}

/** Calls `look` every few seconds, and returns a function that stops this. An error is logged once, with the message `asItWas`. */
export function pollFile(
  env: Env,
  asItWas: string,
  file: string,
  look: () => Promise<void>,
  everyMs = LOOK_EVERY_MS,
): () => void {
  let trouble = '';
  let timer: Timer | undefined;
  let ended = false;
  const lookLater = (): void => {
    timer = env.after(everyMs, async () => {
      try {
        await look();
        trouble = '';
      } catch (error) {
        const why = error instanceof Error ? error.message : String(error);
        if (why !== trouble) env.log.warn(asItWas, { file, why });
        trouble = why;
      }
      if (!ended) lookLater();
    });
  };
  lookLater();
  return () => {
    ended = true;
    timer?.cancel();
  };
}

/** Short digests that let an operator compare the tokens of all processes without seeing them. The first is that of the token which this process sends. */
function marksOf(text: string): string {
  const marks = text
    .split(/\r?\n/)
    .map((token) => createHash('sha256').update(token).digest('hex').slice(0, 8));
  return marks.join(' ');
}
