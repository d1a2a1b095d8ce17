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
 * complete. A cursor is not always a number: Kvrocks can be configured to use the name of the last element.
 */
export function parseScanReply(reply: OptionalReply): {
  readonly next: Buffer | undefined;
  readonly elements: readonly Buffer[];
} {
  const [cursor, elements] = replyItems(reply);
  const next = replyBytes(cursor);
  return { next: next?.toString('latin1') === '0' ? undefined : next, elements: replyStrings(elements) };
}

/** Parses a reply of PEXPIRETIME or HPEXPIRETIME. Returns undefined if there is no expiry. */
export function parseExpiryReply(reply: OptionalReply): number | undefined {
  const timeMs = replyNumber(reply) ?? 0;
  return timeMs > 0 ? timeMs : undefined;
}

/** Returns the value of a field in a reply of alternating names and values, such as that of XINFO. */
export function replyField(reply: OptionalReply, name: string): OptionalReply {
  const items = replyItems(reply);
  const index = items.findIndex((item, at) => at % 2 === 0 && replyText(item) === name);
  return index < 0 ? undefined : items[index + 1];
}

/** Returns the code of each library in the reply of FUNCTION LIST WITHCODE. */
export function parseLibraryCode(reply: OptionalReply): readonly Buffer[] {
  return replyItems(reply).flatMap((library) => replyBytes(replyField(library, 'library_code')) ?? []);
}
