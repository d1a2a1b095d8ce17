/**
 * Terms that this project once used in place of the standard ones. `tidy.test.ts` rejects them in names,
 * comments, messages and docs. Names are split at case changes, so `RaftPump` contains "pump".
 */

/** Each entry is a pattern that matches whole words, and the term to use instead. */
export const DENIED_TERMS: readonly (readonly [pattern: string, replacement: string])[] = [
  ['unit (run|line|step|id|txn)|kept units|cross-slot units?', 'cross-slot transaction, `DistTxn`'],
  ["(unit|transaction)'s home|home slot|home service", 'coordinator; metadata store'],
  ['(command|step) group codec|step group', '`RequestBody`, `InternalBatch`'],
  ['(command|local) rows?', '`CommandSpec`'],
  ['best cut|cut place', 'split key'],
  ['(of \\d+|its|few) copies', 'replicas'],
  ['node world', '`NodeRuntime`'],
  ['pumps?', 'Raft scheduler, Ready loop'],
  ['sisters?', 'right-hand side of a split'],
  ['guests?', 'source of a merge'],
  ['reshap(e|ed|es|ing)', 'split or merge'],
  ['asleep|resting|restless', 'quiesced; recently active'],
  ['wished', 'desired'],
  ['folders?', 'directory'],
  ['dice', 'random generator, `rng`'],
  ['damaged?', 'corruption, corrupt'],
  ['refusals?', 'rejection'],
  ['tickets?', 'join token'],
  ['carried (manager|pm)|carrier', 'built-in PM'],
  ['found(er|ing)', 'initialize, bootstrap'],
  ['rivals?', 'foreign cluster'],
  ['shelf|shelves', 'page table'],
  ['catalogues?', 'segment index; command registry'],
  ['(sealed|steady|parted) engine', 'checksum, reopening or range-mapped engine'],
  ['roads?', 'request path'],
  ['mortal', 'volatile'],
  ['spoiled', 'aborted'],
  ['homeless|stranded', 'victim; orphan'],
  ['the board', 'the dashboard'],
  ['plain port', 'standalone port'],
  ['anew', 'again, rebuild, recreate'],
  ['for good', 'permanently'],
  ['go(es)? on alone', 'unsafe recovery'],
  ['mend(s|ed)?', 'repair'],
  ['dear', 'expensive'],
  ['processor time', 'CPU time'],
  ['whoever', 'the name of the component'],
];

/** Released names that contain a denied term. They belong to a format or an API, so they cannot change. */
export const RELEASED_NAMES: readonly RegExp[] = [
  /\b(sisterId|guestId|sister_id|guest_id|wishedNodeIds|wished_node_ids|asWished|as_wished)\b/g,
  /\b\w*(slots_asleep|replicas_damaged)\b|\bDamagedMember\b|\bTalus[A-Z]\w+/g,
  /\bdamage\.json|\.damaged\b|\bdamaged\??:|\b(damage|folder): (?=error|await)|\|damage\||\bdamaged(?=,| \})|--reshape|values\.reshape|reshape: FLAG|engine\.damaged-|\bdamaged = \d|talus ticket|few-copies/g,
  /(['"`])(sister|guest|damaged|ticket|wished)\1/g,
];
