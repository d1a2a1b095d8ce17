/**
 * A ticket: what a new machine needs to find the cluster, to know it from others, and to be let in.
 *
 *   t1_  base64url of: mark of the authority (16 bytes) | end, in minutes since 1970 (4) | proof (16) | addresses, with commas | checksum (4)
 *
 * The proof is a hash of the end under a secret that all nodes have (certificate-authority.ts): so each of them can make and check tickets, nothing has to
 * be kept, and a ticket serves for any number of machines until it ends.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { ADDRESS_PATTERN } from '../runtime/config-parsing.js';
import {
  type CertificateAndKey,
  caFingerprint,
  deriveSecret,
  FINGERPRINT_BYTES,
} from './certificate-authority.js';

export interface JoinToken {
  readonly fingerprint: Buffer;
  /** The part that is sent to the cluster: end and proof. */
  readonly secret: Buffer;
  /** `host:port` of managers. */
  readonly addresses: readonly string[];
}

const PREFIX = 't1_';
const MINUTE_MS = 60_000;
const EXPIRY_BYTES = 4;
const MAC_BYTES = 16;
const SECRET_BYTES = EXPIRY_BYTES + MAC_BYTES;
const CHECKSUM_BYTES = 4;

export function createJoinToken(
  ca: CertificateAndKey,
  untilMs: number,
  addresses: readonly string[],
): string {
  const expiry = Buffer.alloc(EXPIRY_BYTES);
  expiry.writeUInt32BE(Math.floor(untilMs / MINUTE_MS));
  const content = Buffer.concat([
    caFingerprint(ca.certificate),
    expiry,
    computeMac(expiry, ca.key),
    Buffer.from(addresses.join(',')),
  ]);
  return PREFIX + Buffer.concat([content, computeChecksum(content)]).toString('base64url');
}

/** Throws an error of one line when the text is not a complete ticket. */
export function parseJoinToken(text: string): JoinToken {
  const bytes = Buffer.from(text.slice(PREFIX.length), 'base64url');
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  const addresses = content
    .subarray(FINGERPRINT_BYTES + SECRET_BYTES)
    .toString()
    .split(',');
  const isChecksumValid = bytes.subarray(-CHECKSUM_BYTES).equals(computeChecksum(content));
  if (
    !text.startsWith(PREFIX) ||
    !isChecksumValid ||
    !addresses.every((address) => ADDRESS_PATTERN.test(address))
  )
    throw new Error(
      'the join token is incomplete or malformed; copy all of it from the output of `talus init` or `talus ticket`',
    );
  return {
    fingerprint: content.subarray(0, FINGERPRINT_BYTES),
    secret: content.subarray(FINGERPRINT_BYTES, FINGERPRINT_BYTES + SECRET_BYTES),
    addresses,
  };
}

/** Why a shown secret is refused; undefined: it is valid. */
export function validateJoinSecret(secret: Buffer, caKey: string, nowMs: number): string | undefined {
  const expiry = secret.subarray(0, EXPIRY_BYTES);
  const mac = secret.subarray(EXPIRY_BYTES);
  if (secret.length !== SECRET_BYTES || !timingSafeEqual(mac, computeMac(expiry, caKey)))
    return 'the join token is not valid for this cluster; create one with `talus ticket` on a node of the cluster';
  const expiresAtMs = expiry.readUInt32BE() * MINUTE_MS;
  if (nowMs < expiresAtMs) return undefined;
  return `the join token expired at ${new Date(expiresAtMs).toISOString()}; create a new one with \`talus ticket\` on a node of the cluster`;
}

function computeMac(expiry: Buffer, caKey: string): Buffer {
  return createHmac('sha256', deriveSecret(caKey, 'ticket')).update(expiry).digest().subarray(0, MAC_BYTES);
}

function computeChecksum(content: Buffer): Buffer {
  return createHash('sha256').update(content).digest().subarray(0, CHECKSUM_BYTES);
}
