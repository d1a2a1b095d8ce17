/** Computes the encoded size of a reply without allocating its bytes. */
import { encodeReply, type Protocol } from './encoder.js';
import type { Reply } from './reply.js';
import type { ReplySink } from './writer.js';

const CRLF_BYTES = 2;

class ByteCounter implements ReplySink {
  bytes = 0;

  byte(): void {
    this.bytes++;
  }

  crlf(): void {
    this.bytes += CRLF_BYTES;
  }

  header(_marker: number, count: number): void {
    this.bytes += 1 + String(count).length + CRLF_BYTES;
  }

  text(text: string): void {
    this.bytes += Buffer.byteLength(text);
  }

  latin1(text: string): void {
    this.bytes += text.length;
  }

  raw(bytes: Uint8Array): void {
    this.bytes += bytes.length;
  }
}

export function encodedBytes(reply: Reply, protocol: Protocol): number {
  const counter = new ByteCounter();
  encodeReply(reply, protocol, counter);
  return counter.bytes;
}
