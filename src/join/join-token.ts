/**
 * The join token: a string that lets a new node find a cluster, verify the cluster's identity, and prove that
 * it may join (as in kubeadm). `talus init` and `talus join-token` print one, and `talus join` uses it.
 *
 * A token is `t1_` followed by the base64url encoding of: CA fingerprint (16 bytes), expiry in minutes since
 * 1970 (4 bytes), MAC (16 bytes), comma-separated addresses, and checksum (4 bytes).
 *
 * The MAC is an HMAC of the expiry, keyed with a secret that every node derives from the CA key
 * (`certificate-authority.ts`). Any node can therefore create and validate tokens without storing anything,
 * and one token can be used by any number of nodes until it expires.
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
  /** The fingerprint of the cluster's CA certificate. */
  readonly fingerprint: Buffer;
  /** The part of the token that is sent to the cluster: the expiry and the MAC. */
  readonly secret: Buffer;
  /** The `host:port` addresses of the cluster's placement managers. */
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

/** Parses a join token. Throws a one-line error if it is incomplete or malformed. */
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
      'the join token is incomplete or malformed; copy the entire token from the output of `talus init` or `talus join-token`',
    );
  return {
    fingerprint: content.subarray(0, FINGERPRINT_BYTES),
    secret: content.subarray(FINGERPRINT_BYTES, FINGERPRINT_BYTES + SECRET_BYTES),
    addresses,
  };
}

/** Returns the reason for rejecting the secret that a joining node presented, or undefined if it is valid. */
export function validateJoinSecret(secret: Buffer, caKey: string, nowMs: number): string | undefined {
  const expiry = secret.subarray(0, EXPIRY_BYTES);
  const mac = secret.subarray(EXPIRY_BYTES);
  if (secret.length !== SECRET_BYTES || !timingSafeEqual(mac, computeMac(expiry, caKey)))
    return 'the join token is not valid for this cluster; create one with `talus join-token` on a node of the cluster';
  const expiresAtMs = expiry.readUInt32BE() * MINUTE_MS;
  if (nowMs < expiresAtMs) return undefined;
  return `the join token expired at ${new Date(expiresAtMs).toISOString()}; create a new one with \`talus join-token\` on a node of the cluster`;
}

function computeMac(expiry: Buffer, caKey: string): Buffer {
  return createHmac('sha256', deriveSecret(caKey, 'ticket')).update(expiry).digest().subarray(0, MAC_BYTES);
}

function computeChecksum(content: Buffer): Buffer {
  return createHash('sha256').update(content).digest().subarray(0, CHECKSUM_BYTES);
}
