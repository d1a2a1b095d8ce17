/**
 * Formats a connection for CLIENT LIST and CLIENT INFO. The fields and their order match Redis, and fields
 * that have no meaning in Talus are zero.
 */
import type { Args } from '../../commands/core/command-spec.js';
import type { ChannelKind, TrackingView } from '../../commands/server/session.js';
import type { Connection } from '../../resp/connection.js';
import type { Port } from '../config/port.js';

/** One subscription of a connection. */
export interface Subscription {
  readonly name: Buffer;
  readonly isPattern: boolean;
}

/** The parts of a session that are visible to other sessions. */
export interface ClientInfo {
  readonly connection: Connection;
  readonly port: Port;
  readonly isReplicaPort: boolean;
  readonly allowFollowerRead: boolean;
  readonly isMonitor: boolean;
  readonly noTouch: boolean;
  readonly name: string;
  readonly libName: string;
  readonly libVersion: string;
  readonly connectedAtMs: number;
  readonly lastRequestAtMs: number;
  readonly lastCommand: string;
  readonly context: {
    readonly user: string;
    readonly databaseId: number;
    readonly currentTable: { readonly tableId: number } | undefined;
    readonly isUserDeleted: boolean;
    mayUseSubscriptions(subscriptions: readonly Subscription[]): boolean;
  };
  /** `queued` holds the commands of the open transaction, and is undefined outside MULTI. */
  readonly transaction: {
    readonly queued: readonly unknown[] | undefined;
    readonly watched: readonly { readonly groupId: number; readonly keys: readonly Buffer[] }[];
  };
  readonly blocked: {
    readonly isWaiting: boolean;
    readonly keys: { readonly names: readonly string[]; readonly unblocksOnDelete: boolean };
  };
  readonly pubsub: {
    readonly isSubscribed: boolean;
    readonly subscriptions: readonly Subscription[];
    readonly counts: Readonly<Record<ChannelKind, number>>;
    readonly tracking: Pick<TrackingView, 'state'>;
  };
  /** Makes the session recompute its active pre-dispatch checks (node/clients/request-checks.ts). */
  invalidateChecks(): void;
}

/**
 * Returns the client's line in CLIENT LIST. `currentArgs` is the request that asked for it, which Redis
 * counts as still being in the client's query buffer.
 */
export function formatClientInfo(client: ClientInfo, nowMs: number, currentArgs: Args = []): string {
  const { connection, context, transaction } = client;
  const { channel, pattern, shard } = client.pubsub.counts;
  const received = connection.bufferedBytes + requestBytes(currentArgs);
  const fields: readonly (readonly [string, string | number])[] = [
    ['id', connection.id],
    ['addr', connection.remoteAddress],
    ['laddr', connection.localAddress],
    ['fd', 0],
    ['name', client.name],
    ['age', Math.floor((nowMs - client.connectedAtMs) / 1000)],
    ['idle', Math.floor((nowMs - client.lastRequestAtMs) / 1000)],
    ['flags', clientFlags(client)],
    ['db', context.databaseId],
    ['sub', channel],
    ['psub', pattern],
    ['ssub', shard],
    ['multi', transaction.queued?.length ?? -1],
    ['watch', watchedKeys(client).length],
    ['qbuf', received],
    ['qbuf-free', 0],
    ['argv-mem', 0],
    ['multi-mem', 0],
    ['rbs', 0],
    ['rbp', 0],
    ['obl', connection.unsentBytes],
    ['oll', 0],
    ['omem', connection.unsentBytes],
    ['tot-mem', received + connection.unsentBytes],
    ['events', 'r'],
    ['cmd', client.lastCommand],
    ['user', context.user],
    ['redir', client.pubsub.tracking.state?.redirect ?? -1],
    ['resp', connection.protocol],
    ['lib-name', client.libName],
    ['lib-ver', client.libVersion],
  ];
  return fields.map(([field, value]) => `${field}=${value}`).join(' ');
}

/** Returns the distinct keys that the client watches, each prefixed with the Raft group id of its slot. */
export function watchedKeys({ transaction }: ClientInfo): readonly string[] {
  const names = transaction.watched.flatMap(({ groupId, keys }) =>
    keys.map((key) => `${groupId} ${key.toString('latin1')}`),
  );
  return [...new Set(names)];
}

/** Returns the size of a request in RESP encoding, or 0 if `argv` is empty. */
export function requestBytes(argv: Args): number {
  if (argv.length === 0) return 0;
  const headerBytes = (count: number): number => `*${count}\r\n`.length;
  return argv.reduce((sum, { length }) => sum + headerBytes(length) + length + 2, headerBytes(argv.length));
}

function clientFlags(client: ClientInfo): string {
  const { blocked, pubsub, transaction } = client;
  const { state } = pubsub.tracking;
  const flags = [
    client.isMonitor && 'O',
    pubsub.isSubscribed && 'P',
    transaction.queued !== undefined && 'x',
    blocked.isWaiting && 'b',
    state !== undefined && 't',
    state?.isRedirectBroken && 'R',
    state?.isBroadcast && 'B',
    client.allowFollowerRead && !client.isReplicaPort && 'r',
    client.noTouch && 'T',
  ];
  return flags.filter((flag) => typeof flag === 'string').join('') || 'N';
}
