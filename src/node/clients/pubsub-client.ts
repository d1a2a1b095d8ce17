/**
 * One connection's side of Pub/Sub: its subscriptions, and publishing.
 *
 * SUBSCRIBE is answered with one confirmation for each channel. The first takes the place of the reply, the others follow directly, and messages
 * on those channels come after them: a client never gets a message before the confirmation.
 *
 * PUBLISH goes out only when the connection's earlier requests are answered, so a subscriber that gets the message can read what was written
 * before it. Later requests don't wait for that.
 */
import { CHANNELS_LEVEL } from '../../cluster/features.js';
import { CommandError } from '../../commands/core/command-spec.js';
import type { Request } from '../../commands/core/command-table.js';
import type { ChannelKind, ChannelsView } from '../../commands/server/session.js';
import type { Connection } from '../../resp/connection.js';
import { bulk, error, integer, NULL, type Reply } from '../../resp/reply.js';
import type { Channels } from '../pubsub/pubsub.js';
import type { Subscriber } from '../pubsub/subscriptions.js';
import { isOfKind, nameOf, type Topic, topicOf } from '../pubsub/topic.js';
import { Topics } from '../pubsub/topic-set.js';
import { STARTING } from '../routing/error-replies.js';
import type { SessionQueue } from '../routing/session-queue.js';
import type { Heard } from '../stats/client-info.js';
import type { SessionHost } from './session-deps.js';
import { Tracking, type TrackingHost } from './tracking.js';
import { nowOrLater } from './value-or-promise.js';

const NONE: ReadonlySet<Topic> = new Set();
const NOTHING = { channel: 0, pattern: 0, shard: 0, prefix: 0 } as const;
const PREFIXES: Readonly<Record<ChannelKind, string>> = { channel: '', pattern: 'p', shard: 's', prefix: '' };
export class Listener implements ChannelsView, Subscriber {
  /** Created on demand: most connections never subscribe. */
  private listensTo: Topics | undefined;
  readonly tracking: Tracking;
  /** Topics whose subscription is not confirmed yet. Their messages are not delivered. */
  private unconfirmed = NONE;
  /** The connection's count of requests at its last SUBSCRIBE. */
  private subscribedAt = -1;

  constructor(
    private readonly host: Pick<SessionHost, 'channels' | 'topology'> & TrackingHost,
    private readonly connection: Pick<Connection, 'protocol' | 'push' | 'requests' | 'requestsInFlight'>,
    private readonly queue: () => Pick<SessionQueue, 'name' | 'rememberReads' | 'whenAnswered'>,
    isByRange: () => boolean,
  ) {
    const channels = (): Channels => this.channelsFor('client tracking');
    this.tracking = new Tracking(host, connection, queue, channels, isByRange);
  }

  get isListening(): boolean {
    return this.listensTo !== undefined && this.listensTo.size > 0;
  }

  /** How many topics of each kind. */
  get counts(): Readonly<Record<ChannelKind, number>> {
    return this.listensTo?.counts ?? NOTHING;
  }

  get heard(): readonly Heard[] {
    return [...this.topics].map((topic) => ({ name: nameOf(topic), isPattern: isOfKind(topic, 'pattern') }));
  }

  private get topics(): Topics {
    this.listensTo ??= new Topics();
    return this.listensTo;
  }

  /** Refuses a command that is not allowed while subscribed: in RESP2 a client can't distinguish other replies from messages. */
  refusal({ row: { name } }: Request): Reply | undefined {
    if (!this.isListening || this.connection.protocol === 3) return undefined;
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
    return error(`ERR Can't execute '${name}': only ${allowed} are allowed in this context`);
  }

  hear(topic: Topic, message: Reply, isOwn: boolean): boolean {
    if (this.unconfirmed.has(topic)) return false;
    // If SUBSCRIBE is the newest request, its reply may still be pending, and the message must not overtake it.
    this.connection.push(message, isOwn || this.connection.requests === this.subscribedAt);
    return true;
  }

  subscribe(kind: ChannelKind, names: readonly Buffer[]): Reply | Promise<Reply> {
    const channels = this.channelsFor(`${PREFIXES[kind]}subscribe`);
    const fresh: Topic[] = [];
    const answers = names.map((name) => {
      const topic = topicOf(kind, name);
      if (!this.topics.has(topic)) fresh.push(topic);
      this.topics.add(topic);
      return this.confirmation('subscribe', kind, bulk(name));
    });
    this.subscribedAt = this.connection.requests;
    this.unconfirmed = new Set(fresh);
    return nowOrLater((done) =>
      channels.subscribe(fresh, this, () => {
        this.unconfirmed = NONE;
        done(this.answerEach(answers));
      }),
    );
  }

  unsubscribe(kind: ChannelKind, names: readonly Buffer[]): Reply {
    const topics =
      names.length === 0
        ? [...this.topics].filter((topic) => isOfKind(topic, kind))
        : names.map((name) => topicOf(kind, name));
    if (topics.length === 0) return this.confirmation('unsubscribe', kind, NULL);
    const left = new Set(topics.filter((topic) => this.topics.has(topic)));
    const answers = topics.map((topic) => {
      this.topics.delete(topic);
      return this.confirmation('unsubscribe', kind, bulk(nameOf(topic)));
    });
    if (left.size > 0) this.host.channels.unsubscribe([...left], this);
    return this.answerEach(answers);
  }

  /** Ends tracking and all subscriptions without confirmations, when the connection closes or is reset. */
  leave(): void {
    this.tracking.turnOff();
    if (!this.isListening) return;
    const topics = [...this.topics];
    for (const topic of topics) this.topics.delete(topic);
    this.host.channels.unsubscribe(topics, this);
  }

  publish(kind: ChannelKind, name: Buffer, payload: Buffer): Reply | Promise<Reply> {
    const channels = this.channelsFor(`${PREFIXES[kind]}publish`);
    const count = nowOrLater<number | Promise<number>>((done) =>
      this.queue().whenAnswered(() => done(channels.publish(topicOf(kind, name), payload, this))),
    );
    return count instanceof Promise ? count.then(integer) : integer(count);
  }

  active(kind: ChannelKind): readonly Buffer[] {
    return [...this.channelsFor('pubsub').topics(kind)].map(nameOf);
  }

  count(kind: ChannelKind, names: readonly Buffer[]): readonly number[] | Promise<readonly number[]> {
    return this.channelsFor('pubsub').count(names.map((name) => topicOf(kind, name)));
  }

  private channelsFor(command: string): Channels {
    const topology = this.host.topology();
    if (topology.isUnknown) throw new CommandError(STARTING.text);
    if (topology.featureLevel >= CHANNELS_LEVEL) return this.host.channels;
    const name = command.toUpperCase();
    throw new CommandError(`ERR ${name} needs all nodes to be upgraded: some run an older version`);
  }

  private confirmation(word: string, kind: ChannelKind, name: Reply): Reply {
    const { channel, pattern, shard } = this.counts;
    const count = integer(kind === 'shard' ? shard : channel + pattern);
    return { kind: 'push', items: [bulk(PREFIXES[kind] + word), name, count] };
  }

  private answerEach([first, ...others]: readonly Reply[]): Reply {
    for (const answer of others) this.connection.push(answer, true);
    return first!;
  }
}
