/**
 * Kinds of values that Redis has from its modules, by the names that TYPE gives them and that stand in serialized values.
 *
 * Each has a head, and rows as a stream has, or a long run of bytes; what they mean is for its commands to say. A new kind is a line here and
 * its row in commands/core/module-types.ts. Its place is its number on disk (slot/state/record-codec.ts), so new ones come last.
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
