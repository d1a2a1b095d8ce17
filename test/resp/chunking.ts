/**
 * Helpers that split the same bytes into chunks in different ways. The result of a parser or decoder must not
 * depend on the chunking.
 */

import { type Dialect, encodeReply } from '../../src/resp/encoder.js';
import { ProtocolError, RequestParser } from '../../src/resp/parser.js';
import type { Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';

export interface Outcome {
  readonly requests: readonly string[][];
  readonly error: string | undefined;
}

export function byteByByte(bytes: Buffer): Buffer[] {
  return Array.from(bytes, (_byte, at) => bytes.subarray(at, at + 1));
}

export function randomChunks(bytes: Buffer, random: Random): Buffer[] {
  const chunks: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const count = 1 + random.below(random.below(4) === 0 ? 64 : 7);
    chunks.push(bytes.subarray(at, at + count));
    at += count;
  }
  return chunks;
}

/** Returns the bytes as one chunk, as single bytes, and in `randomCount` random chunkings. */
export function allChunkings(bytes: Buffer, randomCount: number): Buffer[][] {
  const random = seededRandom(bytes.length, 7);
  const result = [[bytes], byteByByte(bytes)];
  for (let count = 0; count < randomCount; count++) result.push(randomChunks(bytes, random));
  return result;
}

/** Parses all chunks. Each chunk is copied, to detect a parser that reads beyond it. */
export function parseAll(chunks: readonly Buffer[], parser = new RequestParser()): Outcome {
  const argvs: Buffer[][] = [];
  let error: string | undefined;
  for (const chunk of chunks) {
    try {
      parser.feed(Buffer.from(chunk));
      for (let argv = parser.next(); argv !== undefined; argv = parser.next()) argvs.push(argv);
    } catch (failure) {
      if (!(failure instanceof ProtocolError)) throw failure;
      error = failure.message;
    }
  }
  // Convert the arguments only at the end, to check that they stay valid.
  return { requests: argvs.map((argv) => argv.map((argument) => argument.toString('latin1'))), error };
}

/** Encodes a reply in one pass. */
export function encoded(reply: Reply, dialect: Dialect): Buffer {
  const writer = new ReplyWriter();
  encodeReply(reply, dialect, writer);
  return Buffer.from(writer.take());
}
