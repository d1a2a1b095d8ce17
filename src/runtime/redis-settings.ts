/**
 * Advice for operators who use Redis' setting names, in a configuration file, as a flag or with CONFIG SET.
 * The advice never includes a value, because redis.conf contains passwords.
 */

const TABLE_LIMIT = '`talus table limit <name> --size <size> --policy <policy>`';

/** Each entry has setting names, which may contain `*`, and the advice for them. The first match applies. */
const ADVICE: readonly (readonly [names: string, advice: string])[] = [
  [
    'maxmemory',
    `data is stored on disk; limit the size of a table with ${TABLE_LIMIT} (or CONFIG SET maxmemory), and set the size of the in-memory cache with pool-bytes`,
  ],
  [
    'maxmemory-policy',
    `set the eviction policy of a table with ${TABLE_LIMIT} (or CONFIG SET maxmemory-policy); pool-bytes sets the size of the in-memory cache`,
  ],
  ['maxmemory-clients', 'use client-output-buffer-max, which applies to each client'],
  ['maxmemory-* lfu-*', `eviction needs no tuning; choose a policy with ${TABLE_LIMIT}`],
  [
    'requirepass',
    'use default-table-password-file for a new cluster, or `talus table password default` for an existing one',
  ],
  ['user aclfile acl-pubsub-default', 'users are stored in the cluster; create them with ACL SETUSER'],
  ['bind', 'use host, which takes one address (0.0.0.0 for all interfaces)'],
  ['dir', 'use data-dir'],
  ['lua-time-limit', 'use busy-reply-threshold'],
  ['maxclients', 'use max-clients'],
  ['loglevel', 'use log-level (debug, info, warn or error)'],
  [
    'logfile syslog-*',
    'the log is written to <data-dir>/log, or to standard error with log-to set to stderr',
  ],
  ['pidfile', 'the process id is always written to <data-dir>/pid'],
  ['daemonize supervised', 'Talus runs in the foreground; `talus init --service` installs a systemd service'],
  [
    'appendfsync no-appendfsync-on-rewrite',
    'writes are synced before they are acknowledged, except in a table created with `--mode async`',
  ],
  ['append* aof-* auto-aof-*', 'not needed, because every write is logged to disk'],
  [
    'save dbfilename rdb* stop-writes-on-bgsave-error',
    'not needed, because data is always stored on disk; use `talus backup` for backups, or `talus export` for an RDB file',
  ],
  [
    'replicaof slaveof',
    'replication is automatic; add a node with `talus join`, or copy data from Redis with `talus import`',
  ],
  ['masterauth masteruser', 'nodes authenticate to each other with cluster-token-file'],
  [
    'min-replicas-* min-slaves-*',
    'by default, a write is acknowledged once a majority of its replicas have it',
  ],
  [
    'cluster-announce-ip cluster-announce-hostname replica-announce-ip slave-announce-ip',
    'use advertise-host',
  ],
  ['repl-* replica-* slave-*', 'not needed, because replication and failover are automatic'],
  ['cluster-enabled', 'not needed, because every node serves Redis Cluster clients on cluster-port'],
  ['cluster-node-timeout', 'use election-timeout-ms to change how quickly a failed leader is replaced'],
  [
    'cluster-config-file cluster-announce-* cluster-allow-* cluster-require-* cluster-replica-* cluster-slave-* cluster-migration-* cluster-link-* cluster-preferred-*',
    'not needed, because the placement manager maintains the cluster',
  ],
  ['sentinel', 'every node acts as a sentinel; set sentinel-port and sentinel-master-names'],
  ['tls-port', 'set resp-tls-cert-file and resp-tls-key-file, which enable TLS on port and cluster-port'],
  ['tls-cert-file', 'use resp-tls-cert-file; in Talus, tls-cert-file is for traffic between nodes'],
  ['tls-key-file', 'use resp-tls-key-file; in Talus, tls-key-file is for traffic between nodes'],
  ['tls-auth-clients tls-ca-cert-*', 'Redis clients authenticate with passwords, not with certificates'],
  [
    'tls-replication tls-cluster tls-client-*',
    'tls-cert-file, tls-key-file and tls-ca-file enable TLS between nodes',
  ],
  [
    'tls-protocols tls-cipher* tls-prefer-* tls-session-* tls-dh-*',
    "Talus uses Node.js' default TLS parameters",
  ],
  [
    'cluster-port',
    'remove it; in Talus, cluster-port is the port for Redis Cluster clients, not the cluster bus',
  ],
  ['unixsocket*', 'Unix sockets are not supported; connect over TCP'],
  ['client-output-buffer-limit', 'use client-output-buffer-max and subscriber-output-buffer-max'],
  ['client-query-buffer-limit', 'use proto-max-bulk-len to limit the size of an argument'],
  ['rename-command', 'commands cannot be renamed; restrict them with ACL SETUSER'],
  [
    'loadmodule enable-module-command',
    'modules cannot be loaded; JSON and the probabilistic types are built in',
  ],
  ['include', 'Talus reads a single file; override its settings with flags or environment variables'],
  ['io-threads*', 'to use more cores, run several nodes on the machine'],
  ['latency-tracking*', 'change it at runtime with CONFIG SET'],
  [
    `*-max-listpack-* *-max-ziplist-* set-max-intset-entries list-compress-depth hll-sparse-max-bytes stream-node-max-*
     lazyfree-* activedefrag active-defrag-* active-expire-effort activerehashing hz dynamic-hz jemalloc-bg-thread disable-thp
     oom-score-adj* tcp-backlog tcp-keepalive always-show-logo set-proc-title proc-title-template locale-collate
     sanitize-dump-payload enable-protected-configs crash-* shutdown-*`,
    'it tunes Redis internals and has no equivalent in Talus; remove it',
  ],
];

const RULES = ADVICE.map(([names, advice]) => {
  const alternatives = names.replaceAll('*', '[a-z-]*').split(/\s+/);
  return { pattern: new RegExp(`^(?:${alternatives.join('|')})$`), advice };
});
/** No setting has a longer name. The limit bounds the time spent on a name that a client sends. */
const NAME_LENGTH_MAX = 64;

/** Returns what to use instead of a Redis setting, or undefined if the name is not a known Redis setting. */
export function adviseOnRedisSetting(name: string): string | undefined {
  if (name.length > NAME_LENGTH_MAX) return undefined;
  const normalized = name.toLowerCase().replaceAll('_', '-');
  return RULES.find(({ pattern }) => pattern.test(normalized))?.advice;
}

/**
 * Explains each directive of a redis.conf. Returns undefined if the text does not look like one.
 * `talusSettings` are the names that Talus accepts.
 */
export function explainRedisConf(
  text: string,
  talusSettings: readonly string[],
): readonly string[] | undefined {
  const lines = text
    .split('\n')
    .map((line, index) => ({ content: line.trim(), number: index + 1 }))
    .filter(({ content }) => content !== '' && !content.startsWith('#'));
  const directives = lines.flatMap(({ content, number }) => {
    const name = /^([a-z][\w.-]*)\s+(?![\s=]|:(?!:))/i.exec(content)?.[1]?.toLowerCase();
    if (name === undefined) return [];
    const sameName = talusSettings.includes(name)
      ? `Talus has this setting; write "${name}: <value>"`
      : undefined;
    return [{ name, number, advice: adviseOnRedisSetting(name) ?? sameName }];
  });
  if (2 * directives.length <= lines.length || directives.every(({ advice }) => advice === undefined))
    return undefined;
  return directives.map(
    ({ name, number, advice }) => `line ${number}: ${name}: ${advice ?? 'Talus has no such setting'}`,
  );
}
