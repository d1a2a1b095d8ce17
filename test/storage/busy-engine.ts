/**
 * `node busy-engine.js <directory> <batch>`: a process that writes to an engine until it is killed, and
 * prints the number of each batch once it is synced. Its memtable is small, so that LevelDB is almost always
 * writing a table.
 */
import { createHash } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';

const ROWS = 100;
const WRITE_BUFFER_BYTES = 256 * 1024;

/** Returns the rows of a batch, with uniformly distributed keys and incompressible values. */
export function rowsOf(batch: number): (EngineWrite & { readonly kind: 'put' })[] {
  return Array.from({ length: ROWS }, (_, row) => {
    const hashes = Array.from({ length: 16 }, (_, part) => digest(`${batch}/${row}/${part}`));
    return { kind: 'put', key: hashes[0]!.subarray(0, 16), value: Buffer.concat(hashes) };
  });
}

function digest(text: string): Buffer {
  return createHash('sha512').update(text).digest();
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [directory = '', first = '0'] = process.argv.slice(2);
  const engine = await openEngineDirectory(directory, { writeBufferBytes: WRITE_BUFFER_BYTES });
  for (let batch = Number(first); ; batch++) {
    await engine.write(rowsOf(batch), { sync: true });
    process.stdout.write(`${batch}\n`);
  }
}
