/** Reads replies whose shape is known. What isn't there is empty or undefined. */
import type { Reply } from '../../resp/reply.js';

type Maybe = Reply | undefined;

export function itemsOf(reply: Maybe): readonly Reply[] {
  return reply !== undefined && 'items' in reply ? reply.items : [];
}

export function bytesOf(reply: Maybe): Buffer | undefined {
  if (reply?.kind === 'latin1') return Buffer.from(reply.text, 'latin1');
  return reply?.kind === 'bulk' ? reply.bytes : undefined;
}

export function textOf(reply: Maybe): string | undefined {
  return reply?.kind === 'simple' ? reply.text : bytesOf(reply)?.toString();
}

export function numberOf(reply: Maybe): number | undefined {
  return reply?.kind === 'integer' ? Number(reply.value) : undefined;
}

/** The strings of an array. */
export function stringsOf(reply: Maybe): readonly Buffer[] {
  return itemsOf(reply).flatMap((item) => bytesOf(item) ?? []);
}

/** Reads the reply of a command like SCAN: the next cursor, undefined at the end, and what it found. */
export function scannedOf(reply: Maybe): {
  readonly next: string | undefined;
  readonly found: readonly Buffer[];
} {
  const [cursor, found] = itemsOf(reply);
  const next = textOf(cursor);
  return { next: next === '0' ? undefined : next, found: stringsOf(found) };
}
