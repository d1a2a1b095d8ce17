/** Cases for the options of commands that run in a slot (see `notation.ts`). The outcome includes all keys. */
export const KEY_FIXTURE = `set s abcxd ex 500 ; set t abcd ; set u bc1 ; set n 5 ex 500 ; hset h a 1 b 2
hexpire h 500 fields 1 a ; sadd set a b ; zadd z 1 a 2 b 3 c ; zadd y 5 a 7 b ; rpush l 2 10 1 2 ; rpush m x
geoadd g 10 10 a 10.1 10 b 9.8 10 c 10.001 10 d 10.0001 10 e ; json.set j $ {"a":[1,[2]]} ; bf.reserve bf 0.01 50
xadd x 1 f v ; xadd x 2 f v ; xadd x 3 f v ; xgroup create x g 0 ; xgroup create x g2 0
xreadgroup group g c count 2 streams x > ; xreadgroup group g2 c count 2 streams x >`.replaceAll('\n', ' ; ');

const EXPIRY = 'ex 7000|ex 8000|px 7000|exat 7000|pxat 7000';
const COMPARISONS = ['ifeq x', 'ifne abcxd', 'ifdeq 0000000000000000', 'ifdne REPLY'];
const UNIT = '<km|m|ft|mi>';
const GEO_ORDER = '<asc|desc|count 1|count 2|count 1 any>';
const GEO_WITH = '<|withcoord|withdist|withhash>';
const GEO_AREA =
  '<frommember a byradius 15 km|fromlonlat 9.8 10 byradius 15 km|frommember a bybox 1 1 km|bypolygon 3 0 0 30 0 10 30>';
const REFERENCES = '<keepref|delref|acked>';
const many = (element: (at: number) => string): string =>
  Array.from({ length: 300 }, (_, at) => element(at + 10)).join(' ');
const LONG_STREAM = many((at) => `xadd x ${at} f v ;`);

/** `REPLY` is the reply of the last DUMP or DIGEST, and `LIBRARY` is the code of a function library. */
export const KEY_CASES = `
set s v <|nx|get|keepttl|${EXPIRY}>
set new v <|xx>
${COMPARISONS.map((condition) => `digest s ; set s v <|${condition}>\ndigest s ; delex s <|${condition}>`).join('\n')}
cas s abcxd v <|${EXPIRY}>
getex s <|persist|${EXPIRY}>
increx n <|byint 2|byfloat 0.5|ubound 5|lbound 9 saturate|persist|${EXPIRY}>
increx n ex 9 <|enx>
lcs s t <|len|idx|idx minmatchlen 2|idx withmatchlen>
msetex 1 s v <|nx|keepttl|${EXPIRY}>
msetex 1 new v <|xx>
bitcount s 1 2 <byte|bit>
bitpos s 1 1 2 <byte|bit>
bitfield s <get u8 0|set u8 0 1|incrby u8 0 1>
bitfield s <overflow wrap|overflow sat|overflow fail> incrby u8 0 200
bitfield_ro s <|get u8 0>
set v z~0 ; bitop <and|or|xor|diff|diff1|andor|one> new s u v
bitop <or|not> new s

hexpire,hexpireat,hpexpire,hpexpireat h 7000 <|nx|xx> fields 2 a b
hexpire,hexpireat,hpexpire,hpexpireat h 900000 <|gt|lt> fields 2 a b
hgetex h <|persist|${EXPIRY}> fields 1 a
hsetex h <|fnx|keepttl|${EXPIRY}> fields 1 a v
hsetex h <|fxx> fields 1 new v
hrandfield h 2 <|withvalues>
hset h ${many((at) => `f${at} v`)} ; hscan h 0 <|match a|count 200|novalues>
hscanx h '' <|match b|count 1>
pkhscanrange,pkhrscanrange h '' '' <|match x|limit 1>
sadd set ${many(String)} ; sscan set 0 <|match a|count 200>
sintercard,zintercard 1 set <|limit 1>

zadd z ${many((at) => `1 m${at}`)} ; zscan z 0 <|match a|count 200>
zmpop 1 z <min|max> <|count 2>
bzmpop 0 1 z <min|max> <|count 2>
zadd z <|nx|xx|gt|lt|ch> 0 a 9 b 1 new
zadd z <|incr> 1 a
zdiff 2 z y <|withscores>
zinter,zunion 2 z y <aggregate sum|aggregate min|aggregate max|aggregate count|weights 2 3> <withscores|>
zinterstore,zunionstore new 2 z y <aggregate sum|aggregate min|aggregate max|aggregate count|weights 2 3>
zrandmember z 3 <|withscores>
zrange z <0 0|0 0 byscore|0 0 rev|- + bylex|- + bylex limit 1 1> <|withscores>
zrangestore new z <0 0|0 0 byscore|0 0 rev|- + bylex|- + bylex limit 1 1>
zrangebylex z - + <|limit 1 1>
zrevrangebylex z + - <|limit 1 1>
zrangebyscore z 0 9 <|withscores|limit 1 1>
zrevrangebyscore z 9 0 <|withscores|limit 1 1>
zrank,zrevrank z a <|withscore>
zrevrange z 0 1 <|withscores>

geoadd g <|nx|xx|ch> 1 1 a 2 2 new
geodist g a b ${UNIT}
georadius,georadius_ro g 10 10 15 ${UNIT} ${GEO_WITH}
georadius,georadius_ro g 10.1 10 99 km ${GEO_ORDER}
georadius g 10 10 15 km <|store new|storedist new>
georadiusbymember,georadiusbymember_ro g a 15 ${UNIT} ${GEO_WITH}
georadiusbymember,georadiusbymember_ro g b 99 km ${GEO_ORDER}
georadiusbymember g a 15 km <|store new|storedist new>
geosearch g ${GEO_AREA} ${GEO_WITH}
geosearch g frommember a byradius 15 ${UNIT}
geosearch g frommember b byradius 99 km ${GEO_ORDER}
geosearchstore new g ${GEO_AREA} <|storedist>
geosearchstore new g frommember a byradius 15 ${UNIT}
geosearchstore new g frommember b byradius 99 km <asc|desc> <count 1|count 2|count 1 any>

lmove l m <left|right> <left|right>
blmove l m <left|right> <left|right> 0
lmpop 1 l <left|right> <|count 2>
blmpop 0 1 l <left|right> <|count 2>
linsert l <before|after> 10 v
lpos l 2 <|rank 2|count 0|count 0 maxlen 1>
sort,sort_ro l <asc|desc|alpha|by nosort|limit 1 1|get w*>
sort l <|store new>

xackdel x g ${REFERENCES} ids 1 1
xdelex x ${REFERENCES} ids 1 1
xadd new <|nomkstream> <*|5> f v
xadd x ${REFERENCES} <maxlen 1|minid 1> * f v
xadd x idmp p i * f v ; xadd x idmpauto p * f v ; xadd x <|idmp p i|idmpauto p> * f v
${LONG_STREAM} xadd x maxlen <= 1|~ 1|~ 1 limit 100> * f v
xtrim x <maxlen 1|minid 1> ${REFERENCES}
${LONG_STREAM} xtrim x maxlen <= 1|~ 1|~ 1 limit 100>
xautoclaim x g d 0 0 <|count 1|justid>
xcfgset x <idmp-duration 5|idmp-duration 6|idmp-maxsize 5|idmp-maxsize 6> ; xinfo stream x
xclaim x g d 0 1 3 <|idle 5|time 5|retrycount 5|force|justid|lastid 9>
xgroup create x new <0|$> <|entriesread 1>
?xgroup create new g 0 <|mkstream>
xgroup setid x g <0|$> <|entriesread 1>
xinfo stream x <|full|full count 1>
xnack x g <silent|fail|fatal> ids 2 1 3 <|retrycount 5|force>
xpending x g <|idle 5> - + 9
xrange x - + <|count 1>
xrevrange x + - <|count 1>
xread <|count 1> streams x 0
xadd x 4 f v ; xreadgroup group g d <|count 1|claim 0|noack> streams x >
xsetid x 9 <|entriesadded 9|maxdeletedid 5>

json.arrpop j <format expand|format expand1> $.a
json.arrpop j <format strings|format expand1> $.a 0
json.debug <memory j|help>
json.get j <|indent _|newline _|space _> $
json.get j <format string|format expand|format expand1> $
json.set j $.a [0.712345678901] <fpha fp64|fpha fp32|fpha fp16|fpha bf16|nx>
json.set j $.new 1 <|xx>

bf.info bf <|capacity|size|filters|items|expansion>
bf.insert new <|capacity 5|error 0.2|expansion 5|nonscaling> items a
?bf.insert,?cf.insert,?cf.insertnx new <|nocreate> items a
bf.reserve new 0.1 9 <|expansion 5|nonscaling>
cf.insert,cf.insertnx new <|capacity 50> items a
cf.reserve new 50 <|bucketsize 4|maxiterations 4|expansion 4>
cms.initbydim c 5 5 ; cms.incrby c a 1 ; cms.merge c 1 c <|weights 2>
tdigest.create new <|compression 50>
tdigest.create a ; tdigest.create b ; tdigest.add b 1 ; tdigest.merge b 1 a <|compression 50|override>
ft.sugadd k fox 1 ; ft.sugadd k fox 2 <|incr|payload p>
ft.sugadd k fox 1 ; ft.sugadd k fog 1 ; ft.sugadd k fig 1 ; ft.sugget k fo <|fuzzy|withscores|withpayloads|max 1>
topk.reserve k 2 ; topk.add k a ; topk.list k <|withcount>

copy s t <|replace>
expire,expireat,pexpire,pexpireat s 900000 <|nx>
expire,expireat,pexpire,pexpireat s 900000 <|lt>
expire,expireat,pexpire,pexpireat t 900000 <|xx>
expire,expireat,pexpire,pexpireat t 900000 <|gt>
dump s ; ?restore t 7000 REPLY <|replace|replace absttl>
dump s ; ?restore-asking t 7000 REPLY <|replace|replace absttl>
scan 0 <|match s|count 1|type hash>

function load LIBRARY ; function list <|libraryname other|withcode>
function load LIBRARY ; ?function load <|replace> LIBRARY
function load LIBRARY ; function dump ; ?function restore REPLY <append|replace>
function dump ; function load LIBRARY ; function restore REPLY <|flush> ; function list
`;
