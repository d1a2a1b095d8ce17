/**
 * Copies the function libraries of a scan import's source to a table. A library that an earlier run created is deleted
 * when the source no longer has it, unless someone else has replaced it in the meantime.
 */
import { createHash } from 'node:crypto';
import type { Reply } from '../../resp/reply.js';
import type { Argv } from '../client/command-encoding.js';
import { replyBytes, replyField, replyItems, replyText } from '../client/reply-accessors.js';
import type { ImportTarget } from '../target/import-target.js';
import type { ReadConnection } from './read-connection.js';

export interface CreatedLibrary {
  readonly name: string;
  /** The digest of its code. */
  readonly digest: string;
}

export interface LibraryImportDeps {
  readonly source: ReadConnection;
  readonly targetReader: ReadConnection;
  readonly target: ImportTarget;
  readonly table: string;
  readonly created: readonly CreatedLibrary[];
  save(created: readonly CreatedLibrary[]): Promise<void>;
}

const LIST: Argv = ['FUNCTION', 'LIST', 'WITHCODE'];

/** Returns a warning if the source does not list its libraries. Throws instead if the import has already created some. */
export async function importLibraries(deps: LibraryImportDeps): Promise<string | undefined> {
  const { source, targetReader, target, table, created } = deps;
  const reply = await source.call(LIST);
  if (reply.kind === 'error') {
    const reason = `the source rejected FUNCTION LIST: ${reply.text}`;
    if (created.length > 0)
      throw new Error(`the functions of table ${table} may be outdated, because ${reason}`);
    return /unknown command/i.test(reply.text) ? undefined : `functions are not imported, because ${reason}`;
  }
  const wanted = parseLibraries(reply);
  if (wanted.length + created.length === 0) return undefined;
  const listed = await targetReader.call(LIST);
  if (listed.kind === 'error') throw new Error(`the target rejected FUNCTION LIST: ${listed.text}`);
  const [inSource, inTarget] = [digestsByName(wanted), digestsByName(parseLibraries(listed))];
  const owned = digestsByName(
    created.filter(({ name, digest }) => (inTarget.get(name) ?? digest) === digest),
  );

  // Changed libraries are deleted too, because a function may have moved from one to another.
  for (const [name, digest] of owned)
    if (inSource.get(name) !== digest)
      await target.add({ database: table, argv: ['FUNCTION', 'DELETE', name] });
  await target.drained();
  // Libraries are recorded before they are loaded, so that an interrupted run forgets none.
  await deps.save(
    wanted
      .filter(({ name }) => owned.has(name) || !inTarget.has(name))
      .map(({ name, digest }) => ({ name, digest })),
  );
  for (const { code } of wanted)
    await target.add({ database: table, argv: ['FUNCTION', 'LOAD', 'REPLACE', code] });
  await target.drained();
  return undefined;
}

function parseLibraries(reply: Reply): readonly (CreatedLibrary & { readonly code: Buffer })[] {
  return replyItems(reply).flatMap((library) => {
    const name = replyText(replyField(library, 'library_name')) ?? '';
    const code = replyBytes(replyField(library, 'library_code'));
    return code === undefined
      ? []
      : [{ name, code, digest: createHash('sha256').update(code).digest('hex') }];
  });
}

function digestsByName(libraries: readonly CreatedLibrary[]): ReadonlyMap<string, string> {
  return new Map(libraries.map(({ name, digest }) => [name, digest]));
}
