/**
 * The query for the outcomes of forwarded writes that are in doubt, and its reply (docs/internals/failover.md).
 */
import { bytes, convert, list, struct, union, type ValueOf, varint } from '../../util/layout.js';
import { decodePeerReply, encodePeerReply } from './peer-reply.js';

/** Asks about writes that one origin has sent to the leader of one group in one term. */
export const OUTCOME_QUERY = struct({
  term: varint,
  /** An index that was committed before any of the writes was sent, or 0. */
  afterIndex: varint,
  /** A leader that is still in that term must log no more of the origin's writes up to this sequence number. */
  fence: varint,
  sequences: list(varint),
});

export const WRITE_VERDICT = union({
  done: struct({
    sequence: varint,
    logPosition: struct({ index: varint, term: varint }),
    replies: list(convert(bytes, encodePeerReply, decodePeerReply)),
  }),
  /** The write has had no effect and never will. */
  notLogged: struct({ sequence: varint }),
  /** This node will never be able to tell, though another one may. */
  unknown: struct({ sequence: varint }),
});

/** The origin is sent as the id of the request. */
export type OutcomeQuery = ValueOf<typeof OUTCOME_QUERY> & { readonly origin: number };
export type WriteVerdict = ValueOf<typeof WRITE_VERDICT>;
