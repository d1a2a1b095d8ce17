/** Commands whose keyspace events are compared with Redis. */
import type { Scenario } from './corpus-redis-8.js';

/** Commands that have the same events in Redis 7.0, which Debian has, and in Redis 8. */
export const COMMON_LINES = `
  set a 1 | set a 2 ex 100 | set a 3 keepttl | setnx a 4 | setnx b 4 | getset a 5 | setex a 50 6 | psetex a 5000 6
  mset a 1 m 2 | msetnx a 1 z 1 | msetnx y 1 z 1 | append a x | append new1 x | setrange a 1 yy | set n 1 | incr n
  decr n | incrby n 5 | decrby n 2 | incrbyfloat n 1.5 | setbit bits 3 1 | bitfield bits set u8 0 3 | bitfield bits get u8 0
  bitop or bits2 bits a | bitop or bits2 nothing | pfadd p 1 2 | pfadd p 1 | pfmerge p2 p | getdel y | getdel nothing | getex b
  getex b ex 10 | getex b persist | expire a 100 | expire nothing 100 | pexpire a 100000 | persist a | persist a | expire a -1
  set a 1 | del a b nothing | unlink z | set a 1 | set b 2 | rename a b | renamenx b m | renamenx b c | copy c d | copy c d
  copy c d replace | lpush l 1 2 3 | rpush l 4 | lpushx l 5 | rpushx nothing 5 | linsert l before 1 0 | lset l 0 9 | lpop l
  rpop l 2 | ltrim l 0 5 | lrem l 0 7 | lrem l 0 1 | lmove l l2 left right | rpoplpush l l2 | lmove l2 l2 left right
  lmpop 1 l2 left count 1 | ltrim l2 5 1 | rpush l 1 | lpop l 10 | sadd s a b c | sadd s a | srem s x | srem s a | smove s s2 b
  smove s s2 b | spop s | sadd s a b | sinterstore s3 s s2 | sunionstore s3 s s2 | sdiffstore s3 nothing | sadd s x y | srem s a b c x y
  zadd z 1 a 2 b 3 c | zadd z 1 a | zadd z incr 5 a | zincrby z 1 b | zrem z q | zrem z a | zremrangebyrank z 0 0
  zadd z 1 a 2 b 3 c | zremrangebyscore z 1 1 | zadd z 0 k 0 l | zpopmin z | zpopmax z | zmpop 1 z max | zrangestore z2 z 0 -1
  zunionstore z3 2 z z2 | zinterstore z3 1 nothing | zdiffstore z3 1 z | zremrangebyrank z 0 -1 | geoadd g 1 1 x 2 2 y
  geosearchstore g2 g frommember x byradius 1000 km asc | geosearchstore g2 nothing fromlonlat 1 1 byradius 1 km asc
  hset h a 1 b 2 | hset h a 1 | hmset h a 1 | hsetnx h a 1 | hsetnx h c 1 | hincrby h a 1 | hincrbyfloat h a 1.5 | hdel h x
  hdel h a | hdel h b c | rpush srt 3 1 2 | sort srt store srt2 | sort nothing store srt2 | xadd x 1-1 a b | xadd x 2-1 a b
  xtrim x maxlen 0 | xadd x 4-1 a b | xdel x 4-1 | xdel x 9-1 | xsetid x 9-1 | xgroup create x grp $
  xgroup createconsumer x grp bob | xgroup createconsumer x grp bob | xgroup delconsumer x grp bob | xgroup setid x grp 0
  xadd x 10-1 a b | xreadgroup group grp carl streams x > | xreadgroup group grp carl streams x > | xclaim x grp dave 0 10-1
  xautoclaim x grp emil 0 0 | xgroup destroy x grp | get a | strlen a
`
  .trim()
  .split(/[|\n]/)
  .map((line) => line.trim());

/**
 * Lines of the form `command => events`, as Redis 8.8 sends them. redis-8.long.ts checks them against that
 * server. Each scenario starts with no keys. PAYLOAD stands for the serialization of a string.
 */
export const eventScenarios: readonly Scenario[] = [
  {
    title: 'hashes',
    lines: `
      hsetex h fields 1 a 1 => new h, hset h
      hsetex h ex 100 fields 2 a 1 b 2 => hset h, hexpire h
      hsetex h keepttl fields 1 a 1 => hset h
      hsetex h fnx fields 1 a 1 => none
      hsetex none fxx ex 100 fields 1 z 1 => none
      hsetex h pxat 1 fields 1 b 1 => hset h, hdel h
      hsetex brief ex 0 fields 1 b 1 => new brief, hset brief, hdel brief, del brief
      hsetex h pxat 9999999999999 fields 1 a 1 => hset h, hexpire h
      hgetex h pxat 9999999999999 fields 1 a => hexpire h
      hpexpireat h 9999999999999 fields 1 a => hexpire h
      hgetex h fields 1 a => none
      hgetex h ex 50 fields 1 none => none
      hgetex h persist fields 1 a => hpersist h
      hgetex h persist fields 1 a => none
      hset h b 1 c 1 d 1 e 1 f 1 => hset h
      hgetex h pxat 1 fields 1 b => hdel h
      hexpire h 100 fields 1 c => hexpire h
      hexpire h 100 nx fields 1 c => none
      hpersist h fields 1 c => hpersist h
      hpersist h fields 1 c => none
      hexpire h 0 fields 1 c => hdel h
      hexpireat h 1 fields 1 d => hdel h
      hgetdel h fields 1 e => hdel h
      hgetdel h fields 1 e => none
      hgetdel h fields 2 a f => hdel h, del h
      hset h a 1 => new h, hset h
      hpexpire h 0 fields 1 a => hdel h, del h
      hset h a 1 => new h, hset h
      hgetex h ex 0 fields 1 a => hdel h, del h
      hset h a 1 => new h, hset h
      hincrby h a 0 => hincrby h
      hincrbyfloat h a 0 => hincrbyfloat h
      hsetex h ex 0 fields 1 a 2 => hset h, hdel h, del h`,
  },
  {
    title: 'strings',
    lines: `
      increx n => new n, incrby n
      increx n ex 100 => incrby n, expire n
      increx n ex 100 enx => incrby n
      increx n persist => incrby n, persist n
      increx n persist => incrby n
      increx n byfloat 1.5 ex 10 => incrbyfloat n, expire n
      increx m byint 5 ubound 2 ex 100 => none
      increx m byint 5 ubound 2 saturate => new m, incrby m
      increx m byint 0 => incrby m
      increx m pxat 1 => del m
      increx m pxat 1 => none
      msetex 2 a 1 b 2 => new a, set a, new b, set b
      msetex 2 a 1 b 2 ex 100 => expire a, set a, expire b, set b
      msetex 2 a 1 b 2 keepttl => set a, set b
      msetex 2 a 1 c 2 nx => none
      mset c 1 c 2 => new c, set c, set c
      set keepttl keepttl ex 100 => new keepttl, set keepttl, expire keepttl
      set a 2 ifeq 1 => set a
      set a 2 ifeq 1 => none
      set a 1 pxat 1 => del a
      getex b pxat 1 => del b
      delex c ifeq 1 => none
      delex c ifeq 2 => del c
      setbit bits 0 1 => new bits, setbit bits
      setbit bits 0 1 => none
      setbit bits 100 0 => setbit bits
      bitfield wide overflow fail incrby u1 0 5 => new wide
      pfadd p a => new p, pfadd p
      pfdebug todense p => none`,
  },
  {
    title: 'streams',
    lines: `
      xadd x 1-1 a b => new x, xadd x
      xadd x maxlen 100 2-1 a b => xadd x
      xadd x maxlen 2 3-1 a b => xadd x, xtrim x
      xadd x minid 3 4-1 a b => xadd x, xtrim x
      xadd empty maxlen 0 1-1 a b => new empty, xadd empty, xtrim empty
      xdelex x ids 1 3-1 => xdel x
      xdelex x ids 1 3-1 => none
      xgroup create x g 0 => xgroup-create x
      xgroup setid x g 0 => xgroup-setid x
      xgroup create fresh g 0 mkstream => new fresh, xgroup-create fresh
      xadd x 5-1 a b => xadd x
      xadd x 6-1 a b => xadd x
      xreadgroup group g c streams x > => xgroup-createconsumer x
      xack x g 4-1 => none
      xackdel x g ids 1 5-1 => xdel x
      xgroup create x other 0 => xgroup-create x
      xackdel x g acked ids 1 6-1 => none
      xsetid x 6-1 => xsetid x`,
  },
  {
    title: 'producers and released entries of streams',
    lines: `
      xadd y idmp p m * a b => new y, xadd y
      xadd y idmp p m * a b => none
      xcfgset y idmp-maxsize 5 => none
      xadd x 1-1 a b => new x, xadd x
      xidmprecord x p m 1-1 => none
      xgroup create x g 0 => xgroup-create x
      xreadgroup group g c streams x > => xgroup-createconsumer x
      xnack x g fail ids 1 1-1 => none
      xadd x acked maxlen 0 2-1 a b => xadd x
      xadd x delref maxlen 0 3-1 a b => xadd x, xtrim x`,
  },
  {
    title: 'lists, sets and sorted sets',
    lines: `
      rpush left a b c d e f => new left, rpush left
      lmpop 1 left right => rpop left
      blmpop 0 1 left right => rpop left
      blpop left 0 => lpop left
      brpop left 0 => rpop left
      brpoplpush left l 0 => new l, lpush l, rpop left
      blmove left l left left 0 => lpush l, lpop left, del left
      lset l 0 x => lset l
      lset l 0 x => lset l
      zadd min 0 a 0 b 0 c 0 d 0 e => new min, zadd min
      zmpop 1 min max => zpopmax min
      zremrangebylex min [a [a => zremrangebylex min
      bzpopmin min 0 => zpopmin min
      bzpopmax min 0 => zpopmax min
      bzmpop 0 1 min max => zpopmax min, del min
      sadd s x => new s, sadd s
      sadd t x => new t, sadd t
      smove s t x => srem s, del s
      geoadd g 1 1 a 2 2 b => new g, zadd g
      georadius g 1 1 1000 km store near => new near, georadiusstore near
      georadiusbymember g a 1000 km storedist near => georadiusstore near
      georadius g 50 50 1 km store near => del near
      georadius g 1 1 1000 km => none`,
  },
  {
    title: 'keys',
    lines: `
      restore r 0 PAYLOAD => new r, restore r
      restore r 100000 PAYLOAD replace => new r, restore r
      restore r 1 PAYLOAD replace absttl => del r
      restore r 1 PAYLOAD replace absttl => none
      restore-asking r 0 PAYLOAD => new r, restore r
      expireat r 99999999999 => expire r
      pexpireat r 1 => del r
      set a 1 => new a, set a
      flushdb => none
      set a 1 => new a, set a
      flushall => none`,
  },
];

/**
 * Events of commands that conda-forge's Redis lacks. They follow the source of RedisJSON 8.8 and the
 * documentation of Valkey 9.
 */
export const unverifiedEventScenarios: readonly Scenario[] = [
  {
    title: 'JSON documents',
    lines: `
      json.set j $ {"n":1,"s":"","b":true,"a":[]} => new j, json.set j
      json.set j $.n 1 => json.set j
      json.set j $.n 2 nx => none
      json.merge j $ {} => json.merge j
      json.mset j $.n 1 k $ 1 j $.n 2 => json.mset j, new k, json.mset k, json.mset j
      json.numincrby j .n 0 => json.numincrby j
      json.numincrby j .s 1 => none
      json.nummultby j $.n 1 => json.nummultby j
      json.numpowby j $.none 1 => none
      json.strappend j $.s "x" => json.strappend j
      json.toggle j $.b => json.toggle j
      json.arrpop j $.a => none
      json.arrappend j $.a 1 => json.arrappend j
      json.arrinsert j $.a 0 2 => json.arrinsert j
      json.arrtrim j $.a 0 5 => json.arrtrim j
      json.arrpop j $.a => json.arrpop j
      json.clear j $.a => json.clear j
      json.clear j $.a => none
      json.del j $.none => none
      json.forget j $.a => json.del j
      json.del j => json.del j`,
  },
  {
    title: "Valkey's DELIFEQ",
    lines: `
      set k 1 => new k, set k
      delifeq k 2 => none
      delifeq k 1 => del k`,
  },
  {
    title: "Kvrocks' CAS and CAD, and Pika's PKSETEXAT",
    lines: `
      pksetexat k 4000000000 1 => new k, set k, expire k
      cas k 2 3 => none
      cas k 1 2 => set k
      cas k 2 3 ex 100 => set k, expire k
      cad k 2 => none
      cad k 3 => del k`,
  },
];
