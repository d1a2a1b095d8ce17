/**
 * Accessors for RESP replies of a known shape. A missing reply, or one of another type, yields undefined or
 * an empty array.
 */
import type { Reply } from '../../resp/reply.js';

type OptionalReply = Reply | undefined;

export function replyItems(reply: OptionalReply): readonly Reply[] {
  return reply !== undefined && 'items' in reply ? reply.items : [];
}

export function replyBytes(reply: OptionalReply): Buffer | undefined {
  if (reply?.kind === 'latin1') return Buffer.from(reply.text, 'latin1');
  return reply?.kind === 'bulk' ? reply.bytes : undefined;
}

export function replyText(reply: OptionalReply): string | undefined {
  return reply?.kind === 'simple' ? reply.text : replyBytes(reply)?.toString();
}

export function replyNumber(reply: OptionalReply): number | undefined {
  return reply?.kind === 'integer' ? Number(reply.value) : undefined;
}

/** Returns the strings in an array reply. */
export function replyStrings(reply: OptionalReply): readonly Buffer[] {
  return replyItems(reply).flatMap((item) => replyBytes(item) ?? []);
}

/**
 * Parses the reply of SCAN or a related command. `next` is the next cursor, or undefined when the scan is
 * complete.
 */
export function parseScanReply(reply: OptionalReply): {
  readonly next: string | undefined;
  readonly elements: readonly Buffer[];
} {
  const [cursor, elements] = replyItems(reply);
  const next = replyText(cursor);
  return { next: next === '0' ? undefined : next, elements: replyStrings(elements) };
}
