/** Puts the layers of a node's storage on top of its tree: row checksums, and then the value log. */
import type { Env } from '../../runtime/env.js';
import { InlineReads } from '../../slot/state/pool/inline-reads.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import { openChecksumEngine } from '../../storage/engine/checksum-engine.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { Files } from '../../storage/files.js';
import type { ValueLogOwner } from '../../storage/values/options.js';
import { openValueLogEngine } from '../../storage/values/value-log-engine.js';

/** Closes `tree` if it fails. */
export async function openEngineStack(
  tree: Engine,
  deps: ValueLogOwner & { readonly env: Env; readonly files: Files },
  settings: { readonly inlineReadMicros?: number } = {},
): Promise<Engine> {
  const inlineReads = new InlineReads(settings);
  const readInline = <Result>(read: () => Result): Result | undefined => {
    const startedMs = inlineReads.begin(deps.env);
    if (startedMs === undefined) return undefined;
    const result = read();
    inlineReads.end(deps.env, startedMs);
    return result;
  };
  try {
    return await openValueLogEngine(await openChecksumEngine(tree), {
      ...deps,
      layout: ROW_LAYOUT,
      readInline,
    });
  } catch (error) {
    await tree.close();
    throw error;
  }
}
