/**
 * Derives a command's ACL categories from its flags.
 *
 * As in Redis (`setImplicitACLCategories`), the categories `read`, `write`, `admin`, `dangerous`, `fast` and
 * `slow` follow from the flags, so a command spec lists only its other categories.
 */
import type { CommandBase } from './command-spec.js';

/** Flags for commands that affect only the connection and are allowed at any time. */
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
