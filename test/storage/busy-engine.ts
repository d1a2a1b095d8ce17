/**
 * `node busy-engine.js <folder> <batch>`: a process that writes to an engine until it is killed, and names each batch once it is synced. Its
 * memory table is small, so that LevelDB writes tables nearly all the time.
 */
import { createHash } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { openEngineDirectory } from '../../src/storage/engine/engine-directory.js';

const ROWS = 100;
const WRITE_BUFFER_BYTES = 256 * 1024;

/** A batch's rows: keys all over the place, values that can't be compressed. */
export function rowsOf(batch: number): (EngineWrite & { readonly kind: 'put' })[] {
  return Array.from({ length: ROWS }, (_, row) => {
    const parts = Array.from({ length: 16 }, (_, part) => digest(`${batch}/${row}/${part}`));
    return { kind: 'put', key: parts[0]!.subarray(0, 16), value: Buffer.concat(parts) };
  });
}

function digest(text: string): Buffer {
  return createHash('sha512').update(text).digest();
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [directory = '', first = '0'] = process.argv.slice(2);
  const { engine } = await openEngineDirectory(directory, { writeBufferBytes: WRITE_BUFFER_BYTES });
  for (let batch = Number(first); ; batch++) {
    await engine.write(rowsOf(batch), { sync: true });
    process.stdout.write(`${batch}\n`);
  }
}
