/**
 * A ticket: what a new machine needs to find the cluster, to know it from others, and to be let in.
 *
 *   t1_  base64url of: mark of the authority (16 bytes) | end, in minutes since 1970 (4) | proof (16) | addresses, with commas | checksum (4)
 *
 * The proof is a hash of the end under a secret that all nodes have (certificate-authority.ts): so each of them can make and check tickets, nothing has to
 * be kept, and a ticket serves for any number of machines until it ends.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { ADDRESS } from '../runtime/config-parsing.js';
import { type CertifiedKey, MARK_BYTES, markOf, secretOf } from './certificate-authority.js';

export interface Ticket {
  readonly mark: Buffer;
  /** The part that is sent to the cluster: end and proof. */
  readonly secret: Buffer;
  /** `host:port` of managers. */
  readonly addresses: readonly string[];
}

const PREFIX = 't1_';
const MINUTE_MS = 60_000;
const END_BYTES = 4;
const PROOF_BYTES = 16;
const SECRET_BYTES = END_BYTES + PROOF_BYTES;
const CHECKSUM_BYTES = 4;

export function writeTicket(authority: CertifiedKey, untilMs: number, addresses: readonly string[]): string {
  const end = Buffer.alloc(END_BYTES);
  end.writeUInt32BE(Math.floor(untilMs / MINUTE_MS));
  const content = Buffer.concat([
    markOf(authority.certificate),
    end,
    proofOf(end, authority.key),
    Buffer.from(addresses.join(',')),
  ]);
  return PREFIX + Buffer.concat([content, checksumOf(content)]).toString('base64url');
}

/** Throws an error of one line when the text is not a complete ticket. */
export function readTicket(text: string): Ticket {
  const bytes = Buffer.from(text.slice(PREFIX.length), 'base64url');
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  const addresses = content
    .subarray(MARK_BYTES + SECRET_BYTES)
    .toString()
    .split(',');
  const isWhole = bytes.subarray(-CHECKSUM_BYTES).equals(checksumOf(content));
  if (!text.startsWith(PREFIX) || !isWhole || !addresses.every((address) => ADDRESS.test(address)))
    throw new Error('that is no whole ticket: copy all of it, from `talus init` or `talus ticket`');
  return {
    mark: content.subarray(0, MARK_BYTES),
    secret: content.subarray(MARK_BYTES, MARK_BYTES + SECRET_BYTES),
    addresses,
  };
}

/** Why a shown secret is refused; undefined: it is valid. */
export function refusalOf(secret: Buffer, authorityKey: string, nowMs: number): string | undefined {
  const end = secret.subarray(0, END_BYTES);
  const proof = secret.subarray(END_BYTES);
  if (secret.length !== SECRET_BYTES || !timingSafeEqual(proof, proofOf(end, authorityKey)))
    return 'the ticket is not one of this cluster: make one with `talus ticket` on a machine that belongs to it';
  const endMs = end.readUInt32BE() * MINUTE_MS;
  if (nowMs < endMs) return undefined;
  return `the ticket was valid until ${new Date(endMs).toISOString()}: make another with \`talus ticket\` on a machine of the cluster`;
}

function proofOf(end: Buffer, authorityKey: string): Buffer {
  return createHmac('sha256', secretOf(authorityKey, 'ticket')).update(end).digest().subarray(0, PROOF_BYTES);
}

function checksumOf(content: Buffer): Buffer {
  return createHash('sha256').update(content).digest().subarray(0, CHECKSUM_BYTES);
}
