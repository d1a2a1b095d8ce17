/**
 * The value types that Redis provides through modules (RedisBloom and RedisJSON), by the names that `TYPE`
 * returns and that appear in serialized values.
 *
 * Each value has a header, plus either rows (like a stream) or a long byte string. The type's commands define
 * what these contain. To add a type, add it here and in `commands/core/module-types.ts`. A type's index in
 * this list is its type code on disk (`slot/state/record-codec.ts`), so new types must be appended.
 */
export const MODULE_KINDS = [
  'CMSk-TYPE',
  'MBbloom--',
  'MBbloomCF',
  'TopK-TYPE',
  'TDIS-TYPE',
  'ReJSON-RL',
] as const;

export type ModuleKind = (typeof MODULE_KINDS)[number];

const KNOWN: ReadonlySet<string> = new Set(MODULE_KINDS);

export function isModuleKind(name: string): name is ModuleKind {
  return KNOWN.has(name);
}
