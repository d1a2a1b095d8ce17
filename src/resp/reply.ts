/**
 * Replies as plain data, in RESP3's shape. Handlers return them; the encoder turns them into the protocol that
 * the connection speaks (RESP2 has no map, set, double, boolean or null of its own: the encoder knows how
 * Redis flattens them).
 */
export type Reply =
  | { readonly kind: 'simple'; readonly text: string }
  /** `text` is the whole line after `-`, e.g. `ERR syntax error`; `why`: of those that this program itself tells apart. */
  | { readonly kind: 'error'; readonly text: string; readonly why?: ErrorKind }
  /** A bigint only outside the safe integers; 64-bit signed. */
  | { readonly kind: 'integer'; readonly value: number | bigint }
  | { readonly kind: 'bulk'; readonly bytes: Buffer }
  /** A bulk string, with one character for each byte. */
  | { readonly kind: 'latin1'; readonly text: string }
  /** `array`: RESP2 says `*-1` instead of `$-1`. */
  | { readonly kind: 'null'; readonly array?: true }
  /** Bytes that are sent as they are, where they are no RESP. */
  | { readonly kind: 'raw'; readonly bytes: Buffer }
  | { readonly kind: 'array'; readonly items: readonly Reply[] }
  | { readonly kind: 'map'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** Pairs in an order that counts (ZRANGE WITHSCORES): RESP3 nests the pairs, RESP2 writes them flat. */
  | { readonly kind: 'pairs'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** A map whose entries are arrays of their own in RESP2 (XREAD): the reverse of `pairs`. */
  | { readonly kind: 'keyed'; readonly entries: readonly (readonly [Reply, Reply])[] }
  | { readonly kind: 'set'; readonly items: readonly Reply[] }
  /** A message that answers no request; also what SUBSCRIBE and the like answer. */
  | { readonly kind: 'push'; readonly items: readonly Reply[] }
  /** `text` is set when other digits are shown than the fewest that give the number. */
  | { readonly kind: 'double'; readonly value: number; readonly text?: string }
  | { readonly kind: 'boolean'; readonly value: boolean }
  | { readonly kind: 'verbatim'; readonly format: string; readonly bytes: Buffer }
  /** Where Redis' modules answer something else in RESP2 than in RESP3, and not the same in other words. */
  | { readonly kind: 'either'; readonly resp2: Reply; readonly resp3: Reply };

export type ErrorKind =
  /** A script has named keys of other slots: it needs a unit over several. */
  'foreignKeys' | 'noScript' | 'noFunction' | 'uncertain' | 'wrongPassword';

export const OK: Reply = { kind: 'simple', text: 'OK' };
export const NULL: Reply = { kind: 'null' };
export const NULL_ARRAY: Reply = { kind: 'null', array: true };
export const EMPTY_ARRAY: Reply = { kind: 'array', items: [] };

export const simple = (text: string): Reply => ({ kind: 'simple', text });
export const error = (text: string, reason?: ErrorKind): Reply =>
  reason === undefined ? { kind: 'error', text } : { kind: 'error', text, why: reason };
export const integer = (value: number | bigint): Reply => ({ kind: 'integer', value });
export const bulk = (bytes: Buffer | string): Reply => ({
  kind: 'bulk',
  bytes: typeof bytes === 'string' ? Buffer.from(bytes) : bytes,
});
export const latin1 = (text: string): Reply => ({ kind: 'latin1', text });
export const array = (items: readonly Reply[]): Reply => ({ kind: 'array', items });
export const map = (entries: readonly (readonly [Reply, Reply])[]): Reply => ({ kind: 'map', entries });
export const pairs = (entries: readonly (readonly [Reply, Reply])[]): Reply & { kind: 'pairs' } => ({
  kind: 'pairs',
  entries,
});
export const keyed = (entries: readonly (readonly [Reply, Reply])[]): Reply => ({ kind: 'keyed', entries });
export const boolean = (value: boolean): Reply => ({ kind: 'boolean', value });
export const double = (value: number): Reply => ({ kind: 'double', value });
export const either = (resp2: Reply, resp3: Reply): Reply => ({ kind: 'either', resp2, resp3 });
