/**
 * Declarative binary formats. A *layout* defines a value's encoder, decoder and type at once. Decoders throw only
 * `FormatError`, and the buffers that they return alias the input. A format on the hot path should implement `Layout`
 * by hand, because `struct` accesses its fields by name.
 */
import { type ByteReader, type ByteWriter, FormatError } from './bytes.js';

export interface Layout<T> {
  write(out: ByteWriter, value: T): void;
  read(input: ByteReader): T;
}

export type ValueOf<L> = L extends { read(input: ByteReader): infer T } ? T : never;
type Layouts = Readonly<Record<string, Layout<unknown>>>;
type RequiredKeys<F> = { [K in keyof F]: undefined extends ValueOf<F[K]> ? never : K }[keyof F];
type Struct<F> = { readonly [K in RequiredKeys<F>]: ValueOf<F[K]> } & {
  readonly [K in Exclude<keyof F, RequiredKeys<F>>]?: ValueOf<F[K]>;
};
type Union<V> = { [K in keyof V]: { readonly kind: K } & ValueOf<V[K]> }[keyof V];

export const u8: Layout<number> = { write: (out, n) => out.u8(n), read: (input) => input.u8() };
export const u32: Layout<number> = { write: (out, n) => out.u32(n), read: (input) => input.u32() };
export const u64: Layout<number> = { write: (out, n) => out.u64(n), read: (input) => input.u64() };
export const varint: Layout<number> = { write: (out, n) => out.varint(n), read: (input) => input.varint() };
export const text: Layout<string> = { write: (out, s) => out.text(s), read: (input) => input.text() };
export const latin1: Layout<string> = { write: (out, s) => out.latin1(s), read: (input) => input.latin1() };
export const bytes: Layout<Buffer> = { write: (out, b) => out.bytes(b), read: (input) => input.bytes() };
/** The remaining bytes, without a length. */
export const rest: Layout<Buffer> = {
  write: (out, b) => out.raw(b),
  read: (input) => input.raw(input.remaining),
};
export const bool = convert<number, boolean>(u8, Number, (byte) => byte === 1);

export function convert<S, T>(stored: Layout<S>, to: (value: T) => S, from: (stored: S) => T): Layout<T> {
  return { write: (out, value) => stored.write(out, to(value)), read: (input) => from(stored.read(input)) };
}

/** The index of a name, in one byte. An unknown index is read as `fallback`, if there is one. */
export function oneOf<const T>(names: readonly T[], fallback?: T): Layout<T> {
  const nameOf = (code: number): T => {
    const name = names[code] ?? fallback;
    if (name === undefined) throw new FormatError(`unknown code ${code}; expected ${names.join(', ')}`);
    return name;
  };
  return convert(u8, (name) => names.indexOf(name), nameOf);
}

/** A varint count followed by the items, or only the items if they last until the end of the input. */
export function list<T>(item: Layout<T>, length: 'counted' | 'untilEnd' = 'counted'): Layout<readonly T[]> {
  return {
    write(out, items) {
      if (length === 'counted') out.varint(items.length);
      for (const value of items) item.write(out, value);
    },
    read(input) {
      const count = length === 'counted' ? input.varint() : undefined;
      const items: T[] = [];
      while (count === undefined ? input.remaining > 0 : items.length < count) items.push(item.read(input));
      return items;
    },
  };
}

/** A value that is present either if a preceding byte is 1, or if the input has not ended. */
export function optional<T>(layout: Layout<T>, presence: 'flagged' | 'trailing'): Layout<T | undefined> {
  return {
    write(out, value) {
      if (presence === 'flagged') bool.write(out, value !== undefined);
      if (value !== undefined) layout.write(out, value);
    },
    read: (input) =>
      (presence === 'flagged' ? bool.read(input) : input.remaining > 0) ? layout.read(input) : undefined,
  };
}

/** The fields, in the order of their declaration. */
export function struct<F extends Layouts>(fields: F): Layout<Struct<F>> {
  const entries = Object.entries(fields);
  return {
    write(out, value: Record<string, unknown>) {
      for (const [name, field] of entries) field.write(out, value[name]);
    },
    read(input) {
      const result: Record<string, unknown> = {};
      for (const [name, field] of entries) {
        const value = field.read(input);
        if (value !== undefined) result[name] = value;
      }
      return result as Struct<F>;
    },
  };
}

/** One byte with the index of the value's `kind`, followed by that variant. New variants must be appended. */
export function union<V extends Layouts>(variants: V): Layout<Union<V>> {
  const kinds = oneOf<keyof V>(Object.keys(variants));
  return {
    write(out, value) {
      kinds.write(out, value.kind);
      variants[value.kind]!.write(out, value);
    },
    read(input) {
      const kind = kinds.read(input);
      const value = variants[kind]!.read(input) as { kind: keyof V };
      value.kind = kind;
      return value as Union<V>;
    },
  };
}
