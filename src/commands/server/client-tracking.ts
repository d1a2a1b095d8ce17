/**
 * CLIENT TRACKING and what belongs to it: clients that keep copies of what they read are told when those are old.
 */
import { array, bulk, error, integer, map, OK, type Reply } from '../../resp/reply.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { CONNECTION_FLAGS, traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow } from '../core/command-spec.js';
import { NOT_AN_INTEGER, quoted, SYNTAX_ERROR, syntaxError } from '../core/errors.js';
import type { Session, TrackingOptions, TrackingState } from './session.js';

const PLAIN = traits('connection', CONNECTION_FLAGS);

const tracking = {
  name: 'client|tracking',
  summary: 'Controls server-assisted client-side caching for the connection.',
  since: '6.0.0',
  group: 'connection',
  complexity: 'O(1). Some options may introduce additional complexity.',
  arity: -3,
  ...PLAIN,
  local(session, args) {
    const options = optionsOf(args);
    if (isWord(args[2]!, 'off')) {
      session.channels.tracking.turnOff();
      return OK;
    }
    if (!isWord(args[2]!, 'on')) return error(SYNTAX_ERROR);
    checkTogether(options, session.channels.tracking.state);
    return session.channels.tracking.turnOn(options);
  },
} as const satisfies LocalRow;

function optionsOf(args: Args): TrackingOptions {
  const options = { redirect: 0, isBroadcast: false, isOptIn: false, isOptOut: false, isNoLoop: false };
  const prefixes: Buffer[] = [];
  for (let at = 3; at < args.length; at++) {
    const word = args[at]!;
    const hasMore = at + 1 < args.length;
    if (isWord(word, 'redirect') && hasMore) {
      if (options.redirect !== 0)
        throw new CommandError('ERR A client can only redirect to a single other client');
      options.redirect = Number(integerArgument(args[++at]!, NOT_AN_INTEGER));
    } else if (isWord(word, 'prefix') && hasMore) prefixes.push(args[++at]!);
    else if (isWord(word, 'bcast')) options.isBroadcast = true;
    else if (isWord(word, 'optin')) options.isOptIn = true;
    else if (isWord(word, 'optout')) options.isOptOut = true;
    else if (isWord(word, 'noloop')) options.isNoLoop = true;
    else throw syntaxError();
  }
  return { ...options, prefixes };
}

const SWITCH_LATER =
  'before disabling tracking for this client, and then re-enabling it with a different mode.';

function checkTogether(wanted: TrackingOptions, now: TrackingState | undefined): void {
  const { isBroadcast, isOptIn, isOptOut, prefixes } = wanted;
  const refuse = (isWrong: boolean | undefined, why: string): void => {
    if (isWrong === true) throw new CommandError(`ERR ${why}`);
  };
  refuse(!isBroadcast && prefixes.length > 0, 'PREFIX option requires BCAST mode to be enabled');
  refuse(now && now.isBroadcast !== isBroadcast, `You can't switch BCAST mode on/off ${SWITCH_LATER}`);
  refuse(isBroadcast && (isOptIn || isOptOut), 'OPTIN and OPTOUT are not compatible with BCAST');
  refuse(isOptIn && isOptOut, "You can't specify both OPTIN mode and OPTOUT mode");
  const isSwitched = now && ((isOptIn && now.isOptOut) || (isOptOut && now.isOptIn));
  refuse(isSwitched, `You can't switch OPTIN/OPTOUT mode ${SWITCH_LATER}`);
  const known = now?.prefixes ?? [];
  const overlapping = overlappingOf([...known, ...prefixes]);
  const at = prefixes.findIndex((prefix) => overlapping.has(prefix));
  if (at < 0) return;
  const prefix = prefixes[at]!;
  const old = known.find((one) => overlap(one, prefix));
  const met = old ?? prefixes.find((one, place) => place > at && overlap(one, prefix))!;
  const kind = old === undefined ? 'another provided prefix' : 'an existing prefix';
  const rule = 'Prefixes for a single client must not overlap.';
  refuse(true, `Prefix '${quoted(prefix)}' overlaps with ${kind} '${quoted(met)}'. ${rule}`);
}

/** Those that another one begins with, or that begin with another one. In order, what begins alike stands together. */
function overlappingOf(prefixes: readonly Buffer[]): ReadonlySet<Buffer> {
  const overlapping = new Set<Buffer>();
  let shorter: Buffer | undefined;
  for (const prefix of [...prefixes].sort(Buffer.compare)) {
    if (shorter !== undefined && overlap(shorter, prefix)) overlapping.add(shorter).add(prefix);
    else shorter = prefix;
  }
  return overlapping;
}

function overlap(one: Buffer, other: Buffer): boolean {
  const length = Math.min(one.length, other.length);
  return one.subarray(0, length).equals(other.subarray(0, length));
}

const caching = {
  name: 'client|caching',
  summary: 'Instructs the server whether to track the keys in the next request.',
  since: '6.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 3,
  ...PLAIN,
  local(session, args) {
    const { state } = session.channels.tracking;
    if (state === undefined) {
      const modes = 'tracking mode with OPTIN or OPTOUT mode enabled';
      return error(`ERR CLIENT CACHING can be called only when the client is in ${modes}`);
    }
    const isYes = isWord(args[2]!, 'yes');
    if (!isYes && !isWord(args[2]!, 'no')) return error(SYNTAX_ERROR);
    if (!(isYes ? state.isOptIn : state.isOptOut)) {
      const [word, mode] = isYes ? ['YES', 'OPTIN'] : ['NO', 'OPTOUT'];
      return error(`ERR CLIENT CACHING ${word} is only valid when tracking is enabled in ${mode} mode.`);
    }
    session.channels.tracking.exceptNext();
    return OK;
  },
} as const satisfies LocalRow;

const getredir = {
  name: 'client|getredir',
  summary: "Returns the client ID to which the connection's tracking notifications are redirected.",
  since: '6.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: (session) => integer(session.channels.tracking.state?.redirect ?? -1),
} as const satisfies LocalRow;

const trackinginfo = {
  name: 'client|trackinginfo',
  summary: 'Returns information about server-assisted client-side caching for the connection.',
  since: '6.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: trackingInfo,
} as const satisfies LocalRow;

function trackingInfo(session: Session): Reply {
  const { state } = session.channels.tracking;
  const flags = state === undefined ? ['off'] : ['on', ...flagsOf(state)];
  const prefixes = [...(state?.prefixes ?? [])].sort(Buffer.compare);
  return map([
    [bulk('flags'), { kind: 'set', items: flags.map((flag) => bulk(flag)) }],
    [bulk('redirect'), integer(state?.redirect ?? -1)],
    [bulk('prefixes'), array(prefixes.map((prefix) => bulk(prefix)))],
  ]);
}

function flagsOf(state: TrackingState): readonly string[] {
  const { isBroadcast, isOptIn, isOptOut, isNoLoop, isNextExcepted, isRedirectBroken } = state;
  const flags: readonly (readonly [boolean, string])[] = [
    [isBroadcast, 'bcast'],
    [isOptIn, 'optin'],
    [isOptIn && isNextExcepted, 'caching-yes'],
    [isOptOut, 'optout'],
    [isOptOut && isNextExcepted, 'caching-no'],
    [isNoLoop, 'noloop'],
    [isRedirectBroken, 'broken_redirect'],
  ];
  return flags.flatMap(([isSet, flag]) => (isSet ? [flag] : []));
}

export const trackingRows = [caching, getredir, tracking, trackinginfo] as const;
