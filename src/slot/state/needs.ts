/** Tries an access, to find what several of them lack together. */
import { PageFault, type PageNeed } from '../model/txn.js';

/** Runs the access, and returns the needs of its page fault; none if it succeeds. */
export function needsOf(access: () => void): readonly PageNeed[] {
  try {
    access();
    return [];
  } catch (thrown) {
    if (thrown instanceof PageFault) return thrown.needs;
    throw thrown;
  }
}
