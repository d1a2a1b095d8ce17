/**
 * The cluster's own certificate authority: `talus init` makes it, and every node that has its key issues and renews its own certificate.
 *
 * Each node has the key, as each has the cluster token and a copy of the data: so no machine is special, and new ones can join whichever is
 * lost. The authority signs nothing but this cluster's certificates. They name the cluster and no address (rpc/security/credentials.ts), so that a node
 * whose address changes needs no other.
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

/** In PEM. */
export interface CertificateAndKey {
  readonly certificate: string;
  readonly key: string;
}

const DAY_MS = 86_400_000;
/** Certificates begin a day early: clocks of machines differ, most of all before they have found their time server. */
const BACKDATED_MS = DAY_MS;
/** The authority's own certificate is never renewed, so it has to outlive the machines. */
const CA_LIFETIME_MS = 30 * 365 * DAY_MS;
/**
 * The authority is valid from this date at the latest, and for its full lifetime after it. So a cluster that was founded with a wrong clock
 * still trusts its authority once the clock is corrected.
 */
const CA_EPOCH_MS = Date.UTC(2025, 0, 1);
const NODE_CERTIFICATE_LIFETIME_MS = 365 * DAY_MS;
export const FINGERPRINT_BYTES = 16;

export async function createCa(nowMs: number): Promise<CertificateAndKey> {
  const { publicKey, privateKey } = generateKeyPair();
  const { createCertificate } = await import('./certificate.js');
  const certificate = createCertificate({
    // Two clusters' authorities of one name would be tried for each other's certificates.
    subject: `Talus cluster ${randomBytes(8).toString('hex')}`,
    subjectKey: publicKey,
    authorityKey: privateKey,
    fromMs: Math.min(nowMs - BACKDATED_MS, CA_EPOCH_MS),
    untilMs: Math.max(nowMs, CA_EPOCH_MS) + CA_LIFETIME_MS,
  });
  return { certificate, key: exportKeyPem(privateKey) };
}

/** Issues a certificate with a new key to the node that is called `name`. */
export async function issueCertificate(
  ca: CertificateAndKey,
  name: string,
  nowMs: number,
): Promise<CertificateAndKey> {
  const { publicKey, privateKey } = generateKeyPair();
  const { createCertificate } = await import('./certificate.js');
  const certificate = createCertificate({
    subject: name,
    dnsName: MEMBER_NAME,
    subjectKey: publicKey,
    ca: new X509Certificate(ca.certificate),
    authorityKey: createPrivateKey(ca.key),
    fromMs: nowMs - BACKDATED_MS,
    untilMs: nowMs + NODE_CERTIFICATE_LIFETIME_MS,
  });
  return { certificate, key: exportKeyPem(privateKey) };
}

/** True when a third of the certificate's life or less is left, or if it is not valid yet: it was issued while the clock was ahead. */
export function needsRenewal(certificate: string | Buffer, nowMs: number): boolean {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const [fromMs, untilMs] = [Date.parse(validFrom), Date.parse(validTo)];
  return nowMs < fromMs || (untilMs - nowMs) * 3 <= untilMs - fromMs;
}

/** A short fingerprint in tickets: the first half of the SHA-256 of the authority's certificate. */
export function caFingerprint(certificate: string | Buffer): Buffer {
  const { fingerprint256 } = new X509Certificate(certificate);
  return Buffer.from(fingerprint256.replaceAll(':', ''), 'hex').subarray(0, FINGERPRINT_BYTES);
}

/** Derives a secret that all holders of the authority's key share. `use` gives each purpose a secret of its own. */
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
