/**
 * Test cases for the complexity tests: calls of every command, on values with n elements and with n
 * arguments. The notation is:
 * - `K`, `S`: two keys with n elements, in different slots.
 * - `T`: a key that does not exist.
 * - `N`: n. `M`: half of n.
 * - `<$ x>`: the enclosed text n times, with 0, 1, 2, ... in place of `$`.
 * - `;`: separates commands of the same client.
 * - `"a b"`: one argument.
 */

interface Kind {
  /** Commands that fill K with n elements. */
  readonly fill: string;
  readonly calls: string;
}

/** Commands and transactions over several slots. */
export const CROSS_SLOT = 'keys of several slots at once';

export const KINDS: Readonly<Record<string, Kind>> = {
  string: {
    fill: 'setrange K N00 x',
    calls: `
      append K x
      get K
      getdel K
      getex K ex 100
      getrange K N -1
      substr K N -1
      getset K v
      mget K S T
      set K v get
      setex K 100 v
      psetex K 100000 v
      setnx K v
      setrange K N x
      strlen K
      digest K
      delifeq K x
      cas K x y
      cad K x
      delex K ifeq x
      getbit K N
      setbit K N0 1
      bitcount K
      bitpos K 1
      bitfield K <set u8 $ 7 get u8 $>
      bitfield_ro K <get u8 $>
      bitop xor T K S
      dump K
      eval "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]))" 2 K {K}r ; del {K}r
      copy K T
      rename K T
      renamenx K T
      memory usage K
      object encoding K`,
  },
  keys: {
    fill: 'mset <K$ v>',
    calls: `
      mget <K$>
      mset <K$ w>
      mset <T$ w> ; del <T$>
      msetnx <T$ w> ; unlink <T$>
      msetex N <K$ w> ex 100
      exists <K$>
      touch <K$>
      del <K$>
      unlink <K$>
      bitop or T <K$>
      pfcount <T$>
      pfmerge T <T$>
      sinter <T$>
      sunion <T$>
      sunionstore T <T$>
      sdiff <T$>
      zunion N <T$>
      zunionstore T N <T$>
      lmpop N <T$> left
      zmpop N <T$> min
      rpush T0 x ; blpop <T$> 0
      zadd T0 1 x ; bzpopmin <T$> 0
      xread streams <T$> <0-0>
      keys *
      keys K*
      scan 0 count N0
      scanx string talus:cursor:1 count N0
      dbsize
      randomkey
      watch <K$> ; unwatch
      watch <K$> ; multi ; get K1 ; exec
      multi ; <incr T ;> exec
      multi ; <set K$ v ;> discard
      <set K$ v ;> ping
      <get K$ ;> ping
      <expire K$ 100 ;> ping
      eval "for i=1,N do redis.call('incr',KEYS[1]) end" 1 T
      eval "for i=1,N do redis.call('rpush',KEYS[1],i) end; return redis.call('lrange',KEYS[1],0,-1)" 1 T
      eval "return ARGV" 0 <a$>
      flushdb
      flushall`,
  },
  [CROSS_SLOT]: {
    fill: 'mset <K$ v>',
    calls: `
      multi ; <set K$ v ;> exec
      multi ; <get K$ ;> exec
      multi ; <set T$ v ; scan 0 count 1 ;> exec
      eval "local c='0' repeat local r=redis.call('scan',c) c=r[1] redis.call('del','x',unpack(r[2])) until c=='0'" 0
      eval "for i=1,#KEYS do redis.call('set',KEYS[i],'v') end" N <K$>
      eval "for i=1,#KEYS do redis.call('get',KEYS[i]) end" N <K$>
      eval_ro "for i=1,#KEYS do redis.call('get',KEYS[i]) end" N <K$>
      eval "for i=0,N-1 do redis.call('get','K'..i) end" 0`,
  },
  'keys of one slot at once': {
    fill: 'mset <K$ v>',
    calls: `
      multi ; <set {T}$ v ;> exec
      multi ; <get {T}$ ;> exec
      eval "for i=1,#KEYS do redis.call('set',KEYS[i],'v') end" N <{T}$>
      eval "for i=1,#KEYS do redis.call('get',KEYS[i]) end" N <{T}$>
      eval_ro "for i=1,#KEYS do redis.call('get',KEYS[i]) end" N <{T}$>
      watch <{T}$> ; multi ; set {T}1 v ; exec`,
  },
  'the server': {
    fill: 'mset <K$ v>',
    calls: `
      acl list
      acl users
      acl deluser <u$>
      acl log
      command docs
      command info <get>
      command getkeys mset <k$ v>
      command getkeysandflags mset <k$ v>
      client kill type pubsub
      client unpause
      command list
      config get <m$>
      config get *
      info everything
      client list
      client tracking on bcast <prefix k$:> ; client trackinginfo ; client tracking off
      client tracking on ; <get K$ ;> client tracking off
      <echo $ ;> slowlog get N
      latency histogram <get>
      memory stats
      pubsub numsub <c$>
      pubsub shardnumsub <c$>
      <script load "return $" ;> script exists <$>
      function load replace "#!lua name=l\\nlocal f=function() return 1 end <redis.register_function('f$',f)>" ; function list ; function dump ; fcall f1 0 ; function flush
      script flush
      cluster slots
      hotkeys get
      hello 3
      <select 0 ;> ping
      wait 0 1`,
  },
  hash: {
    fill: 'hset K <e$ $>',
    calls: `
      hset K <e$ w>
      hset K <n$ w>
      hset T <e$ w>
      hmset K <e$ w>
      hsetnx K n w
      hget K e1
      hmget K <e$>
      hgetall K
      hkeys K
      hvals K
      hlen K
      hexists K e1
      hstrlen K e1
      hdel K <e$>
      hgetdel K fields N <e$>
      hgetex K ex 100 fields N <e$>
      hsetex K ex 100 fields N <e$ w>
      hexpire K 100 fields N <e$>
      hpexpire K 100000 fields N <e$>
      hexpireat K 1800000000 fields N <e$>
      hpexpireat K 1800000000000 fields N <e$>
      hexpire K 100 fields N <e$> ; hpersist K fields N <e$>
      httl K fields N <e$>
      hpttl K fields N <e$>
      hexpiretime K fields N <e$>
      hpexpiretime K fields N <e$>
      hincrby K e1 1
      hincrbyfloat K e1 1.5
      hrandfield K M
      hrandfield K -N withvalues
      hscan K 0 count N0
      hscanx K e count N0
      pkhscanrange K a z limit N0
      pkhrscanrange K z a limit N0
      dump K
      eval "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]))" 2 K {K}r ; del {K}r
      copy K T
      rename K T
      <hset K e$ w ;> ping
      <hset T e$ w ;> ping
      <hdel K e$ ;> ping
      multi ; <hset K e$ w ;> exec`,
  },
  set: {
    fill: 'sadd K <e$>',
    calls: `
      sadd K <n$>
      sadd T <e$>
      srem K <e$>
      sismember K e1
      smismember K <e$>
      scard K
      smembers K
      srandmember K M
      srandmember K -N
      spop K M
      smove K S e1
      sscan K 0 count N0
      sinter K S
      sinterstore T K S
      sintercard 2 K S
      sunion K S
      sunionstore T K S
      sdiff K S
      sdiffstore T K S
      sort K alpha
      sort K alpha by nosort store T
      dump K
      eval "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]))" 2 K {K}r ; del {K}r
      copy K T
      rename K T
      <sadd T e$ ;> ping
      <srem K e$ ;> ping
      <spop K ;> ping
      multi ; <sadd T e$ ;> exec`,
  },
  zset: {
    fill: 'zadd K <$ e$>',
    calls: `
      zadd K <5 e$>
      zadd T <$ e$>
      zincrby K 1 e1
      zrem K <e$>
      zscore K e1
      zmscore K <e$>
      zrank K e1
      zrevrank K e1
      zcard K
      zcount K 0 N
      zlexcount K - +
      zrange K 0 -1 withscores
      zrange K 0 N byscore
      zrevrange K 0 -1
      zrangebyscore K 0 N
      zrevrangebyscore K N 0
      zrangebylex K - +
      zrevrangebylex K + -
      zrangestore T K 0 -1
      zrandmember K M
      zrandmember K -N
      zscan K 0 count N0
      zpopmin K M
      zpopmax K M
      zmpop 1 K min count M
      bzmpop 0 1 K min count M
      bzpopmin K 0
      bzpopmax K 0
      zremrangebyrank K 0 M
      zremrangebyscore K 0 M
      zremrangebylex K - +
      zinter 2 K S
      zinterstore T 2 K S
      zintercard 2 K S
      zunion 2 K S
      zunionstore T 2 K S
      zdiff 2 K S
      zdiffstore T 2 K S
      sort K alpha
      dump K
      eval "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]))" 2 K {K}r ; del {K}r
      copy K T
      rename K T
      <zadd T $ e$ ;> ping
      <zrem K e$ ;> ping
      <zpopmin K ;> ping
      multi ; <zadd T $ e$ ;> exec`,
  },
  list: {
    fill: 'rpush K <e$>',
    calls: `
      lpush K <e$>
      rpush K <e$>
      lpush T <e$>
      lpushx K <e$>
      rpushx K <e$>
      lpop K M
      rpop K M
      llen K
      lindex K M
      lset K M x
      lrange K 0 -1
      linsert K before e1 x
      lpos K e1
      lpos K e1 count 0
      lrem K 0 e1
      lmove K K left right
      lmove K S left right
      rpoplpush K K
      lmpop 1 K left count M
      ltrim K 1 M
      blpop K 0
      brpop K 0
      blmpop 0 1 K left count M
      blmove K S left right 0
      brpoplpush K S 0
      sort K alpha
      sort K alpha by w* get #
      sort_ro K alpha
      dump K
      eval "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]))" 2 K {K}r ; del {K}r
      copy K T
      rename K T
      <rpush T e$ ;> ping
      <lpush T e$ ;> ping
      <lpop K ;> ping
      <lset K $ x ;> ping
      multi ; <rpush T e$ ;> exec`,
  },
  json: {
    // The elements are long enough that the document is stored in separate rows for any n.
    fill: 'json.set K . {"l":[],"o":{}} ; json.arrappend K .l <{"n":$,"t":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"} > ; <json.set K o.m$ {"t":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"} ;> ping',
    calls: `
      json.get K
      json.get K $..m1
      json.get K $.l[*].n.stddev() $.o~ $.l.append(1)
      json.get K $.l[?(@.n>M)]
      json.mget K S $.l
      json.set K $.l[M] 1
      json.set K $.l[*] 1
      json.mset K $.l 1 T $ 1
      json.merge K $ {"o":null}
      json.del K $.l[*]
      json.del K $.o
      json.clear K $.*
      json.type K $.l[*]
      json.objkeys K $.o
      json.objlen K $.*
      json.strlen K $.l[*].t
      json.resp K
      json.debug memory K $.l
      json.arrappend K $.l <$ >
      json.arrinsert K $.l M <$ >
      <json.arrinsert K l 1 $ ;> ping
      json.arrindex K $.l -1
      json.arrlen K $.l
      json.arrpop K $.l 0
      <json.arrpop K l 0 ;> ping
      json.arrtrim K $.l M -1
      json.numincrby K $.l[*].n 1
      json.nummultby K $.l[*].n 2
      json.numpowby K $.l[*].n 1
      json.toggle K $.l[*]
      json.forget K $.l
      copy K T
      rename K T
      memory usage K`,
  },
  stream: {
    fill: '<xadd K 1-$1 f v$ ;> xgroup create K g 0 ; xgroup create K all 0 ; xreadgroup group all c count N streams K >',
    calls: `
      xlen K
      xrange K - +
      xrevrange K + -
      xread streams K 0
      xreadgroup group g c streams K >
      xreadgroup group all c streams K 0
      xreadgroup group all d claim 0 streams K >
      xack K all <1-$1>
      xackdel K all ids N <1-$1>
      xdel K <1-$1>
      xdelex K ids N <1-$1>
      xtrim K maxlen M
      xtrim K maxlen M delref
      xgroup destroy K g ; xack K all <1-$1> ; xtrim K maxlen M acked
      xnack K all fail ids N <1-$1>
      <xadd K idmp p$ m * f v ;> xcfgset K idmp-maxsize 5
      <xidmprecord K p m$ 1-$1 ;> ping
      xadd K idmpauto p * <f$ v>
      xpending K all
      xpending K all - + N
      xclaim K all d 0 <1-$1>
      xautoclaim K all d 0 0 count N
      xinfo stream K
      xinfo stream K full count 0
      xinfo groups K
      xinfo consumers K all
      xsetid K 9-1
      xadd K maxlen M * f v
      xadd K * <f$ v>
      xgroup setid K all 0
      xgroup destroy K all
      xgroup createconsumer K all new
      xgroup delconsumer K all c
      <xgroup create K g$ 0 ;> xinfo groups K
      <xgroup createconsumer K g c$ ;> xinfo consumers K g
      <xadd T * f v ;> ping
      dump K
      eval "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]))" 2 K {K}r ; del {K}r
      copy K T
      rename K T`,
  },
  sketches: {
    fill: 'pfadd K <e$>',
    calls: `
      pfadd K <n$>
      pfadd T <e$>
      pfcount K
      pfcount K S
      pfmerge T K S
      pfdebug getreg K
      pfdebug todense K ; <pfadd K n$ ;> ping`,
  },
  filters: {
    // Use a fixed capacity. A scaling filter checks more sub-filters as it grows, in Redis too.
    fill: 'bf.insert K capacity 10000 items <e$>',
    calls: `
      bf.add K x
      bf.madd K <n$>
      bf.insert T capacity 10 items <n$>
      bf.exists K x
      bf.mexists K <e$>
      bf.debug K
      bf.scandump K 1
      bf.loadchunk K 9 x
      cms.initbydim T N 5 ; cms.incrby T <e$ 1> ; cms.query T <e$> ; cms.merge T 1 T
      topk.reserve T 100 N 5 0.9 ; topk.add T <e$> ; topk.incrby T <e$ 3> ; topk.query T <e$> ; topk.count T <e$> ; topk.list T
      dump K
      copy K T`,
  },
  suggestions: {
    fill: `eval "for i = 1, #ARGV do redis.call('ft.sugadd', KEYS[1], ARGV[i], i) end" 1 K <e$>`,
    calls: `
      ft.sugadd K x 1
      ft.sugdel K e1
      ft.sugget K e max N
      ft.sugget K e1 fuzzy
      ft.suglen K
      dump K`,
  },
  'cuckoo filters': {
    fill: 'cf.insert K items <e$>',
    calls: `
      cf.add K x
      cf.addnx K x
      cf.insert K items <n$>
      cf.insertnx K items <n$>
      cf.exists K x
      cf.mexists K <e$>
      cf.count K x
      cf.del K e1
      cf.compact K
      cf.scandump K 1
      cf.loadchunk K 2 x
      dump K`,
  },
  digests: {
    fill: 'tdigest.create K ; tdigest.add K <$>',
    calls: `
      tdigest.add K <$>
      tdigest.quantile K <0.$>
      tdigest.cdf K <$>
      tdigest.rank K <$>
      tdigest.revrank K <$>
      tdigest.byrank K <$>
      tdigest.byrevrank K <$>
      tdigest.trimmed_mean K 0.1 0.9
      tdigest.merge T 2 K K`,
  },
  places: {
    fill: 'geoadd K <1$e-5 1$e-5 e$>',
    calls: `
      geoadd K <1$e-5 1$e-5 n$>
      geodist K e1 e2
      geohash K <e$>
      geopos K <e$>
      geosearch K fromlonlat 1 1 byradius 9999 km
      geosearchstore T K fromlonlat 1 1 byradius 9999 km
      georadius K 1 1 9999 km
      georadius_ro K 1 1 9999 km
      georadiusbymember K e1 9999 km
      georadiusbymember_ro K e1 9999 km`,
  },
};
