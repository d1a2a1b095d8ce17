/**
 * Automatic certificate renewal: replaces a process's own TLS certificate before it expires, if the CA key is
 * configured. Certificates that Talus did not issue are never touched.
 */
import { X509Certificate } from 'node:crypto';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { MEMBER_NAME } from '../rpc/security/credentials.js';
import { pollFile } from '../rpc/security/secret-files.js';
import { decodeText } from '../runtime/config-parsing.js';
import type { Env } from '../runtime/env.js';
import { issueCertificate, needsRenewal } from './certificate-authority.js';

export interface CertificateFiles {
  readonly tlsCertFile?: string | undefined;
  readonly tlsKeyFile?: string | undefined;
  readonly tlsCaFile?: string | undefined;
  readonly tlsCaKeyFile?: string | undefined;
}

/** The check is frequent because a clock correction can invalidate the certificate at any moment. */
const CHECK_INTERVAL_MS = 10_000;

/**
 * Renews the certificate if it is due, and returns true if it did. A process calls this before it first loads
 * the files, because the certificate may have expired during a long downtime.
 */
export async function renewCertificate(files: CertificateFiles, nowMs: number): Promise<boolean> {
  const { tlsCertFile, tlsKeyFile, tlsCaFile, tlsCaKeyFile } = files;
  if (!tlsCertFile || !tlsKeyFile || !tlsCaFile || !tlsCaKeyFile) return false;
  const read = async (file: string): Promise<string> => decodeText(await readFile(file));
  const current = new X509Certificate(await read(tlsCertFile));
  const isIssuedByTalus = current.subjectAltName?.includes(MEMBER_NAME) ?? false;
  if (!isIssuedByTalus || !needsRenewal(current.toString(), nowMs)) return false;
  const ca = { certificate: await read(tlsCaFile), key: await read(tlsCaKeyFile) };
  // A clock that is earlier than the start of the CA's validity must be wrong, and would replace a good
  // certificate with an expired one.
  if (nowMs < Date.parse(new X509Certificate(ca.certificate).validFrom)) return false;
  const next = await issueCertificate(ca, current.subject.replace(/^CN=/, ''), nowMs);
  const chain = next.certificate + ca.certificate;
  // A combined file is replaced atomically. With separate files, the reader retries until the key matches the
  // certificate.
  if (tlsCertFile === tlsKeyFile) await replaceFile(tlsCertFile, next.key + chain);
  else {
    await replaceFile(tlsKeyFile, next.key);
    await replaceFile(tlsCertFile, chain);
  }
  return true;
}

/**
 * Checks the certificate periodically, and returns a function that stops the checks.
 * `rpc/security/secret-files.ts` reloads the renewed files.
 */
export function startCertificateRenewal(files: CertificateFiles, env: Env): () => void {
  if (files.tlsCaKeyFile === undefined) return () => {};
  const renew = async (): Promise<void> => void (await renewCertificate(files, env.wallMs()));
  return pollFile(env, 'cannot renew the certificate', files.tlsCertFile ?? '', renew, CHECK_INTERVAL_MS);
}

async function replaceFile(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
  await rename(`${path}.new`, path);
}
