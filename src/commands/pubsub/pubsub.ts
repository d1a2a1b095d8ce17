/**
 * Channels: SUBSCRIBE and its kin, PUBLISH, PUBSUB.
 *
 * The client's own node answers them (node/pubsub/). PUBLISH has a second body for scripts, which run as an entry of a slot's log: there
 * the message is an effect like a write, sent once the entry is applied, so nobody can know how many will get it.
 */
import { array, bulk, error, integer, type Reply } from '../../resp/reply.js';
import { traits } from '../core/command-flags.js';
import type { Args, LocalRow, WriteRow } from '../core/command-spec.js';
import { quoted, SYNTAX_ERROR } from '../core/errors.js';
import { keyAt, keys, keysFrom } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import type { ChannelKind, Session } from '../server/session.js';
import { globMatches } from '../util/glob.js';

const LISTEN = traits('pubsub', ['pubsub', 'noscript', 'loading', 'stale']);
const SPEAK = traits('pubsub', ['pubsub', 'loading', 'stale', 'fast']);
const LOOK = traits('pubsub', ['pubsub', 'loading', 'stale']);
const SHARD_CHANNELS = keys(keysFrom(1, 'not_key'));

/** A command that the client's node runs, or that is logged as a part of a transaction or script. */
type SpeakRow = LocalRow & Pick<WriteRow, 'write' | 'level'>;

function subscribeRow(name: string, kind: ChannelKind, since: string, what: string): LocalRow {
  return {
    name,
    summary: `Listens for messages published to ${what}.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of names given.', arity: -2 },
    ...LISTEN,
    whileListening: true,
    ...(kind === 'shard' && { keys: SHARD_CHANNELS }),
    local: (session, args) => session.channels.subscribe(kind, args.slice(1)),
  };
}

function unsubscribeRow(name: string, kind: ChannelKind, since: string, what: string): LocalRow {
  return {
    name,
    summary: `Stops listening to ${what}; without names to all of that kind.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of names given.', arity: -1 },
    ...LISTEN,
    whileListening: true,
    ...(kind === 'shard' && { keys: SHARD_CHANNELS }),
    local: (session, args) => session.channels.unsubscribe(kind, args.slice(1)),
  };
}

const publish = {
  name: 'publish',
  summary: 'Posts a message to a channel; answers how many clients got it.',
  since: '2.0.0',
  level: 2,
  group: 'pubsub',
  complexity: 'O(N+M) where N is the number of subscribers of the channel and M that of patterns.',
  arity: 3,
  ...SPEAK,
  local: (session, args) => session.channels.publish('channel', args[1]!, args[2]!),
  write(txn, args) {
    txn.publish({ channel: args[1]!, payload: args[2]!, isSharded: false });
    return integer(0);
  },
} as const satisfies SpeakRow;

const spublish = {
  name: 'spublish',
  summary: 'Posts a message to a sharded channel; answers how many clients got it.',
  since: '7.0.0',
  level: 2,
  group: 'pubsub',
  complexity: 'O(N) where N is the number of subscribers of the channel.',
  arity: 3,
  ...SPEAK,
  keys: keys(keyAt(1, 'not_key')),
  local: (session, args) => session.channels.publish('shard', args[1]!, args[2]!),
  write(txn, args) {
    txn.publish({ channel: args[1]!, payload: args[2]!, isSharded: true });
    return integer(0);
  },
} as const satisfies SpeakRow;

function channelsRow(name: string, kind: ChannelKind, since: string, what: string): LocalRow {
  return {
    name,
    summary: `Lists ${what} that somebody listens to.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of active channels.', arity: -2 },
    ...LOOK,
    local(session, args) {
      if (args.length > 3) {
        const given = quoted(args[1]!);
        return error(`ERR unknown subcommand or wrong number of arguments for '${given}'. Try PUBSUB HELP.`);
      }
      const [, , pattern] = args;
      const names = session.channels.active(kind);
      return array(
        names.filter((one) => pattern === undefined || globMatches(pattern, one)).map((one) => bulk(one)),
      );
    },
  };
}

function countRow(name: string, kind: ChannelKind, since: string, what: string): LocalRow {
  return {
    name,
    summary: `Counts the subscribers of ${what}.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of channels given.', arity: -2 },
    ...LOOK,
    local: (session, args) => countSubscribers(session, kind, args.slice(2)),
  };
}

async function countSubscribers(session: Session, kind: ChannelKind, names: Args): Promise<Reply> {
  const counts = await session.channels.count(kind, names);
  return array(names.flatMap((name, at) => [bulk(name), integer(counts[at]!)]));
}

const numpat: LocalRow = {
  name: 'pubsub|numpat',
  summary: 'Counts the patterns that somebody listens to.',
  since: '2.8.0',
  group: 'pubsub',
  complexity: 'O(N) where N is the number of patterns.',
  arity: 2,
  ...LOOK,
  local: (session) => integer(session.channels.active('pattern').length),
};

const help: LocalRow = {
  name: 'pubsub|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '6.2.0',
  group: 'pubsub',
  complexity: 'O(1)',
  arity: 2,
  ...traits([], ['loading', 'stale']),
  local: () =>
    helpReply('pubsub', [
      'CHANNELS [<pattern>]',
      "    Return the currently active channels matching a <pattern> (default: '*').",
      'NUMPAT',
      '    Return number of subscriptions to patterns.',
      'NUMSUB [<channel> ...]',
      '    Return the number of subscribers for the specified channels, excluding',
      '    pattern subscriptions(default: no channels).',
      'SHARDCHANNELS [<pattern>]',
      "    Return the currently active shard level channels matching a <pattern> (default: '*').",
      'SHARDNUMSUB [<shardchannel> ...]',
      '    Return the number of subscribers for the specified shard level channel(s)',
    ]),
};

const pubsub: LocalRow = {
  name: 'pubsub',
  summary: 'A container for Pub/Sub commands.',
  since: '2.8.0',
  group: 'pubsub',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...traits([], []),
  subcommands: [
    channelsRow('pubsub|channels', 'channel', '2.8.0', 'channels'),
    help,
    numpat,
    countRow('pubsub|numsub', 'channel', '2.8.0', 'channels'),
    channelsRow('pubsub|shardchannels', 'shard', '7.0.0', 'sharded channels'),
    countRow('pubsub|shardnumsub', 'shard', '7.0.0', 'sharded channels'),
  ],
  local: () => error(SYNTAX_ERROR),
};

export const pubsubRows = [
  subscribeRow('subscribe', 'channel', '2.0.0', 'channels'),
  unsubscribeRow('unsubscribe', 'channel', '2.0.0', 'channels'),
  subscribeRow('psubscribe', 'pattern', '2.0.0', 'channels that match patterns'),
  unsubscribeRow('punsubscribe', 'pattern', '2.0.0', 'patterns'),
  subscribeRow('ssubscribe', 'shard', '7.0.0', 'sharded channels'),
  unsubscribeRow('sunsubscribe', 'shard', '7.0.0', 'sharded channels'),
  publish,
  spublish,
  pubsub,
];
