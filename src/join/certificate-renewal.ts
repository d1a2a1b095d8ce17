/**
 * Automatic certificate renewal: replaces a process's own TLS certificate before it expires, if the CA key is
 * configured. Certificates that Talus did not issue are never touched.
 */
import { X509Certificate } from 'node:crypto';
import { pollFile } from '../rpc/security/secret-files.js';
import type { Env } from '../runtime/env.js';
import { needsRenewal, splitCertificates } from './certificate-authority.js';
import {
  type CertificateFiles,
  credentialFilesMutex,
  hasCaKey,
  isIssuedByTalus,
  readSigningCa,
  readText,
  reissueCertificate,
} from './credential-files.js';

/** The check is frequent because a clock correction can invalidate the certificate at any moment. */
const CHECK_INTERVAL_MS = 10_000;

/**
 * Renews the certificate if it is due or its CA has been replaced, and returns true if it did. A process calls
 * this before it first loads the files, because the certificate may have expired during a long downtime.
 */
export async function renewCertificate(files: CertificateFiles, nowMs: number): Promise<boolean> {
  if (!hasCaKey(files)) return false;
  return credentialFilesMutex.run(async () => {
    const current = new X509Certificate(await readText(files.tlsCertFile));
    if (!isIssuedByTalus(current)) return false;
    const trusted = splitCertificates(await readText(files.tlsCaFile));
    const isTrusted = trusted.some(({ publicKey }) => current.verify(publicKey));
    if (isTrusted && !needsRenewal(current.toString(), nowMs)) return false;
    const ca = await readSigningCa(files);
    // A clock that is earlier than the start of the CA's validity must be wrong, and would replace a good
    // certificate with an expired one.
    if (nowMs < Date.parse(new X509Certificate(ca.certificate).validFrom)) return false;
    await reissueCertificate(files, ca, nowMs);
    return true;
  });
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
