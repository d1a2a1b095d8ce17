/** JSON merge patches (RFC 7396), for values without nulls. */
import { isDeepStrictEqual } from 'node:util';

type Fields = Record<string, unknown>;

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function createPatch(before: object, after: object): Fields {
  const patch: Fields = {};
  for (const name of Object.keys(before)) if ((after as Fields)[name] === undefined) patch[name] = null;
  for (const [name, value] of Object.entries(after)) {
    const old = (before as Fields)[name];
    if (value === undefined || isDeepStrictEqual(old, value)) continue;
    patch[name] = isObject(old) && isObject(value) ? createPatch(old, value) : value;
  }
  return patch;
}

/** Returns the patched value, which shares its unchanged parts with `target`. */
export function applyPatch(target: unknown, patch: unknown): unknown {
  if (!isObject(patch) || !isObject(target)) return patch;
  const result = { ...target };
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) delete result[name];
    else result[name] = applyPatch(result[name], value);
  }
  return result;
}
