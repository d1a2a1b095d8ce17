/** Puts the layers of a node's storage on top of its tree: row checksums, and then the value log. */
import type { Env } from '../../runtime/env.js';
import { InlineReads } from '../../slot/state/pool/inline-reads.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import { openChecksumEngine } from '../../storage/engine/checksum-engine.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { PackingEngine } from '../../storage/engine/packed-reads.js';
import type { InlinePolicy } from '../../storage/file-reader.js';
import type { Files } from '../../storage/files.js';
import type { ValueLogOwner } from '../../storage/values/options.js';
import { openValueLogEngine } from '../../storage/values/value-log-engine.js';

export function inlinePolicy(env: Env, settings: { readonly inlineReadMicros?: number }): InlinePolicy {
  const inlineReads = new InlineReads(settings);
  return (read) => {
    const startedMs = inlineReads.begin(env);
    if (startedMs === undefined) return undefined;
    const result = read();
    inlineReads.end(env, startedMs);
    return result;
  };
}

/** Closes `tree` if it fails. */
export async function openEngineStack(
  tree: Engine,
  deps: ValueLogOwner & { readonly env: Env; readonly files: Files },
  readInline = inlinePolicy(deps.env, {}),
): Promise<PackingEngine> {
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
