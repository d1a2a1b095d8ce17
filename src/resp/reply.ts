/**
 * The data model for replies, based on the RESP3 types. Command handlers return these values, and
 * resp/encoder.ts serializes them in the connection's protocol. RESP2 has no map, set, double, boolean or
 * null type, so the encoder converts these as Redis does.
 */
export type Reply =
  | { readonly kind: 'simple'; readonly text: string }
  /**
   * `text` is the entire line after `-`, such as `ERR syntax error`. `why` is a machine-readable cause, which
   * is set for errors that Talus itself needs to recognize.
   */
  | { readonly kind: 'error'; readonly text: string; readonly why?: ErrorKind }
  /** A signed 64-bit integer. It is a bigint only outside the safe integer range. */
  | { readonly kind: 'integer'; readonly value: number | bigint }
  | { readonly kind: 'bulk'; readonly bytes: Buffer }
  /** A bulk string, with one character for each byte. */
  | { readonly kind: 'latin1'; readonly text: string }
  /** If `array` is set, RESP2 encodes the null as `*-1` instead of `$-1`. */
  | { readonly kind: 'null'; readonly array?: true }
  /** Bytes that are not RESP, and are sent unchanged. */
  | { readonly kind: 'raw'; readonly bytes: Buffer }
  | { readonly kind: 'array'; readonly items: readonly Reply[] }
  | { readonly kind: 'map'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** Ordered pairs, as in ZRANGE WITHSCORES. RESP3 nests each pair in an array, and RESP2 flattens them. */
  | { readonly kind: 'pairs'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** A map whose entries are nested arrays in RESP2, as in XREAD. This is the reverse of `pairs`. */
  | { readonly kind: 'keyed'; readonly entries: readonly (readonly [Reply, Reply])[] }
  | { readonly kind: 'set'; readonly items: readonly Reply[] }
  /** An out-of-band message. Also the reply type of SUBSCRIBE and related commands. */
  | { readonly kind: 'push'; readonly items: readonly Reply[] }
  /** `text` is set if the number must be shown with digits other than its shortest representation. */
  | { readonly kind: 'double'; readonly value: number; readonly text?: string }
  | { readonly kind: 'boolean'; readonly value: boolean }
  | { readonly kind: 'verbatim'; readonly format: string; readonly bytes: Buffer }
  /** For Redis module commands whose RESP2 and RESP3 replies differ in content, not just in encoding. */
  | { readonly kind: 'either'; readonly resp2: Reply; readonly resp3: Reply };

export type ErrorKind =
  /**
   * `foreignKeys` means that a script accessed keys of other slots (shards), and has to run as a cross-slot
   * transaction. `uncertain` means that a write may or may not have been applied.
   */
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
