/**
 * Pub/Sub commands: SUBSCRIBE and its variants, PUBLISH, SPUBLISH and PUBSUB.
 *
 * The client's node runs these commands itself (node/pubsub/). PUBLISH and SPUBLISH also have a `write`
 * handler for scripts and transactions, which run as an entry in a slot's Raft log. There the message is sent
 * only after the entry is applied, so the number of receivers is unknown and the reply is 0.
 */
import { array, bulk, error, integer, type Reply } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, LocalCommand, WriteCommand } from '../core/command-spec.js';
import { quoteArg, SYNTAX_ERROR } from '../core/errors.js';
import { keyAt, keys, keysFrom } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import type { ChannelKind, Session } from '../server/session.js';
import { globMatches } from '../util/glob.js';

const SUBSCRIBE_FLAGS = flagsAndCategories('pubsub', ['pubsub', 'noscript', 'loading', 'stale']);
const PUBLISH_FLAGS = flagsAndCategories('pubsub', ['pubsub', 'loading', 'stale', 'fast']);
const INTROSPECTION_FLAGS = flagsAndCategories('pubsub', ['pubsub', 'loading', 'stale']);
const SHARD_CHANNELS = keys(keysFrom(1, 'not_key'));

/**
 * A command that normally runs on the client's node, but is logged when it is part of a transaction or
 * script.
 */
type PublishCommand = LocalCommand & Pick<WriteCommand, 'write' | 'level'>;

function subscribeCommand(name: string, kind: ChannelKind, since: string, description: string): LocalCommand {
  return {
    name,
    summary: `Listens for messages published to ${description}.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of names given.', arity: -2 },
    ...SUBSCRIBE_FLAGS,
    allowedWhileSubscribed: true,
    ...(kind === 'shard' && { keys: SHARD_CHANNELS }),
    local: (session, args) => session.pubsub.subscribe(kind, args.slice(1)),
  };
}

function unsubscribeCommand(
  name: string,
  kind: ChannelKind,
  since: string,
  description: string,
): LocalCommand {
  return {
    name,
    summary: `Unsubscribes from the given ${description}, or from all of them if none are given.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of names given.', arity: -1 },
    ...SUBSCRIBE_FLAGS,
    allowedWhileSubscribed: true,
    ...(kind === 'shard' && { keys: SHARD_CHANNELS }),
    local: (session, args) => session.pubsub.unsubscribe(kind, args.slice(1)),
  };
}

const publish = {
  name: 'publish',
  summary: 'Posts a message to a channel and returns the number of clients that received it.',
  since: '2.0.0',
  level: 2,
  group: 'pubsub',
  complexity:
    'O(N+M) where N is the number of subscribers of the channel and M is the number of subscribed patterns.',
  arity: 3,
  ...PUBLISH_FLAGS,
  local: (session, args) => session.pubsub.publish('channel', args[1]!, args[2]!),
  write(txn, args) {
    txn.publish({ channel: args[1]!, payload: args[2]!, isSharded: false });
    return integer(txn.surroundings?.countReceivers(args[1]!, false) ?? 0);
  },
} as const satisfies PublishCommand;

const spublish = {
  name: 'spublish',
  summary: 'Posts a message to a sharded channel and returns the number of clients that received it.',
  since: '7.0.0',
  level: 2,
  group: 'pubsub',
  complexity: 'O(N) where N is the number of subscribers of the channel.',
  arity: 3,
  ...PUBLISH_FLAGS,
  keys: keys(keyAt(1, 'not_key')),
  local: (session, args) => session.pubsub.publish('shard', args[1]!, args[2]!),
  write(txn, args) {
    txn.publish({ channel: args[1]!, payload: args[2]!, isSharded: true });
    return integer(txn.surroundings?.countReceivers(args[1]!, true) ?? 0);
  },
} as const satisfies PublishCommand;

function channelsCommand(name: string, kind: ChannelKind, since: string, description: string): LocalCommand {
  return {
    name,
    summary: `Lists the ${description} that have at least one subscriber.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of active channels.', arity: -2 },
    ...INTROSPECTION_FLAGS,
    local(session, args) {
      if (args.length > 3) {
        const subcommand = quoteArg(args[1]!);
        return error(
          `ERR unknown subcommand or wrong number of arguments for '${subcommand}'. Try PUBSUB HELP.`,
        );
      }
      const [, , pattern] = args;
      const names = session.pubsub.activeChannels(kind);
      return array(
        names
          .filter((channel) => pattern === undefined || globMatches(pattern, channel))
          .map((channel) => bulk(channel)),
      );
    },
  };
}

function numsubCommand(name: string, kind: ChannelKind, since: string, description: string): LocalCommand {
  return {
    name,
    summary: `Counts the subscribers of ${description}.`,
    ...{ since, group: 'pubsub', complexity: 'O(N) where N is the number of channels given.', arity: -2 },
    ...INTROSPECTION_FLAGS,
    local: (session, args) => countSubscribers(session, kind, args.slice(2)),
  };
}

async function countSubscribers(session: Session, kind: ChannelKind, names: Args): Promise<Reply> {
  const counts = await session.pubsub.subscriberCounts(kind, names);
  return array(names.flatMap((name, at) => [bulk(name), integer(counts[at]!)]));
}

const numpat: LocalCommand = {
  name: 'pubsub|numpat',
  summary: 'Returns the number of patterns that have at least one subscriber.',
  since: '2.8.0',
  group: 'pubsub',
  complexity: 'O(N) where N is the number of patterns.',
  arity: 2,
  ...INTROSPECTION_FLAGS,
  local: (session) => integer(session.pubsub.activeChannels('pattern').length),
};

const help: LocalCommand = {
  name: 'pubsub|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '6.2.0',
  group: 'pubsub',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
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

const pubsub: LocalCommand = {
  name: 'pubsub',
  summary: 'A container for Pub/Sub commands.',
  since: '2.8.0',
  group: 'pubsub',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [
    channelsCommand('pubsub|channels', 'channel', '2.8.0', 'channels'),
    help,
    numpat,
    numsubCommand('pubsub|numsub', 'channel', '2.8.0', 'channels'),
    channelsCommand('pubsub|shardchannels', 'shard', '7.0.0', 'sharded channels'),
    numsubCommand('pubsub|shardnumsub', 'shard', '7.0.0', 'sharded channels'),
  ],
  local: () => error(SYNTAX_ERROR),
};

export const pubsubCommands = [
  subscribeCommand('subscribe', 'channel', '2.0.0', 'channels'),
  unsubscribeCommand('unsubscribe', 'channel', '2.0.0', 'channels'),
  subscribeCommand('psubscribe', 'pattern', '2.0.0', 'channels that match patterns'),
  unsubscribeCommand('punsubscribe', 'pattern', '2.0.0', 'patterns'),
  subscribeCommand('ssubscribe', 'shard', '7.0.0', 'sharded channels'),
  unsubscribeCommand('sunsubscribe', 'shard', '7.0.0', 'sharded channels'),
  publish,
  spublish,
  pubsub,
];
