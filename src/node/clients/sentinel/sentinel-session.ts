/**
 * A connection to the Sentinel port, on which a node looks like a Redis Sentinel process. The port usually has no
 * password, so it does not use `ClientSession`: nothing here can reach tables, channels or other clients.
 */
import { type Args, CommandError } from '../../../commands/core/command-spec.js';
import { resolveCommand } from '../../../commands/core/command-table.js';
import { SYNTAX_ERROR, wrongArity } from '../../../commands/core/errors.js';
import { parseClientName } from '../../../commands/server/client.js';
import { parseHelloOptions, redisVersion } from '../../../commands/server/connection.js';
import { toErrorReply } from '../../../commands/server/local.js';
import { type SentinelClient, sentinelHandler } from '../../../commands/server/sentinel.js';
import type { SentinelNodeView } from '../../../commands/server/session.js';
import type { Connection, RequestHandler } from '../../../resp/connection.js';
import type { ReplyCallback } from '../../../resp/handler.js';
import {
  array,
  bulk,
  EMPTY_ARRAY,
  error,
  integer,
  map,
  NULL,
  OK,
  type Reply,
  simple,
} from '../../../resp/reply.js';
import type { Subscriber } from '../../pubsub/subscriptions.js';
import { isOfKind, type Topic, topicName, toTopic } from '../../pubsub/topic.js';
import { NOT_AUTHENTICATED, WRONG_PASSWORD } from '../../routing/error-replies.js';
import type { SentinelPort } from './sentinel-port.js';

/** More than the number of events that Redis Sentinel has. */
const SUBSCRIPTIONS_MAX = 64;

export class SentinelSession implements RequestHandler, SentinelClient, Subscriber {
  private readonly topics = new Set<Topic>();
  private isAuthenticated: boolean;
  private name = '';

  constructor(
    readonly sentinel: SentinelPort,
    private readonly connection: Connection,
  ) {
    this.isAuthenticated = !sentinel.hasPassword;
    // The longest command of this port is SUBSCRIBE.
    connection.limitRequests(1 + SUBSCRIPTIONS_MAX);
  }

  execute(argv: Args, respond: ReplyCallback): 'hold' {
    void this.run(argv).catch(toErrorReply).then(respond);
    return 'hold';
  }

  closed(): void {
    for (const topic of this.topics) this.sentinel.subscriptions.remove(topic, this);
  }

  get isSubscriber(): boolean {
    return this.topics.size > 0;
  }

  onMessage(_topic: Topic, message: Reply): boolean {
    this.connection.push(message, this.connection.requestsInFlight > 0);
    return true;
  }

  get runId(): string {
    return this.sentinel.runId;
  }

  listedNames(): readonly string[] {
    return this.sentinel.masterNames();
  }

  replicasOf(master: SentinelNodeView): readonly SentinelNodeView[] {
    return this.sentinel.replicasOf(master);
  }

  quit(): void {
    this.connection.closeAfterReplies();
  }

  private async run(argv: Args): Promise<Reply> {
    const request = resolveCommand(argv);
    if (!this.isAuthenticated && !request.spec?.flags.includes('no_auth')) return NOT_AUTHENTICATED;
    if (request.kind === 'rejected') return request.reply;
    return sentinelHandler(request.spec)?.(this, argv) ?? this.runGeneralCommand(request.spec.name, argv);
  }

  private runGeneralCommand(command: string, argv: Args): Reply | Promise<Reply> {
    switch (command) {
      case 'auth':
        if (argv.length > 3) return error(SYNTAX_ERROR);
        return this.authenticate(argv.at(-1)!) ? OK : WRONG_PASSWORD;
      case 'hello':
        return this.hello(argv);
      case 'ping':
        if (argv.length > 2) return error(wrongArity(command));
        if (this.isSubscriber && this.connection.protocol === 2)
          return array([bulk('pong'), bulk(argv[1] ?? '')]);
        return argv[1] === undefined ? simple('PONG') : bulk(argv[1]);
      case 'info':
        return this.info(argv.slice(1).map((section) => section.toString().toLowerCase()));
      case 'role':
        return array([bulk('sentinel'), array(this.listedNames().map((name) => bulk(name)))]);
      case 'client|id':
        return integer(this.connection.id);
      case 'client|getname':
        return this.name === '' ? NULL : bulk(this.name);
      case 'client|setname':
        this.name = parseClientName(argv[2]!);
        return OK;
      case 'client|setinfo':
        return OK;
      case 'subscribe':
      case 'psubscribe':
      case 'unsubscribe':
      case 'punsubscribe':
        return this.changeSubscriptions(command, argv.slice(1));
      case 'quit':
        this.quit();
        return OK;
      default:
        return error(`ERR unknown command '${command}' on the Sentinel port; connect to the master instead`);
    }
  }

  private authenticate(password: Buffer): boolean {
    const isValid = this.sentinel.acceptsPassword(password);
    this.isAuthenticated ||= isValid;
    return isValid;
  }

  private hello(argv: Args): Reply {
    const { connection } = this;
    const { protocol = connection.protocol, credentials, name = this.name } = parseHelloOptions(argv);
    if (credentials !== undefined && !this.authenticate(credentials.password)) return WRONG_PASSWORD;
    if (!this.isAuthenticated) return NOT_AUTHENTICATED;
    this.name = name;
    connection.protocol = protocol;
    return map([
      [bulk('server'), bulk('redis')],
      [bulk('version'), bulk(redisVersion)],
      [bulk('proto'), integer(protocol)],
      [bulk('id'), integer(connection.id)],
      [bulk('mode'), bulk('sentinel')],
      [bulk('modules'), EMPTY_ARRAY],
    ]);
  }

  private async info(requested: readonly string[]): Promise<Reply> {
    const wants = (section: string): boolean =>
      requested.length === 0 ||
      [section, 'all', 'default', 'everything'].some((name) => requested.includes(name));
    const sections: string[][] = [];
    if (wants('server'))
      sections.push([
        '# Server',
        `redis_version:${redisVersion}`,
        'redis_mode:sentinel',
        `run_id:${this.runId}`,
      ]);
    if (wants('sentinel')) {
      const masters = await Promise.all(
        this.listedNames().map(async (name, at) => `master${at}:${await this.describeMaster(name)}`),
      );
      sections.push(['# Sentinel', `sentinel_masters:${masters.length}`, 'sentinel_tilt:0', ...masters]);
    }
    return bulk(sections.map((lines) => `${lines.join('\r\n')}\r\n`).join('\r\n'));
  }

  private async describeMaster(name: string): Promise<string> {
    const master = (await this.sentinel.findMaster(name))?.node;
    const state =
      master === undefined
        ? 'status=sdown,address=:0,slaves=0'
        : `status=ok,address=${master.host}:${master.port},slaves=${this.replicasOf(master).length}`;
    return `name=${name},${state},sentinels=${this.sentinel.otherNodes().length + 1}`;
  }

  private changeSubscriptions(command: string, names: Args): Reply {
    const { topics } = this;
    const { subscriptions } = this.sentinel;
    const kind = command.startsWith('p') ? 'pattern' : 'channel';
    const isAdded = !command.endsWith('unsubscribe');
    const changed =
      names.length > 0
        ? names.map((name) => toTopic(kind, name))
        : [...topics].filter((topic) => isOfKind(topic, kind));
    if (isAdded && new Set([...topics, ...changed]).size > SUBSCRIPTIONS_MAX)
      throw new CommandError(`ERR a Sentinel connection may have at most ${SUBSCRIPTIONS_MAX} subscriptions`);
    const confirm = (name: Reply): Reply => ({
      kind: 'push',
      items: [bulk(command), name, integer(topics.size)],
    });
    const [first = confirm(NULL), ...others] = changed.map((topic) => {
      if (isAdded) {
        topics.add(topic);
        subscriptions.add(topic, this);
      } else if (topics.delete(topic)) subscriptions.remove(topic, this);
      return confirm(bulk(topicName(topic)));
    });
    for (const confirmation of others) this.connection.push(confirmation, true);
    return first;
  }
}
