/**
 * What rows share: the ACL categories that follow from flags.
 *
 * Redis derives `read`, `write`, `admin`, `dangerous`, `fast` and `slow` from a command's flags (setImplicitACLCategories);
 * so do we, and a row names only the category of its own.
 */
import type { CommandBase } from './command-spec.js';

/** Flags of commands that only concern the connection: allowed at any time. */
export const CONNECTION_FLAGS = ['noscript', 'loading', 'stale'] as const;

export function flagsAndCategories(
  explicitCategories: string | readonly string[],
  flags: readonly string[],
): Pick<CommandBase, 'flags' | 'categories'> {
  const categories = new Set(
    typeof explicitCategories === 'string' ? [explicitCategories] : explicitCategories,
  );
  if (flags.includes('readonly') && !categories.has('scripting')) categories.add('read');
  if (flags.includes('write')) categories.add('write');
  if (flags.includes('admin')) categories.add('admin').add('dangerous');
  categories.add(flags.includes('fast') ? 'fast' : 'slow');
  return { flags, categories: [...categories].sort() };
}
