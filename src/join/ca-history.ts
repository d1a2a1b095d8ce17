/**
 * The CA history: a PEM file with two certificates for each past rotation, oldest first. One is the retired
 * CA's own certificate. The other is a cross-certificate, in which the retired CA signs its successor.
 *
 * Cross-certificates serve two purposes. Redis clients that still trust a retired CA can verify certificates
 * from the current one. They also prove to a node that missed a rotation that the new CA succeeds its own.
 */
import { X509Certificate } from 'node:crypto';
import { type CertificateAndKey, crossSign, splitCertificates } from './certificate-authority.js';

/** A node that has missed more rotations than this cannot catch up automatically. */
const ROTATIONS_MAX = 32;

export async function appendToHistory(
  history: string,
  retired: CertificateAndKey,
  successor: CertificateAndKey,
): Promise<string> {
  const kept = splitCertificates(history).slice(-2 * (ROTATIONS_MAX - 1));
  return kept.join('') + retired.certificate + (await crossSign(retired, successor.certificate));
}

/** Returns the cross-certificates, oldest first. */
export function crossCertificates(history: string): readonly X509Certificate[] {
  return splitCertificates(history).filter(({ subject, issuer }) => subject !== issuer);
}

/** Returns true if a chain of one or more cross-certificates leads from the CA `ancestor` to the CA `ca`. */
export function isSuccessor(ca: string, ancestor: string, history: string): boolean {
  const ancestorKey = new X509Certificate(ancestor).publicKey;
  let key = ancestorKey;
  for (const cross of crossCertificates(history)) if (cross.verify(key)) key = cross.publicKey;
  return !key.equals(ancestorKey) && key.equals(new X509Certificate(ca).publicKey);
}
