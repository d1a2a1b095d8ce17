/** An example of every kind of peer message that has a declarative layout. The compiler requires one for each kind. */
import { decodeCheckMessage, encodeCheckMessage } from '../../src/node/consistency/messages.js';
import { decodePubSubFrame, encodePubSubFrame } from '../../src/node/pubsub/wire.js';
import {
  decodeReplyMessage,
  decodeRequest,
  encodeReplyMessage,
  encodeRequest,
} from '../../src/node/routing/wire.js';
import { decodeScriptMessage, encodeScriptMessage } from '../../src/node/txn/script-messages.js';
import { integer } from '../../src/resp/reply.js';
import { decodeClockMessage, encodeClockMessage } from '../../src/rpc/codec/clock-codec.js';
import { decodeHeartbeat, encodeHeartbeat } from '../../src/rpc/codec/heartbeat-codec.js';
import {
  decodeSnapshotAck,
  decodeSnapshotMessage,
  encodeSnapshotAck,
  encodeSnapshotMessage,
} from '../../src/slot/snapshot/codec.js';

function examples<T extends { kind: string }>(
  encode: (message: T) => Buffer,
  decode: (bytes: Buffer) => T,
  byKind: NoInfer<{ [K in T['kind']]: Omit<Extract<T, { kind: K }>, 'kind'>[] }>,
) {
  const encoded = Object.entries<object[]>(byKind).flatMap(([kind, all]) =>
    all.map((fields) => encode({ kind, ...fields } as T)),
  );
  return { encoded, recode: (bytes: Buffer) => encode(decode(bytes)) };
}

const [requestId, transferId, topic, payload] = [2 ** 40, 'id', 'c\xff', Buffer.from('data')];
const entry = { groupId: 300, term: 2, index: 3 };
const query = { requestId, groupId: 300 };
const waiter = { requestId: 0, groupId: 300, session: 'é', part: 2 };
const leader = { requestId, leaderNodeId: 2, term: 3 };
const position = { requestId, backlogId: 2, seq: 3 };
const at = { index: 5, term: 6 };
const range = { from: 10, to: 200 };
const finding = { index: 3, hasMajority: true, nodeIds: [4, 5], condemned: [6] };
const execute = {
  ...query,
  expectedTerm: 2,
  remainingMs: 3.5,
  session: 's',
  body: { kind: 'pipelined', commands: [[payload]] },
} as const;
const configuration = { voters: [1], votersOutgoing: [], learners: [2], learnersNext: [], autoLeave: false };
const meta = { appliedIndex: 5, appliedTerm: 6, timeMs: 7, keys: 8, configuration };
const digests = [
  { kind: 'digest', hash: 'h' },
  { kind: 'unreadable', reason: 'r' },
  { kind: 'skipped' },
  { kind: 'absent' },
] as const;

export const PEER_EXAMPLES = {
  heartbeat: {
    encoded: [
      encodeHeartbeat({ space: 2, stopping: true, busyMs: 250, times: [{ groupId: 4, timeMs: 500 }] }),
    ],
    recode: (bytes: Buffer) => encodeHeartbeat(decodeHeartbeat(bytes)),
  },
  clock: examples(encodeClockMessage, decodeClockMessage, {
    probe: [{ sentMs: 1.5 }],
    reply: [{ sentMs: 1, wallMs: 2 ** 41 }],
    changed: [{}],
  }),
  consistency: examples(encodeCheckMessage, decodeCheckMessage, {
    digestRequest: [{ ...entry, memberId: 4 }],
    digestReply: digests.map((result) => ({ ...entry, memberId: 4, result })),
    finding: [undefined, [7]].map((witnesses) => ({ ...entry, finding: { ...finding, witnesses } })),
    clean: [entry],
  }),
  pubsub: examples(encodePubSubFrame, decodePubSubFrame, {
    topics: [{ number: 2, isFirst: true, changes: [{ isAdded: false, topic }] }],
    topicsAck: [{ number: 2 }],
    message: [{ id: 2, topic, payload }],
    countRequest: [{ id: 2, topics: [topic, 'b'] }],
    counts: [{ id: 2, counts: [3, 400] }],
    classes: [{ atMs: 2, letters: 'KEA' }],
    invalidate: [
      { isBroadcast: true, writer: 'w', database: 3, names: [topic] },
      { isBroadcast: false, writer: '', names: undefined },
    ],
    entryMessage: [{ entry, topic, payload }],
    resume: [position],
    position: [position, { ...position, lostAgeMs: 0 }],
    sequenced: [{ seq: 2, ageMs: 3, payload }],
  }),
  request: examples(encodeRequest, decodeRequest, {
    execute: [
      { ...execute, access: 'read' },
      { ...execute, access: 'write', waits: 1, expectedRange: range },
    ],
    leader: [query],
    removalProof: [{ ...query, memberId: 2, term: 3 }],
    acks: [{ ...query, ...at, needed: 2, remainingMs: 2.5 }],
    leave: [waiter],
    outcomes: [{ ...query, query: { term: 2, afterIndex: 3, fence: 4, sequences: [5, 6] } }],
    term: [{ ...query, term: 2 }],
  }),
  reply: examples(encodeReplyMessage, decodeReplyMessage, {
    done: [
      { requestId, replies: [payload] },
      { requestId, replies: [], at },
      { requestId, replies: [], at, parts: [{ groupId: 300, at }] },
    ],
    rejected: [
      { ...leader, reason: 'busy' },
      { ...leader, reason: 'moved', range },
      { ...leader, reason: 'scriptBusy' },
      { ...leader, reason: 'functionBusy' },
    ],
    unknown: [{ requestId }],
    leader: [leader],
    removalProof: [{ requestId, verdict: 'removed', term: 3 }],
    acks: [{ requestId, count: 2, lost: true }],
    part: [{ requestId, bytes: payload }],
    woken: [waiter],
    outcomes: [
      {
        requestId,
        verdicts: [
          { kind: 'done', sequence: 2, logPosition: at, replies: [integer(1)] },
          { kind: 'notLogged', sequence: 3 },
          { kind: 'unknown', sequence: 4 },
        ],
      },
    ],
    term: [{ requestId, progress: { committedIndex: 2, isFinal: true } }],
  }),
  scripts: examples(encodeScriptMessage, decodeScriptMessage, {
    running: [{ session: 's' }],
    busy: [{ txnId: 't', groupIds: [2, 300], isFunction: true }],
    kill: [{ requestId, tableIds: [0, 300], isFunction: false }],
    killReply: [{ requestId, result: 'killed' }],
  }),
  snapshot: examples(encodeSnapshotMessage, decodeSnapshotMessage, {
    begin: [{ transferId, groupId: 1, from: 2, to: 3, term: 4, meta }],
    chunk: [{ transferId, sequence: 1, bytes: payload }],
    end: [{ transferId, sequence: 1, rows: 2, checksum: 3 }],
    cancel: [{ transferId }],
  }),
  snapshotAck: examples(encodeSnapshotAck, decodeSnapshotAck, {
    written: [{ transferId, sequence: 1 }],
    rejected: [{ transferId, reason: 'r' }],
    installed: [{ transferId }],
    busy: [{ transferId }],
  }),
};
