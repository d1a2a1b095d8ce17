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
export interface CertifiedKey {
  readonly certificate: string;
  readonly key: string;
}

const DAY_MS = 86_400_000;
/** Certificates begin a day early: clocks of machines differ, most of all before they have found their time server. */
const BACKDATED_MS = DAY_MS;
/** The authority's own certificate is never renewed, so it has to outlive the machines. */
const AUTHORITY_MS = 30 * 365 * DAY_MS;
/**
 * The authority is valid from this date at the latest, and for its full lifetime after it. So a cluster that was founded with a wrong clock
 * still trusts its authority once the clock is corrected.
 */
const AUTHORITY_EPOCH_MS = Date.UTC(2025, 0, 1);
const MEMBER_MS = 365 * DAY_MS;
export const MARK_BYTES = 16;

export async function makeAuthority(nowMs: number): Promise<CertifiedKey> {
  const { publicKey, privateKey } = newKeys();
  const { writeCertificate } = await import('./certificate.js');
  const certificate = writeCertificate({
    // Two clusters' authorities of one name would be tried for each other's certificates.
    subject: `Talus cluster ${randomBytes(8).toString('hex')}`,
    subjectKey: publicKey,
    authorityKey: privateKey,
    fromMs: Math.min(nowMs - BACKDATED_MS, AUTHORITY_EPOCH_MS),
    untilMs: Math.max(nowMs, AUTHORITY_EPOCH_MS) + AUTHORITY_MS,
  });
  return { certificate, key: pemOf(privateKey) };
}

/** Issues a certificate with a new key to the node that is called `name`. */
export async function issueCertificate(
  authority: CertifiedKey,
  name: string,
  nowMs: number,
): Promise<CertifiedKey> {
  const { publicKey, privateKey } = newKeys();
  const { writeCertificate } = await import('./certificate.js');
  const certificate = writeCertificate({
    subject: name,
    dnsName: MEMBER_NAME,
    subjectKey: publicKey,
    authority: new X509Certificate(authority.certificate),
    authorityKey: createPrivateKey(authority.key),
    fromMs: nowMs - BACKDATED_MS,
    untilMs: nowMs + MEMBER_MS,
  });
  return { certificate, key: pemOf(privateKey) };
}

/** True when a third of the certificate's life or less is left, or if it is not valid yet: it was issued while the clock was ahead. */
export function isToBeRenewed(certificate: string | Buffer, nowMs: number): boolean {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const [fromMs, untilMs] = [Date.parse(validFrom), Date.parse(validTo)];
  return nowMs < fromMs || (untilMs - nowMs) * 3 <= untilMs - fromMs;
}

/** A short fingerprint in tickets: the first half of the SHA-256 of the authority's certificate. */
export function markOf(certificate: string | Buffer): Buffer {
  const { fingerprint256 } = new X509Certificate(certificate);
  return Buffer.from(fingerprint256.replaceAll(':', ''), 'hex').subarray(0, MARK_BYTES);
}

/** Derives a secret that all holders of the authority's key share. `use` gives each purpose a secret of its own. */
export function secretOf(authorityKey: string, use: string): Buffer {
  const { d } = createPrivateKey(authorityKey).export({ format: 'jwk' });
  return Buffer.from(hkdfSync('sha256', Buffer.from(d!, 'base64url'), '', `talus ${use}`, 32));
}

function newKeys(): { readonly publicKey: KeyObject; readonly privateKey: KeyObject } {
  return generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
}

function pemOf(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }) as string;
}
