/**
 * The shape of a JSON format: a sample document that has every property, optional ones included, and a zero value at each leaf. An array
 * has one element. A map has the single key `*`. A function has `parameters` and `returns`.
 */

type Callable = (...parameters: never[]) => unknown;
type Records<T> = Exclude<Extract<T, object>, readonly unknown[] | Uint8Array | Callable>;
type KeysOf<T> = T extends unknown ? keyof T : never;
type ValueOf<T, Key> = T extends unknown ? (Key extends keyof T ? T[Key] : never) : never;
type Has<T, Kind> = [Extract<T, Kind>] extends [never] ? false : true;

/** Computes the shape of a type. The members of a union are merged, and an object takes precedence over an array and a primitive. */
export type Shape<T> = [Records<T>] extends [never]
  ? Has<T, readonly unknown[]> extends true
    ? Shape<Extract<T, readonly unknown[]>[number]>[]
    : Has<T, Callable> extends true
      ? FunctionShape<Extract<T, Callable>>
      : LeafShape<T>
  : string extends KeysOf<Records<T>>
    ? { '*': Shape<ValueOf<Records<T>, string>> }
    : number extends KeysOf<Records<T>>
      ? { '*': Shape<ValueOf<Records<T>, number>> }
      : { [Key in KeysOf<Records<T>>]: Shape<ValueOf<Records<T>, Key>> };

type FunctionShape<F extends Callable> = {
  parameters: { [Index in keyof Parameters<F> & `${number}`]: Shape<Parameters<F>[Index]> };
  returns: Shape<Result<ReturnType<F>>>;
};

type Result<T> = T extends AsyncIterable<infer Element> ? Element[] : Awaited<T>;

type LeafShape<T> =
  Has<T, string | Uint8Array> extends true
    ? string
    : Has<T, number> extends true
      ? number
      : Has<T, boolean> extends true
        ? boolean
        : null;

/** Lists the leaves of a JSON document as `path: type`. Array indexes are left out, and so are nulls. */
export function listLeaves(value: unknown, path = ''): string[] {
  if (value === null) return [];
  if (typeof value !== 'object') return [`${path}: ${typeof value}`];
  const leaves = Array.isArray(value)
    ? value.flatMap((element) => listLeaves(element, `${path}[]`))
    : Object.entries(value).flatMap(([key, child]) => listLeaves(child, `${path}.${key}`));
  return [...new Set(leaves)].sort();
}
