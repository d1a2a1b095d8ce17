/**
 * The syntax of each command's arguments, in the notation that `parser.ts` defines. Only COMMAND DOCS uses
 * these descriptions; each command parses its own arguments.
 *
 * An entry has the form `commands: syntax`, and an indented line continues the previous entry.
 */

const EXPIRY = 'EX #seconds | PX #milliseconds | EXAT ^unix-time-seconds | PXAT ^unix-time-milliseconds';
const COMPARISON = 'IFEQ value | IFNE value | IFDEQ digest | IFDNE digest';
const EXPIRE_IF = '[NX | XX | GT | LT]';
const FIELDS = '(FIELDS #numfields field...)';
const SCAN = '[MATCH ~pattern] [COUNT #count]';
const LIMIT = '[LIMIT #offset #count]';
const KEYS = '#numkeys @key...';
const AGGREGATE = '[WEIGHTS %weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)]';
const UNIT = '(M | KM | FT | MI)';
const GEO_ORDER = '[ASC | DESC] [COUNT #count [ANY]]';
const GEO_WITH = '[WITHCOORD] [WITHDIST] [WITHHASH]';
const GEO_STORE = '[STORE @destination | STOREDIST @destination]';
const GEO_AREA = `((FROMMEMBER member | FROMLONLAT %longitude %latitude)
  (BYRADIUS %radius ${UNIT} | BYBOX %width %height ${UNIT}) |
  BYPOLYGON #numvertices %longitude %latitude %longitude %latitude (%longitude %latitude)...)`;
const SORT = `@key [BY ~pattern] ${LIMIT} [GET ~pattern]... [ASC | DESC] [ALPHA]`;
const REFERENCES = '[KEEPREF | DELREF | ACKED]';
const TRIM = "(MAXLEN | MINID) ['=' | '~'] threshold [LIMIT #count]";
const IDS = '(IDS #numids id...)';
const SCHEMA_FIELDS = `(identifier [AS name]
  (TEXT [NOSTEM] [WEIGHT %weight] | TAG [SEPARATOR separator] [CASESENSITIVE] | NUMERIC | GEO | GEOSHAPE FLAT |
  VECTOR (FLAT | HNSW) #count (parameter value)...)
  [WITHSUFFIXTRIE] [INDEXEMPTY] [INDEXMISSING] [SORTABLE [UNF]] [NOINDEX])...`;
const QUERY = `index query [VERBATIM] [NOSTOPWORDS] [SLOP #slop] [INORDER] [LANGUAGE language] [SCORER scorer]
  [WITHCOUNT | WITHOUTCOUNT] [TIMEOUT #milliseconds] [PARAMS #count (name value)...] [DIALECT #dialect]`;

const DESCRIPTIONS = `
decr digest get getdel incr strlen: @key
append cad delifeq getset setnx: @key value
cas: @key old-value new-value [${EXPIRY}]
decrby: @key #decrement
delex: @key [${COMPARISON}]
getex: @key [${EXPIRY} | PERSIST]
getrange substr: @key #start #end
incrby: @key #increment
incrbyfloat: @key %increment
increx: @key [BYINT #increment | BYFLOAT %increment] [SATURATE] [LBOUND min] [UBOUND max]
  [${EXPIRY} | PERSIST] [ENX]
lcs: @key1 @key2 [LEN] [IDX] [MINMATCHLEN #length] [WITHMATCHLEN]
mget: @key...
mset msetnx: (@key value)...
msetex: #numkeys (@key value)... [NX | XX] [${EXPIRY} | KEEPTTL]
pksetexat: @key ^unix-time-seconds value
psetex: @key #milliseconds value
set: @key value [NX | XX | ${COMPARISON}] [GET] [${EXPIRY} | KEEPTTL]
setex: @key #seconds value
setrange: @key #offset value

bitcount: @key [#start #end [BYTE | BIT]]
bitfield: @key [GET encoding #offset |
  [OVERFLOW (WRAP | SAT | FAIL)] (SET encoding #offset #value | INCRBY encoding #offset #increment)]...
bitfield_ro: @key [GET encoding #offset]...
bitop: (AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) @destination @key...
bitpos: @key #bit [#start [#end [BYTE | BIT]]]
getbit: @key #offset
setbit: @key #offset #value

hgetall hkeys hlen hvals: @key
hexists hget hstrlen: @key field
hdel hmget: @key field...
hmset hset: @key (field value)...
hexpire: @key #seconds ${EXPIRE_IF} ${FIELDS}
hexpireat: @key ^unix-time-seconds ${EXPIRE_IF} ${FIELDS}
hpexpire: @key #milliseconds ${EXPIRE_IF} ${FIELDS}
hpexpireat: @key ^unix-time-milliseconds ${EXPIRE_IF} ${FIELDS}
hexpiretime hgetdel hpersist hpexpiretime hpttl httl: @key ${FIELDS}
hgetex: @key [${EXPIRY} | PERSIST] ${FIELDS}
hincrby: @key field #increment
hincrbyfloat: @key field %increment
hrandfield: @key [#count [WITHVALUES]]
hscan: @key #cursor ${SCAN} [NOVALUES]
hscanx: @key start ${SCAN}
hsetex: @key [FNX | FXX] [${EXPIRY} | KEEPTTL] (FIELDS #numfields (field value)...)
hsetnx: @key field value
pkhrscanrange pkhscanrange: @key start end [MATCH ~pattern] [LIMIT #count]

scard smembers: @key
sadd smismember srem: @key member...
sdiff sinter sunion: @key...
sdiffstore sinterstore sunionstore: @destination @key...
sintercard zintercard: ${KEYS} [LIMIT #limit]
sismember: @key member
smove: @source @destination member
spop srandmember: @key [#count]
sscan zscan: @key #cursor ${SCAN}

bzmpop: %timeout ${KEYS} (MIN | MAX) [COUNT #count]
bzpopmax bzpopmin: @key... %timeout
zadd: @key [NX | XX] [GT | LT] [CH] [INCR] (%score member)...
zcard: @key
zcount zremrangebyscore: @key %min %max
zdiff: ${KEYS} [WITHSCORES]
zdiffstore: @destination ${KEYS}
zincrby: @key %increment member
zinter zunion: ${KEYS} ${AGGREGATE} [WITHSCORES]
zinterstore zunionstore: @destination ${KEYS} ${AGGREGATE}
zlexcount zremrangebylex: @key min max
zmpop: ${KEYS} (MIN | MAX) [COUNT #count]
zmscore zrem: @key member...
zpopmax zpopmin: @key [#count]
zrandmember: @key [#count [WITHSCORES]]
zrange: @key start stop [BYSCORE | BYLEX] [REV] ${LIMIT} [WITHSCORES]
zrangebylex: @key min max ${LIMIT}
zrangebyscore: @key %min %max [WITHSCORES] ${LIMIT}
zrangestore: @destination @source start stop [BYSCORE | BYLEX] [REV] ${LIMIT}
zrank zrevrank: @key member [WITHSCORE]
zremrangebyrank: @key #start #stop
zrevrange: @key #start #stop [WITHSCORES]
zrevrangebylex: @key max min ${LIMIT}
zrevrangebyscore: @key %max %min [WITHSCORES] ${LIMIT}
zscore: @key member

geoadd: @key [NX | XX] [CH] (%longitude %latitude member)...
geodist: @key member1 member2 [${UNIT}]
geohash geopos: @key [member...]
georadius: @key %longitude %latitude %radius ${UNIT} ${GEO_WITH} ${GEO_ORDER} ${GEO_STORE}
georadius_ro: @key %longitude %latitude %radius ${UNIT} ${GEO_WITH} ${GEO_ORDER}
georadiusbymember: @key member %radius ${UNIT} ${GEO_WITH} ${GEO_ORDER} ${GEO_STORE}
georadiusbymember_ro: @key member %radius ${UNIT} ${GEO_WITH} ${GEO_ORDER}
geosearch: @key ${GEO_AREA} ${GEO_ORDER} ${GEO_WITH}
geosearchstore: @destination @source ${GEO_AREA} ${GEO_ORDER} [STOREDIST]

blmove: @source @destination (LEFT | RIGHT) (LEFT | RIGHT) %timeout
blmpop: %timeout ${KEYS} (LEFT | RIGHT) [COUNT #count]
blpop brpop: @key... %timeout
brpoplpush: @source @destination %timeout
lindex: @key #index
linsert: @key (BEFORE | AFTER) pivot element
llen: @key
lmove: @source @destination (LEFT | RIGHT) (LEFT | RIGHT)
lmpop: ${KEYS} (LEFT | RIGHT) [COUNT #count]
lpop rpop: @key [#count]
lpos: @key element [RANK #rank] [COUNT #count] [MAXLEN #length]
lpush lpushx rpush rpushx: @key element...
lrange ltrim: @key #start #stop
lrem: @key #count element
lset: @key #index element
rpoplpush: @source @destination

xack: @key group id...
xackdel: @key group ${REFERENCES} ${IDS}
xadd: @key [NOMKSTREAM] ${REFERENCES} [IDMPAUTO producer-id | IDMP producer-id idempotent-id] [${TRIM}]
  ('*' | id) (field value)...
xautoclaim: @key group consumer #min-idle-time start [COUNT #count] [JUSTID]
xcfgset: @key [IDMP-DURATION #seconds] [IDMP-MAXSIZE #count]
xclaim: @key group consumer #min-idle-time id... [IDLE #milliseconds] [TIME ^unix-time-milliseconds]
  [RETRYCOUNT #count] [FORCE] [JUSTID] [LASTID id]
xdel: @key id...
xdelex: @key ${REFERENCES} ${IDS}
xgroup|create: @key group (id | '$') [MKSTREAM] [ENTRIESREAD #count]
xgroup|createconsumer xgroup|delconsumer: @key group consumer
xgroup|destroy xinfo|consumers: @key group
xgroup|setid: @key group (id | '$') [ENTRIESREAD #count]
xidmprecord: @key producer-id idempotent-id id
xinfo|groups xlen: @key
xinfo|stream: @key [FULL [COUNT #count]]
xnack: @key group (SILENT | FAIL | FATAL) ${IDS} [RETRYCOUNT #count] [FORCE]
xpending: @key group [[IDLE #min-idle-time] start end #count [consumer]]
xrange: @key start end [COUNT #count]
xread: [COUNT #count] [BLOCK #milliseconds] (STREAMS @key... id...)
xreadgroup: (GROUP group consumer) [COUNT #count] [BLOCK #milliseconds] [CLAIM #min-idle-time] [NOACK]
  (STREAMS @key... id...)
xrevrange: @key end start [COUNT #count]
xsetid: @key last-id [ENTRIESADDED #count] [MAXDELETEDID id]
xtrim: @key ${TRIM} ${REFERENCES}

json.arrlen json.clear json.del json.forget json.objkeys json.objlen json.resp: @key [path]
json.strlen json.toggle json.type: @key [path]
json.arrappend: @key path json...
json.arrindex: @key path json [#start [#stop]]
json.arrinsert: @key path #index json...
json.arrpop: @key [FORMAT (STRINGS | EXPAND | EXPAND1)] [path [#index]]
json.arrtrim: @key path #start #stop
json.debug: (MEMORY @key [path] | HELP)
json.get: @key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT (STRING | EXPAND | EXPAND1)] [path...]
json.merge: @key path json
json.mget: @key... path
json.mset: (@key path json)...
json.numincrby json.nummultby json.numpowby: @key path %number
json.set: @key path json [NX | XX] [FPHA (FP16 | BF16 | FP32 | FP64)]
json.strappend: @key [path] json

ft.aggregate: ${QUERY} [ADDSCORES] [LOAD ('*' | #count field...)]
  [GROUPBY #count property... [REDUCE function #count [arg...] [AS name]]...]...
  [SORTBY #count (property [ASC | DESC])... [MAX #count]] [APPLY expression [AS name]]... [FILTER expression]...
  ${LIMIT} [WITHCURSOR [COUNT #count] [MAXIDLE #milliseconds]]
ft.aliasadd ft.aliasupdate: alias index
ft.aliasdel: alias
ft.alter: index [SKIPINITIALSCAN] SCHEMA ADD ${SCHEMA_FIELDS}
ft.create: index [ON (HASH | JSON)] [PREFIX #count prefix...] [LANGUAGE language] [SCORE %score] [MAXTEXTFIELDS]
  [FILTER expression] [LANGUAGE_FIELD field] [SCORE_FIELD field] [PAYLOAD_FIELD field]
  [NOOFFSETS] [NOHL] [NOFIELDS] [NOFREQS] [STOPWORDS #count [word...]] [SKIPINITIALSCAN] SCHEMA ${SCHEMA_FIELDS}
ft.cursor: (READ index #cursor [COUNT #count] | DEL index #cursor)
ft.drop: index [KEEPDOCS]
ft.dropindex: index [DD]
ft.config: (GET ~pattern | SET name value)
ft.del: index document [DD]
ft.dictadd ft.dictdel: dictionary term...
ft.dictdump: dictionary
ft.explain ft.explaincli: index query [DIALECT #dialect]
ft.get: index document
ft.info ft.syndump: index
ft.mget: index document...
ft.profile: index (SEARCH | AGGREGATE) [LIMITED] QUERY query [option...]
ft.search: ${QUERY} [NOCONTENT] [WITHSCORES] [WITHPAYLOADS] [WITHSORTKEYS] [FILTER field %min %max]...
  [GEOFILTER field %longitude %latitude %radius unit]... [INKEYS #count key...] [INFIELDS #count field...]
  [RETURN #count (field [AS name])...] [SORTBY field [ASC | DESC]] ${LIMIT}
  [SUMMARIZE [FIELDS #count field...] [FRAGS #count] [LEN #words] [SEPARATOR separator]]
  [HIGHLIGHT [FIELDS #count field...] [TAGS open close]]
ft.spellcheck: index query [DISTANCE #distance] [TERMS (INCLUDE | EXCLUDE) dictionary]... [DIALECT #dialect]
ft.sugadd: @key string %score [INCR] [PAYLOAD payload]
ft.sugdel: @key string
ft.sugget: @key prefix [FUZZY] [WITHSCORES] [WITHPAYLOADS] [MAX #count]
ft.suglen: @key
ft.synupdate: index group term...
ft.tagvals: index field

pfadd: @key [element...]
pfcount: @key...
pfdebug: subcommand @key
pfmerge: @destination [@source...]

bf.card bf.debug cf.compact cf.debug cf.info cms.info topk.info: @key
bf.add bf.exists cf.add cf.addnx cf.count cf.del cf.exists: @key item
bf.madd bf.mexists cf.mexists cms.query topk.add topk.count topk.query: @key item...
bf.info: @key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]
bf.insert: @key [CAPACITY #capacity] [ERROR %error-rate] [EXPANSION #expansion] [NOCREATE] [NONSCALING]
  (ITEMS item...)
bf.loadchunk cf.loadchunk: @key #iterator data
bf.reserve: @key %error-rate #capacity [EXPANSION #expansion] [NONSCALING]
bf.scandump cf.scandump: @key #iterator
cf.insert cf.insertnx: @key [CAPACITY #capacity] [NOCREATE] (ITEMS item...)
cf.reserve: @key #capacity [BUCKETSIZE #size] [MAXITERATIONS #count] [EXPANSION #expansion]
cms.incrby topk.incrby: @key (item #increment)...
cms.initbydim: @key #width #depth
cms.initbyprob: @key %error-rate %probability
cms.merge: @destination ${KEYS} [WEIGHTS #weight...]
tdigest.info tdigest.max tdigest.min tdigest.reset: @key
tdigest.add tdigest.cdf tdigest.rank tdigest.revrank: @key %value...
tdigest.byrank tdigest.byrevrank: @key #rank...
tdigest.create: @key [COMPRESSION #compression]
tdigest.merge: @destination ${KEYS} [COMPRESSION #compression] [OVERRIDE]
tdigest.quantile: @key %quantile...
tdigest.trimmed_mean: @key %low-quantile %high-quantile
topk.list: @key [WITHCOUNT]
topk.reserve: @key #k [#width #depth %decay]

dump expiretime persist pexpiretime pttl ttl type: @key
object|encoding object|freq object|idletime object|refcount: @key
del exists touch unlink watch: @key...
copy: @source @destination [DB #database] [REPLACE]
expire: @key #seconds ${EXPIRE_IF}
expireat: @key ^unix-time-seconds ${EXPIRE_IF}
pexpire: @key #milliseconds ${EXPIRE_IF}
pexpireat: @key ^unix-time-milliseconds ${EXPIRE_IF}
keys: ~pattern
move: @key #database
pkrscanrange pkscanrange: type start end [MATCH ~pattern] [LIMIT #count]
rename renamenx: @key @new-key
restore restore-asking: @key #ttl payload [REPLACE] [ABSTTL] [IDLETIME #seconds] [FREQ #frequency]
scan: #cursor ${SCAN} [TYPE type]
scanx: type start ${SCAN}
sort: ${SORT} [STORE @destination]
sort_ro: ${SORT}
talus.range: start end [REV] ${SCAN} [TYPE type] [NOVALUES]
wait: #numreplicas #timeout
waitaof: #numlocal #numreplicas #timeout

eval eval_ro: script #numkeys [@key...] [arg...]
evalsha evalsha_ro: sha1 #numkeys [@key...] [arg...]
fcall fcall_ro: function #numkeys [@key...] [arg...]
function|delete: library
function|list: [LIBRARYNAME ~pattern] [WITHCODE]
function|load: [REPLACE] code
function|restore: payload [FLUSH | APPEND | REPLACE]
script|debug: (YES | SYNC | NO)
script|exists: sha1...
script|load: script

psubscribe: ~pattern...
publish spublish: channel message
pubsub|channels pubsub|shardchannels: [~pattern]
pubsub|numsub pubsub|shardnumsub sunsubscribe unsubscribe: [channel...]
punsubscribe: [~pattern...]
ssubscribe subscribe: channel...

acl|cat: [category]
acl|deluser: username...
acl|dryrun: username command [arg...]
acl|genpass: [#bits]
acl|getuser: username
acl|log: [#count | RESET]
acl|setuser: username [rule...]
bgsave: [SCHEDULE]
command|docs command|info latency|histogram: [command...]
command|getkeys command|getkeysandflags: command [arg...]
command|list: [FILTERBY (MODULE module | ACLCAT category | PATTERN ~pattern)]
config|get: parameter...
config|set: (parameter value)...
debug: subcommand [arg...]
flushall flushdb function|flush script|flush: [ASYNC | SYNC]
hotkeys|start: (METRICS #count [CPU] [NET]) [COUNT #count] [DURATION #seconds] [SAMPLE #ratio]
  [SLOTS #count #hash-slot...]
info: [section...]
latency|graph latency|history: event
latency|reset: [event...]
memory|usage: @key [SAMPLES #count]
module|load: path [arg...]
module|loadex: path [CONFIG name value]... [ARGS arg...]
module|unload: name
psync: replication-id #offset [FAILOVER]
replconf: [option value]...
slowlog|get: [#count]
swapdb: #database1 #database2

auth: [username] password
client|caching: (YES | NO)
client|kill: (ip:port | (ID #client-id | TYPE (NORMAL | MASTER | SLAVE | REPLICA | PUBSUB) | USER username |
  ADDR ip:port | LADDR ip:port | SKIPME (YES | NO) | MAXAGE #seconds)...)
client|list: [TYPE (NORMAL | MASTER | REPLICA | PUBSUB) | ID #client-id...]
client|no-evict client|no-touch: (ON | OFF)
client|pause: #timeout [WRITE | ALL]
client|reply: (ON | OFF | SKIP)
client|setinfo: (LIB-NAME name | LIB-VER version)
client|setname: name
client|tracking: (ON | OFF) [REDIRECT #client-id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]
client|unblock: #client-id [TIMEOUT | ERROR]
echo: message
hello: [#protocol [AUTH username password] [SETNAME name]]
ping: [message]
select: database

cluster|countkeysinslot: #hash-slot
cluster|getkeysinslot: #hash-slot #count
cluster|keyslot: key
cluster|slot-stats: (SLOTSRANGE #start #end | ORDERBY metric [LIMIT #count] [ASC | DESC])

sentinel|ckquorum sentinel|get-master-addr-by-name sentinel|master: table
sentinel|replicas sentinel|sentinels sentinel|slaves: table
`;

let byCommand: ReadonlyMap<string, string> | undefined;

/** Returns the syntax of each described command, by full name. The index is built on first use. */
export function syntaxDescriptions(): ReadonlyMap<string, string> {
  byCommand ??= new Map(
    DESCRIPTIONS.trim()
      .split(/\n+(?! )/)
      .flatMap((entry) => {
        const [names, syntax] = entry.split(': ') as [string, string];
        return names.split(' ').map((name) => [name, syntax] as const);
      }),
  );
  return byCommand;
}
