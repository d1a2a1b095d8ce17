/** Decides which commands count as a use of their keys, for eviction and for OBJECT IDLETIME and FREQ. */
import { hasFlag, NO_TOUCH } from '../../slot/model/call-flags.js';
import type { ReadContext, View } from '../../slot/model/txn.js';
import type { Request } from './command-table.js';

/** Must be called after the command has run, so that an attempt that ends in a page fault does not count. */
export function recordUses(
  view: View,
  request: Request,
  ctx: ReadContext & { readonly index?: number },
): void {
  if (!view.tracksUses) return;
  const { touches, scripts } = request.spec;
  if (touches === 'never' || scripts !== undefined || (hasFlag(ctx, NO_TOUCH) && touches !== 'always'))
    return;
  for (const key of request.keys) view.touch?.(key, Boolean(ctx.index));
}
