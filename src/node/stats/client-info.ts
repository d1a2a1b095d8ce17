/**
 * A connection as CLIENT LIST and CLIENT INFO show it: Redis' fields in Redis' order, zeros for what has no meaning here.
 */
import type { Args } from '../../commands/core/command-spec.js';
import type { ChannelKind, TrackingView } from '../../commands/server/session.js';
import type { Connection } from '../../resp/connection.js';

/** One subscription of a connection. */
export interface Heard {
  readonly name: Buffer;
  readonly isPattern: boolean;
}

/** The parts of a session that other sessions may see. */
export interface ClientFacts {
  readonly connection: Connection;
  readonly name: string;
  readonly libName: string;
  readonly libVersion: string;
  readonly connectedAtMs: number;
  readonly lastRequestAtMs: number;
  readonly lastCommand: string;
  readonly current: {
    readonly user: string;
    readonly databaseId: number;
    readonly isUserDeleted: boolean;
    mayHear(heard: readonly Heard[]): boolean;
  };
  /** `queued`: number of commands in the open transaction; undefined outside MULTI. */
  readonly transaction: {
    readonly queued: number | undefined;
    readonly watched: readonly { readonly groupId: number; readonly keys: readonly Buffer[] }[];
  };
  readonly blocked: {
    readonly isWaiting: boolean;
    readonly keys: { readonly names: readonly string[]; readonly orGone: boolean };
  };
  readonly channels: {
    readonly isListening: boolean;
    readonly heard: readonly Heard[];
    readonly counts: Readonly<Record<ChannelKind, number>>;
    readonly tracking: Pick<TrackingView, 'state'>;
  };
  /** Makes the session recompute its active gates (node/clients/request-checks.ts). */
  gatesChanged(): void;
}

/** The client's line. `asking`: its request for this line, which is still in its buffer, as Redis counts. */
export function clientLine(client: ClientFacts, nowMs: number, asking: Args = []): string {
  const { connection, current, transaction } = client;
  const { channel, pattern, shard } = client.channels.counts;
  const received = connection.bufferedBytes + requestBytes(asking);
  const fields: readonly (readonly [string, string | number])[] = [
    ['id', connection.id],
    ['addr', connection.remoteAddress],
    ['laddr', connection.localAddress],
    ['fd', 0],
    ['name', client.name],
    ['age', Math.floor((nowMs - client.connectedAtMs) / 1000)],
    ['idle', Math.floor((nowMs - client.lastRequestAtMs) / 1000)],
    ['flags', flagsOf(client)],
    ['db', current.databaseId],
    ['sub', channel],
    ['psub', pattern],
    ['ssub', shard],
    ['multi', transaction.queued ?? -1],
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
    ['user', current.user],
    ['redir', client.channels.tracking.state?.redirect ?? -1],
    ['resp', connection.protocol],
    ['lib-name', client.libName],
    ['lib-ver', client.libVersion],
  ];
  return fields.map(([field, value]) => `${field}=${value}`).join(' ');
}

/** The distinct keys that the client watches, each prefixed with its slot's group. */
export function watchedKeys({ transaction }: ClientFacts): readonly string[] {
  const names = transaction.watched.flatMap(({ groupId, keys }) =>
    keys.map((key) => `${groupId} ${key.toString('latin1')}`),
  );
  return [...new Set(names)];
}

/** Bytes of a request as clients write it; 0: there is none. */
export function requestBytes(argv: Args): number {
  if (argv.length === 0) return 0;
  const head = (count: number): number => `*${count}\r\n`.length;
  return argv.reduce((sum, { length }) => sum + head(length) + length + 2, head(argv.length));
}

function flagsOf({ blocked, channels, transaction }: ClientFacts): string {
  const { state } = channels.tracking;
  const flags = [
    channels.isListening && 'P',
    transaction.queued !== undefined && 'x',
    blocked.isWaiting && 'b',
    state !== undefined && 't',
    state?.isRedirectBroken && 'R',
    state?.isBroadcast && 'B',
  ];
  return flags.filter((flag) => typeof flag === 'string').join('') || 'N';
}
