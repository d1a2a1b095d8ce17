/**
 * The cluster's built-in certificate authority (CA). `talus init` creates it, and every node that has its key
 * issues and renews its own certificate.
 *
 * Every node has the CA key, just as every node has the cluster token and replicas of the data. No node is
 * special, so new nodes can still join after any node is lost. The CA signs only this cluster's certificates.
 * They identify a cluster member rather than an address (`rpc/security/credentials.ts`), so a node keeps its
 * certificate when its address changes.
 */
import {
  createPrivateKey,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  randomBytes,
  X509Certificate,
} from 'node:crypto';
import { MEMBER_NAME } from '../rpc/security/credentials.js';
import type { CertificateOptions } from './certificate.js';

/** A certificate and its private key, in PEM format. */
export interface CertificateAndKey {
  readonly certificate: string;
  readonly key: string;
}

const DAY_MS = 86_400_000;
/**
 * Certificates are backdated by a day to tolerate clock skew, especially on machines that have not
 * synchronized their clocks yet.
 */
const BACKDATED_MS = DAY_MS;
/** The CA certificate is replaced only by `talus ca rotate`, so it must outlive the cluster. */
const CA_LIFETIME_MS = 30 * 365 * DAY_MS;
/**
 * The CA is valid from this date at the latest, and for at least its full lifetime after it. A cluster that
 * was created with a wrong clock therefore still trusts its CA once the clock is corrected.
 */
const CA_EPOCH_MS = Date.UTC(2025, 0, 1);
const NODE_CERTIFICATE_LIFETIME_MS = 365 * DAY_MS;
export const FINGERPRINT_BYTES = 16;

export async function createCa(nowMs: number): Promise<CertificateAndKey> {
  const { publicKey, privateKey } = generateKeyPair();
  const { createCertificate } = await import('./certificate.js');
  const certificate = createCertificate({
    // The name is random, because verifiers would confuse two clusters' CAs that had the same name.
    subject: `Talus cluster ${randomBytes(8).toString('hex')}`,
    usage: 'ca',
    subjectKey: publicKey,
    authorityKey: privateKey,
    fromMs: Math.min(nowMs - BACKDATED_MS, CA_EPOCH_MS),
    untilMs: Math.max(nowMs, CA_EPOCH_MS) + CA_LIFETIME_MS,
  });
  return { certificate, key: exportKeyPem(privateKey) };
}

/** Issues a certificate with a new key for the node named `name`. */
export function issueCertificate(
  ca: CertificateAndKey,
  name: string,
  nowMs: number,
): Promise<CertificateAndKey> {
  const untilMs = nowMs + NODE_CERTIFICATE_LIFETIME_MS;
  return issue(ca, nowMs, { subject: name, usage: 'member', names: [MEMBER_NAME], untilMs });
}

/** Issues the certificate that a node presents to Redis clients. `names` are host names and IP addresses. */
export function issueServerCertificate(
  ca: CertificateAndKey,
  subject: string,
  names: readonly string[],
  nowMs: number,
): Promise<CertificateAndKey> {
  return issue(ca, nowMs, { subject, usage: 'server', names, untilMs: nowMs + NODE_CERTIFICATE_LIFETIME_MS });
}

/** Issues a client certificate for an administrator. No server can use it. */
export function issueAdminCertificate(
  ca: CertificateAndKey,
  nowMs: number,
  untilMs: number,
): Promise<CertificateAndKey> {
  return issue(ca, nowMs, { subject: 'Talus administrator', usage: 'client', untilMs });
}

async function issue(
  ca: CertificateAndKey,
  nowMs: number,
  fields: Pick<CertificateOptions, 'subject' | 'usage' | 'names' | 'untilMs'>,
): Promise<CertificateAndKey> {
  const { publicKey, privateKey } = generateKeyPair();
  const { createCertificate } = await import('./certificate.js');
  const certificate = createCertificate({
    ...fields,
    subjectKey: publicKey,
    ca: new X509Certificate(ca.certificate),
    authorityKey: createPrivateKey(ca.key),
    fromMs: nowMs - BACKDATED_MS,
  });
  return { certificate, key: exportKeyPem(privateKey) };
}

/** Returns a cross-certificate: the name and key of the CA `successor`, signed by `ca`. */
export async function crossSign(ca: CertificateAndKey, successor: string): Promise<string> {
  const { subject, publicKey, validFrom, validTo } = new X509Certificate(successor);
  const { createCertificate } = await import('./certificate.js');
  return createCertificate({
    subject: subject.replace(/^CN=/, ''),
    usage: 'ca',
    subjectKey: publicKey,
    ca: new X509Certificate(ca.certificate),
    authorityKey: createPrivateKey(ca.key),
    fromMs: Date.parse(validFrom),
    untilMs: Date.parse(validTo),
  });
}

/** Returns the certificates in a PEM text, in order. */
export function splitCertificates(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return blocks.map((block) => new X509Certificate(block));
}

/**
 * Returns true if at most a third of the certificate's lifetime remains, or if it is not valid yet because it
 * was issued while the clock was ahead.
 */
export function needsRenewal(certificate: string | Buffer, nowMs: number): boolean {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const [fromMs, untilMs] = [Date.parse(validFrom), Date.parse(validTo)];
  return nowMs < fromMs || (untilMs - nowMs) * 3 <= untilMs - fromMs;
}

/** Returns the CA fingerprint used in join tokens: the first half of the certificate's SHA-256 hash. */
export function caFingerprint(certificate: string | Buffer): Buffer {
  const { fingerprint256 } = new X509Certificate(certificate);
  return Buffer.from(fingerprint256.replaceAll(':', ''), 'hex').subarray(0, FINGERPRINT_BYTES);
}

/** Derives a secret that all holders of the CA key share. Each `purpose` yields a different secret. */
export function deriveSecret(caKey: string, purpose: string): Buffer {
  const { d } = createPrivateKey(caKey).export({ format: 'jwk' });
  return Buffer.from(hkdfSync('sha256', Buffer.from(d!, 'base64url'), '', `talus ${purpose}`, 32));
}

function generateKeyPair(): { readonly publicKey: KeyObject; readonly privateKey: KeyObject } {
  return generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
}

function exportKeyPem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }) as string;
}
