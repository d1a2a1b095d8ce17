/** Configuration files that Talus writes and people may add to. */
import { existsSync } from 'node:fs';
import { chown, mkdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { parseDocument } from 'yaml';
import { decodeText, plainBlanks } from '../../runtime/config-parsing.js';

export interface PlannedFile {
  readonly path: string;
  readonly text: string;
}

/**
 * Sets what Talus decides, and removes what it leaves undefined. What the operator added stays, comments too. `atFirst` is written
 * into a new file only: from then on it is the operator's.
 */
export async function planFile(path: string, settings: object, atFirst: object = {}): Promise<PlannedFile> {
  const isNew = !existsSync(path);
  const document = parseDocument(isNew ? '' : plainBlanks(decodeText(await readFile(path))));
  // The process itself would report this, but for a file that it did not write.
  if (document.errors.length > 0) throw new Error(`${path}: not YAML: ${document.errors[0]!.message}`);
  for (const [key, value] of Object.entries(isNew ? { ...atFirst, ...settings } : settings)) {
    if (value === undefined) document.delete(key);
    else document.set(key, value);
  }
  return { path, text: String(document) };
}

/** Writes a file that only its owner may read, whole or not at all, also when the machine loses its power. */
export async function writePrivately({ path, text }: PlannedFile): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
  // When root updates a user's file, the user's node must still be able to read it.
  const replaced = process.getuid?.() === 0 ? await stat(path).catch(() => undefined) : undefined;
  if (replaced !== undefined && replaced.uid !== 0) await chown(`${path}.new`, replaced.uid, replaced.gid);
  await rename(`${path}.new`, path);
}
