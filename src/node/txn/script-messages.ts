/** The messages with which nodes coordinate long-running scripts (`node/txn/long-scripts.ts`). They need feature level 9. */
import { messageCodec } from '../../cluster/peer-messages.js';
import { bool, list, oneOf, struct, text, union, type ValueOf, varint } from '../../util/layout.js';

const MESSAGE = union({
  /** To the client's node: the session's transaction is still running. */
  running: struct({ session: text }),
  /** The script that holds the grants of these slots has passed `busy-reply-threshold`. */
  busy: struct({ txnId: text, groupIds: list(varint), isFunction: bool }),
  kill: struct({ requestId: varint, tableIds: list(varint), isFunction: bool }),
  /** `otherKind` means that only a function is running although a script was to be killed, or the reverse. */
  killReply: struct({ requestId: varint, result: oneOf(['none', 'otherKind', 'killed'], 'none') }),
});

export type ScriptMessage = ValueOf<typeof MESSAGE>;

export const [encodeScriptMessage, decodeScriptMessage] = messageCodec('scripts', MESSAGE, {
  isExtensible: true,
});
