/** Encodes and decodes a command's reply for transmission between nodes, in one piece. */
import { FOREIGN_KEYS, FUNCTION_NOT_FOUND, NO_SCRIPT } from '../../commands/core/errors.js';
import { ReplyDecoder } from '../../resp/decoder.js';
import { encodeReply } from '../../resp/encoder.js';
import { type ErrorKind, error, type Reply } from '../../resp/reply.js';
import { ReplyWriter } from '../../resp/writer.js';
import { FormatError } from '../../util/bytes.js';

const writer = new ReplyWriter();
let idleDecoder: ReplyDecoder | undefined;

export function encodePeerReply(reply: Reply): Buffer {
  encodeReply(reply, 'peer', writer);
  return writer.take();
}

export function decodePeerReply(bytes: Buffer): Reply {
  const decoder = idleDecoder ?? new ReplyDecoder();
  // Keep the decoder only if it finishes cleanly. It cannot be reused after malformed input.
  idleDecoder = undefined;
  decoder.feed(bytes);
  const reply = decoder.next() ?? throwTruncatedReply();
  if (!decoder.partial) idleDecoder = decoder;
  return restoreErrorKind(reply);
}

export function throwTruncatedReply(): never {
  throw new FormatError('truncated reply from a peer');
}

// The errors that determine what the client's node does next (`ErrorKind` in `resp/reply.ts`). Between nodes,
// an error is sent only as text, because the previous release expects the text. This table is the only place that
// maps the text back to its kind.

const ERROR_KINDS: ReadonlyMap<string, ErrorKind> = new Map([
  [FOREIGN_KEYS, 'foreignKeys'],
  [NO_SCRIPT, 'noScript'],
  [FUNCTION_NOT_FOUND, 'noFunction'],
]);

/** Restores the kind of an error reply that came from another node. */
export function restoreErrorKind(reply: Reply): Reply {
  const errorKind = reply.kind === 'error' ? ERROR_KINDS.get(reply.text) : undefined;
  return errorKind === undefined || reply.kind !== 'error' ? reply : error(reply.text, errorKind);
}
