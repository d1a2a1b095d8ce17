/**
 * Cases for the options that need a node (see `notation.ts`). `other` sends a command on a second connection, whose id
 * is 3. `sleep` lets milliseconds pass, and `CURSOR` is the cursor in the previous reply.
 */
export const NODE_CASES = `
mset a 1 b 2 ; copy a c <|db 1> ; exists c
mset a 1 b 2 ; pkscanrange string '' '' <|match x|limit 1>
mset a 1 b 2 ; pkrscanrange string '' '' <|match x|limit 1>
mset a 1 b 2 ; scanx string '' <|match x|count 1>
mset a 1 b 2 ; talus.range - + <|rev|match b|count 1|type hash|novalues>
xread <|block 0> streams x 0 ; other xadd x 1 f v
xgroup create x g 0 mkstream ; xreadgroup group g c <|block 0> streams x > ; other xadd x 1 f v
?script debug <no|yes>
?script debug <no|sync>
acl log <|reset>
command list <|filterby module none|filterby aclcat hash|filterby pattern z*>
hotkeys start metrics 1 <net|cpu> <|count 1|sample 5> ; set a 1 ; set b 1 ; hotkeys get
hotkeys start metrics 1 net <|duration 1> ; sleep 1100 ; hotkeys get
?hotkeys start metrics 1 net <|slots 1 5> ; hotkeys get
hello 2 <|setname a> ; client getname
acl setuser u on nopass +@all ; hello 2 <|auth u p> ; acl whoami
client kill <type normal|type pubsub>
client kill <type normal|type master> <skipme yes|skipme no>
client kill type normal <|type slave> <|type replica> <|id 99> <|addr a:1> <|laddr a:1> <|maxage 99>
acl setuser u ; client kill <user default|user u>
other subscribe c ; client list <|type normal|type pubsub|type master>
client list <|type replica> <|id 99>
client pause 9000 <write|all> ; other get a
client reply <on|off|skip> ; echo a ; echo b
client setinfo <lib-name|lib-ver> a ; client info
hello 3 ; client tracking <off|on|on bcast|on bcast prefix b> ; get a ; other set a 1 ; other set b 1
hello 3 ; client tracking on <|noloop> <|optin> <|redirect 3> ; get a ; set a 1
hello 3 ; client tracking on <optout|optin> ; ?client caching <no|yes> ; get a ; set a 1
other blpop l 0 ; ?client unblock 3 <timeout|error>
`;

export const SEARCH_FIXTURE = `hset a t 'running red red fox' u Zebra g X,y n 1 p 10,10 v aaaa e ''
hset b t 'fox of red' u apple g z n 2 p 20,20 v abcd ; json.set j $ {"t":"fox"}
ft.dictadd d fax
ft.create i schema t text u text g tag n numeric p geo`.replaceAll('\n', ' ; ');

/** The end of FT.CREATE or FT.ALTER, and a query that depends on it. */
const FIELD_CASES = [
  't <|as x> text ; ?ft.search k @x:fox',
  'p <geo|geoshape flat> ; ft.search k *',
  'n <text|tag|numeric|geo> ; ?ft.search k @n:[1]',
  't text <|nostem|weight 2> <|noindex> ; ft.search k run withscores',
  'g tag <|casesensitive> <|separator /> ; ft.search k @g:{x}',
  'u text <sortable|> <|unf> ; ft.search k * sortby u',
  'g tag sortable <|casesensitive> ; hset a g B ; hset b g a ; ft.search k * sortby g',
  'e tag <|indexempty> ; ?ft.search k @e:{""}',
  'e tag <|indexmissing> ; ?ft.search k ismissing(@e)',
  'v <vector flat|vector hnsw> 6 type int8 dim 4 distance_metric l2 ; ft.info k',
  "v vector flat 6 type int8 dim 4 distance_metric <l2|ip|cosine> ; ft.search k '*=>[KNN 2 @v $v]' params 2 v abcz",
];

export const SEARCH_CASES = `
ft.create k <on hash|on json> schema t text ; ft.search k *
ft.create k <|prefix 1 b> <|skipinitialscan> <|language german> <|stopwords 1 run> schema t text ; ft.search k run
ft.create k <|score 0.5|nofreqs> schema t text ; ft.search k red withscores
?ft.create k <|language klingon> schema t text <|casesensitive>
${FIELD_CASES.map((line) => `ft.create k schema ${line}\nft.create k schema z tag ; ft.alter k schema add ${line}`).join('\n')}
ft.alter i <|skipinitialscan> schema add v tag ; ft.search i @v:{aaaa}
ft.create k <|filter @n==1|score_field n|payload_field u> schema t text ; ft.search k fox withscores
hset a l german ; ft.create k <|language_field l> schema t text ; ft.search k run
ft.create k <|nohl> schema t text ; ?ft.search k fox highlight
ft.create k <|nooffsets> schema t text ; ?ft.search k fox summarize
ft.search i fox <|highlight|highlight tags [ ]|summarize|summarize len 1|summarize separator />
ft.search i fox highlight <|fields 1 u>
ft.search i red summarize len 1 <|frags 1>
ft.explain,ft.explaincli i '@t:fox apple' <|dialect 2>
ft.profile i <search|aggregate> <|limited> query fo*
ft.spellcheck i fax <|distance 3|terms include d|terms exclude d>
ft.spellcheck i w'fax' <|dialect 2>
ft.config <get timeout|set timeout 5>
ft.dropindex i <|dd> ; dbsize
ft.drop i <|keepdocs> ; dbsize
ft.search,ft.aggregate i runs <|verbatim> <|language russian>
ft.search,ft.aggregate i 'fox the' <|nostopwords>
ft.search,ft.aggregate i 'red fox' <|inorder>
ft.search,ft.aggregate i 'running fox' <|slop 0>
ft.search,ft.aggregate i '@t:fox apple' <|dialect 2>
ft.search,ft.aggregate i $w <params 2 w fox|params 2 w apple> dialect 2
?ft.search i fox withscores <|scorer tfidf|language klingon>
?ft.aggregate i fox addscores <|scorer tfidf>
?ft.search i fox=>{$phonetic:<false|true>}
?ft.search i fox=>{<$weight:1|$yield_distance_as:d|$inorder:maybe>}
ft.search i fox <|nocontent|withscores|withpayloads|return 1 n|return 3 n as m|limit 1 1>
ft.search i fox <|inkeys 1 a> <|infields 1 u> <|filter n 1 1> <|geofilter p 10 10 1 km>
ft.search i @t:fox <infields 0|infields 1 u>
ft.search i fox <|sortby n asc|sortby n desc> <|withsortkeys>
ft.aggregate i fox <|addscores|load *|load 1 n|apply 1 as x|filter @n==1|limit 0 1|groupby 0|groupby 0 reduce count 0>
ft.aggregate i fox <sortby 2 @n asc|sortby 2 @n desc> <|max 1>
ft.aggregate i fox <|withcursor|withcursor count 1>
ft.aggregate i fox withcursor count 1 <|maxidle 1> ; ?ft.cursor read i CURSOR
hset c t fox ; ft.aggregate i fox withcursor count 1 ; ft.cursor <read|del> i CURSOR <|count 2>
`;
