/** Counts a process's file descriptors in a way that shows leaks. */
import { listOpenFiles } from '../../testkit/processes.js';

/** LevelDB, the main thread and the storage thread each keep a live table file open. */
const DESCRIPTORS_PER_TABLE = 3;

export interface Descriptors {
  /** Those that cache live table files. Compactions change their number in cycles of up to an hour. */
  readonly tables: number;
  /** All others, including those of deleted tables and any surplus ones of live tables. */
  readonly handles: number;
}

export function countDescriptors(pid: number): Descriptors {
  const paths = listOpenFiles(pid);
  const cached = new Map<string, number>();
  // The kernel appends " (deleted)" to the path of a deleted file.
  for (const path of paths.filter((one) => one.endsWith('.ldb')))
    cached.set(path, Math.min((cached.get(path) ?? 0) + 1, DESCRIPTORS_PER_TABLE));
  const tables = [...cached.values()].reduce((sum, count) => sum + count, 0);
  return { tables, handles: paths.length - tables };
}
