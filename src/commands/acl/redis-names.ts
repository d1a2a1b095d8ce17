/**
 * The commands and ACL categories that Redis has and Talus lacks, up to Redis 8.10 and including its built-in
 * modules. ACL rules may name them, so that rules written for Redis, such as one that forbids SHUTDOWN, work
 * without changes.
 */
const NAMES_BY_PREFIX: Readonly<Record<string, string>> = {
  '': `asking backup bgrewriteaof blmovem failover himport lmovem lolwut migrate replicaof sdiffcard sflush shutdown
    slaveof sunioncard trimslots xcfgset xidmprecord xnack
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan arseek arset
    vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim`,
  'backup|': 'abort cleanup help list seal start status',
  'cluster|': `addslots addslotsrange bumpepoch count-failure-reports delslots delslotsrange failover flushslots forget links meet
    migration myshardid replicas replicate reset saveconfig set-config-epoch setslot slaves`,
  'ft.': `_list aggregate aliasadd aliasdel aliaslist aliasupdate alter config create cursor dictadd dictdel dictdump dropindex explain
    explaincli hybrid info profile search spellcheck sugadd sugdel sugget suglen syndump synupdate tagvals`,
  'ft.config|': 'get help set',
  'ft.cursor|': 'del read',
  'himport|': 'discard discardall prepare set',
  'memory|': 'malloc-stats',
  'ts.': `add alter create createrule decrby del deleterule get incrby info madd mget mrange mrevrange nrange nrevrange queryindex
    querylabels range read revrange`,
};

const names = new Set(
  Object.entries(NAMES_BY_PREFIX).flatMap(([prefix, suffixes]) =>
    suffixes.split(/\s+/).map((suffix) => prefix + suffix),
  ),
);

/**
 * Returns whether this is one of the listed Redis commands. `name` is the full name in lowercase, such as
 * `shutdown` or `cluster|meet`.
 */
export function isKnownToRedis(name: string): boolean {
  return names.has(name);
}

/** Returns whether rules may restrict the command to specific first arguments, as in `shutdown|nosave`. */
export function takesFirstArgument(name: string): boolean {
  return names.has(name) && !name.includes('|') && NAMES_BY_PREFIX[`${name}|`] === undefined;
}

export const REDIS_CATEGORIES = ['timeseries'];
