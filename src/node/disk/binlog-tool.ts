/**
 * Implements `talus binlog dump` and `talus binlog verify`, which inspect the binlog: the write-ahead log
 * that all Raft groups on a node share. Both accept either a node's data directory or its `binlog/`
 * subdirectory.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { type Inspection, inspectBinlog } from '../../storage/binlog/inspect.js';
import { BINLOG_DIRECTORY } from '../../storage/binlog/segment.js';
import type { Files } from '../../storage/files.js';
import { nodeFiles } from '../../storage/node-files.js';
import { type DumpFilter, type DumpLine, formatDumpLine, frameToLines } from './binlog-dump.js';

export { type DumpFilter, type DumpLine, formatDumpLine, type Inspection };

export function dumpBinlog(
  directory: string,
  filter: DumpFilter,
  print: (line: DumpLine) => void,
): Promise<Inspection> {
  return inspectBinlog(locateBinlog(directory), (frame, segment) => {
    for (const line of frameToLines(frame, segment, filter)) print(line);
  });
}

/**
 * Verifies all frames. Payloads are decoded too, because a frame with a valid checksum may still have invalid
 * content.
 */
export function verifyBinlog(directory: string): Promise<Inspection> {
  return inspectBinlog(locateBinlog(directory), (frame, segment) => void frameToLines(frame, segment, {}));
}

function locateBinlog(directory: string): Files {
  const path = resolve(directory);
  const root = basename(path) === BINLOG_DIRECTORY ? dirname(path) : path;
  if (!existsSync(join(root, BINLOG_DIRECTORY)))
    throw new Error(
      `no binlog found in ${directory}: expected a node's data-dir or its ${BINLOG_DIRECTORY} subdirectory`,
    );
  return nodeFiles(root);
}
