/**
 * CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO: the commands for client-side caching, in which the
 * server notifies clients when keys that they have cached change.
 */
import { array, bulk, error, integer, map, OK, type Reply } from '../../resp/reply.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { NOT_AN_INTEGER, quoteArg, SYNTAX_ERROR, syntaxError } from '../core/errors.js';
import type { Session, TrackingOptions, TrackingState } from './session.js';

const PLAIN = flagsAndCategories('connection', CONNECTION_FLAGS);

const tracking = {
  name: 'client|tracking',
  summary: 'Controls server-assisted client-side caching for the connection.',
  ordering: (args) =>
    isKeyword(args[2]!, 'on') ? { conflictsWith: 'all', affectsQueuing: true } : undefined,
  since: '6.0.0',
  group: 'connection',
  complexity: 'O(1). Some options may introduce additional complexity.',
  arity: -3,
  ...PLAIN,
  local(session, args) {
    const options = parseTrackingOptions(args);
    if (isKeyword(args[2]!, 'off')) {
      session.pubsub.tracking.disable();
      return OK;
    }
    if (!isKeyword(args[2]!, 'on')) return error(SYNTAX_ERROR);
    validateOptions(options, session.pubsub.tracking.state);
    return session.pubsub.tracking.enable(options);
  },
} as const satisfies LocalCommand;

function parseTrackingOptions(args: Args): TrackingOptions {
  const options = { redirect: 0, isBroadcast: false, isOptIn: false, isOptOut: false, isNoLoop: false };
  const prefixes: Buffer[] = [];
  for (let at = 3; at < args.length; at++) {
    const arg = args[at]!;
    const hasMore = at + 1 < args.length;
    if (isKeyword(arg, 'redirect') && hasMore) {
      if (options.redirect !== 0)
        throw new CommandError('ERR A client can only redirect to a single other client');
      options.redirect = Number(integerArgument(args[++at]!, NOT_AN_INTEGER));
    } else if (isKeyword(arg, 'prefix') && hasMore) prefixes.push(args[++at]!);
    else if (isKeyword(arg, 'bcast')) options.isBroadcast = true;
    else if (isKeyword(arg, 'optin')) options.isOptIn = true;
    else if (isKeyword(arg, 'optout')) options.isOptOut = true;
    else if (isKeyword(arg, 'noloop')) options.isNoLoop = true;
    else throw syntaxError();
  }
  return { ...options, prefixes };
}

const MODE_SWITCH_HINT =
  'before disabling tracking for this client, and then re-enabling it with a different mode.';

function validateOptions(requested: TrackingOptions, state: TrackingState | undefined): void {
  const { isBroadcast, isOptIn, isOptOut, prefixes } = requested;
  const rejectIf = (isInvalid: boolean | undefined, message: string): void => {
    if (isInvalid === true) throw new CommandError(`ERR ${message}`);
  };
  rejectIf(!isBroadcast && prefixes.length > 0, 'PREFIX option requires BCAST mode to be enabled');
  rejectIf(
    state && state.isBroadcast !== isBroadcast,
    `You can't switch BCAST mode on/off ${MODE_SWITCH_HINT}`,
  );
  rejectIf(isBroadcast && (isOptIn || isOptOut), 'OPTIN and OPTOUT are not compatible with BCAST');
  rejectIf(isOptIn && isOptOut, "You can't specify both OPTIN mode and OPTOUT mode");
  const isSwitched = state && ((isOptIn && state.isOptOut) || (isOptOut && state.isOptIn));
  rejectIf(isSwitched, `You can't switch OPTIN/OPTOUT mode ${MODE_SWITCH_HINT}`);
  const existing = state?.prefixes ?? [];
  const overlapping = findOverlapping([...existing, ...prefixes]);
  const at = prefixes.findIndex((prefix) => overlapping.has(prefix));
  if (at < 0) return;
  const prefix = prefixes[at]!;
  const old = existing.find((candidate) => overlap(candidate, prefix));
  const conflicting = old ?? prefixes.find((candidate, index) => index > at && overlap(candidate, prefix))!;
  const kind = old === undefined ? 'another provided prefix' : 'an existing prefix';
  const rule = 'Prefixes for a single client must not overlap.';
  rejectIf(true, `Prefix '${quoteArg(prefix)}' overlaps with ${kind} '${quoteArg(conflicting)}'. ${rule}`);
}

/**
 * Returns the prefixes that overlap with another one, meaning that one starts with the other. Sorting makes
 * overlapping prefixes adjacent.
 */
function findOverlapping(prefixes: readonly Buffer[]): ReadonlySet<Buffer> {
  const overlapping = new Set<Buffer>();
  let shorter: Buffer | undefined;
  for (const prefix of [...prefixes].sort(Buffer.compare)) {
    if (shorter !== undefined && overlap(shorter, prefix)) overlapping.add(shorter).add(prefix);
    else shorter = prefix;
  }
  return overlapping;
}

function overlap(a: Buffer, b: Buffer): boolean {
  const length = Math.min(a.length, b.length);
  return a.subarray(0, length).equals(b.subarray(0, length));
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
    const { state } = session.pubsub.tracking;
    if (state === undefined) {
      const modes = 'tracking mode with OPTIN or OPTOUT mode enabled';
      return error(`ERR CLIENT CACHING can be called only when the client is in ${modes}`);
    }
    const isYes = isKeyword(args[2]!, 'yes');
    if (!isYes && !isKeyword(args[2]!, 'no')) return error(SYNTAX_ERROR);
    if (!(isYes ? state.isOptIn : state.isOptOut)) {
      const [arg, mode] = isYes ? ['YES', 'OPTIN'] : ['NO', 'OPTOUT'];
      return error(`ERR CLIENT CACHING ${arg} is only valid when tracking is enabled in ${mode} mode.`);
    }
    session.pubsub.tracking.overrideNextRequest();
    return OK;
  },
} as const satisfies LocalCommand;

const getredir = {
  name: 'client|getredir',
  summary: "Returns the client ID to which the connection's tracking notifications are redirected.",
  since: '6.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: (session) => integer(session.pubsub.tracking.state?.redirect ?? -1),
} as const satisfies LocalCommand;

const trackinginfo = {
  name: 'client|trackinginfo',
  summary: 'Returns information about server-assisted client-side caching for the connection.',
  since: '6.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: trackingInfo,
} as const satisfies LocalCommand;

function trackingInfo(session: Session): Reply {
  const { state } = session.pubsub.tracking;
  const flags = state === undefined ? ['off'] : ['on', ...trackingFlags(state)];
  const prefixes = [...(state?.prefixes ?? [])].sort(Buffer.compare);
  return map([
    [bulk('flags'), { kind: 'set', items: flags.map((flag) => bulk(flag)) }],
    [bulk('redirect'), integer(state?.redirect ?? -1)],
    [bulk('prefixes'), array(prefixes.map((prefix) => bulk(prefix)))],
  ]);
}

function trackingFlags(state: TrackingState): readonly string[] {
  const { isBroadcast, isOptIn, isOptOut, isNoLoop, overridesNextRequest, isRedirectBroken } = state;
  const flags: readonly (readonly [boolean, string])[] = [
    [isBroadcast, 'bcast'],
    [isOptIn, 'optin'],
    [isOptIn && overridesNextRequest, 'caching-yes'],
    [isOptOut, 'optout'],
    [isOptOut && overridesNextRequest, 'caching-no'],
    [isNoLoop, 'noloop'],
    [isRedirectBroken, 'broken_redirect'],
  ];
  return flags.flatMap(([isSet, flag]) => (isSet ? [flag] : []));
}

export const trackingCommands = [caching, getredir, tracking, trackinginfo] as const;
