/**
 * Generates and updates the YAML configuration files that the CLI writes, preserving any edits by the
 * operator.
 */
import { existsSync } from 'node:fs';
import { chown, mkdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { parseDocument } from 'yaml';
import { decodeText, normalizeWhitespace } from '../../runtime/config-parsing.js';

export interface PlannedFile {
  readonly path: string;
  readonly text: string;
}

/**
 * Returns the new contents of a configuration file without writing it. Sets the keys in `settings`, and
 * removes those whose value is undefined. Other keys and comments are preserved. `initialDefaults` are only
 * written to a new file, so the operator can change them later.
 */
export async function planConfigFile(
  path: string,
  settings: object,
  initialDefaults: object = {},
): Promise<PlannedFile> {
  const isNew = !existsSync(path);
  const document = parseDocument(isNew ? '' : normalizeWhitespace(decodeText(await readFile(path))));
  // Report a syntax error now. Otherwise the launched process would report it, for a file that it did not
  // write.
  if (document.errors.length > 0) throw new Error(`${path}: invalid YAML: ${document.errors[0]!.message}`);
  for (const [key, value] of Object.entries(isNew ? { ...initialDefaults, ...settings } : settings)) {
    if (value === undefined) document.delete(key);
    else document.set(key, value);
  }
  return { path, text: String(document) };
}

/** Writes a file that only its owner can read. The write is atomic, even across a power failure. */
export async function writePrivateFile({ path, text }: PlannedFile): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
  // When root updates a user's file, the user's node must still be able to read it.
  const existing = process.getuid?.() === 0 ? await stat(path).catch(() => undefined) : undefined;
  if (existing !== undefined && existing.uid !== 0) await chown(`${path}.new`, existing.uid, existing.gid);
  await rename(`${path}.new`, path);
}
