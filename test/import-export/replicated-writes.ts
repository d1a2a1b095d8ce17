/**
 * Every write command of Redis 8.8 and Valkey 9.1 with every option, for a source that is being imported.
 *
 * A line is one case, with `;` between its commands. `(a|b)` repeats the case for each choice. Each case has
 * keys of its own, named `@name`, and those in FIXTURES exist when it begins. A prefix `redis:` or `valkey:`
 * limits a case to that server. `PAYLOAD` stands for the reply of the DUMP before it.
 */

export const FIXTURES: Readonly<Record<string, string>> = {
  n: 'set @n 10 ex 5000',
  a: 'set @a abcdef',
  b: 'set @b xy',
  l: 'rpush @l 3 1 2 1',
  s: 'sadd @s a b c',
  t: 'sadd @t b d',
  z: 'zadd @z 1 a 2 b 3 c',
  y: 'zadd @y 7 b 8 d',
  h: 'hset @h f 1 g 2 e 3; hexpire @h 5000 fields 1 e',
  p: 'pfadd @p a b',
  g: 'geoadd @g 1 1 a 1.001 1 b 5 5 c',
  x: `xadd @x 1 f v; xadd @x 2 f v; xadd @x 3 f v; xadd @x 4 f v; xgroup create @x g 0; xreadgroup group g c count 3 streams @x >;
      xack @x g 2`,
};

const EXPIRY = '(ex 9000|px 9000000|exat 4000000000|pxat 4000000000000)';
const UNIT = '(5000 m|5 km|5000 ft|5 mi)';
const SIDE = '(left|right)';

export const CASES = `
  append @a x; setrange @b 4 x; getset @n 1; setnx @new 1; getdel @a
  (incr|decr) @n; (incrby|decrby|incrbyfloat) @n 3
  set @a v (nx|xx|get|keepttl|ifeq abcdef); set @new v nx
  set @a v ${EXPIRY}
  set @a (pxat|ex|fields); set @a v ifeq pxat get; set @a w ifeq ex get; set @a x ifeq fields get pxat 4000000000000
  redis: set @a v (ifne x|ifdne 0000000000000000|ifdeq DIGEST)
  redis: delex @a (ifeq abcdef|ifne x|ifdne 0000000000000000|ifdeq DIGEST)
  valkey: delifeq @a abcdef
  (setex|psetex) @a 9000000 v
  getex @a ${EXPIRY}; getex @n persist
  mset @a 1 @new 2; msetnx @one 1 @two 2
  msetex 2 @a 1 @n 2 xx ${EXPIRY}; msetex 1 @new 1 nx; msetex 1 @n 3 keepttl
  redis: increx @n (byint 2|byfloat 0.5) lbound 0 ubound 11 saturate ${EXPIRY}
  redis: increx @n (persist|ex 9000 enx)
  setbit @a 77 1; bitfield @b get u8 0 overflow (wrap|sat|fail) incrby u8 0 200 set i5 20 3
  bitop (and|or|xor) @new @a @b @n; bitop not @a @a
  redis: bitop (diff|diff1|andor|one) @new @a @b @n
  pfadd @p c; pfcount @p; pfmerge @new @p; pfdebug todense @p
  (del|unlink) @a @l; persist @n; rename @b @one; renamenx @s @two
  copy @l @new; copy @l @a replace; copy @l @l db 1; move @s 1
  (expire|pexpire) @n 4000000 (xx|gt|lt); expire @a 9000 nx; pexpire @b 9000000 nx
  (expireat|pexpireat) @n 4000000000000 (xx|gt|lt); expireat @a 4000000000 nx; pexpireat @b 4000000000000 nx
  dump (@h|@x|@z); (restore|restore-asking) @a 9000000 PAYLOAD replace idletime 5
  dump @l; (restore|restore-asking) @new 4000000000000 PAYLOAD absttl freq 5
  sort @l by nosort limit 0 3 get # store @new; sort @l (asc|desc) alpha store @a
  (lpush|rpush|lpushx|rpushx) @l a b; linsert @l (before|after) 2 x
  lset @l 0 x; lrem @l 1 1; ltrim @l 0 1
  (lpop @l 2|rpop @l|blpop @l 1|brpop @l 1|rpoplpush @l @new|brpoplpush @l @new 1)
  lmove @l @new ${SIDE} ${SIDE}; blmove @l @new ${SIDE} left 1
  (lmpop|blmpop 1) 2 @none @l ${SIDE} count 2
  sadd @s x; srem @s a; smove @s @t c; spop @s; spop @t 2
  (sdiffstore|sinterstore|sunionstore) @new @s @t
  zadd @z (nx|xx|gt|lt) ch 0 a 5 b 6 new; zadd @z incr 2 c; zincrby @z 0.1 a; zrem @z b
  (zpopmin @z|zpopmax @z 2|bzpopmin @z 1|bzpopmax @z 1|zremrangebyrank @z 0 0|zremrangebyscore @z 2 3|zremrangebylex @z [a [b)
  (zmpop|bzmpop 1) 1 @z (min|max) count 2
  zdiffstore @new 2 @z @y; zrangestore @one @z 3 1 byscore rev limit 0 2; zrangestore @two @z [a [b bylex
  (zinterstore|zunionstore) @new 3 @z @y @s weights 2 3 4 aggregate (sum|min|max)
  redis: (zinterstore|zunionstore) @new 3 @z @y @s weights 2 3 4 aggregate count
  hset @h e 5; hmset @h a 1; hsetnx @h b 1; hdel @h f; hgetdel @h fields 1 g
  (hincrby|hincrbyfloat) @h e 2
  hpersist @h fields 1 e
  (hexpire|hpexpire) @h 9000000 (nx|xx|gt|lt) fields 2 e f
  (hexpireat @h 4000000000|hpexpireat @h 4000000000000) (nx|xx|gt|lt) fields 2 e f
  hgetex @h ${EXPIRY} fields 1 f; hgetex @h persist fields 1 e
  hsetex @h fxx ${EXPIRY} fields 2 f 5 g 6; hsetex @h fnx fields 1 pxat 5; hsetex @h keepttl fields 1 e 4
  redis: hsetex @h fields 2 pxat 1 fields 2 ${EXPIRY}
  valkey: hsetex @h xx ex 9000 fields 1 f 5; hsetex @new nx ex 9000 fields 1 f 5
  geoadd @g (nx|xx) ch 2 2 a 3 3 new
  (georadius @g 1 1|georadiusbymember @g a) ${UNIT} count 9 any (asc store|desc storedist) @new
  (georadius @g 1 1|georadiusbymember @g a) 5 km withcoord withdist withhash
  geosearchstore @new @g (frommember a|fromlonlat 1 1) (byradius|bybox 9000) ${UNIT} (asc count 1|desc count 9 any storedist)
  valkey: geosearchstore @new @g bypolygon 3 0 0 3 0 0 3 (asc|storedist)
  xadd @x nomkstream * f v; xadd @new 5-* f v
  xadd @x (maxlen 2|maxlen = 2|maxlen ~ 2|maxlen ~ 0 limit 100|minid 3|minid ~ 3 limit 5) * f v
  xtrim @x (maxlen 2|maxlen = 2|maxlen ~ 0|maxlen ~ 0 limit 100|minid 3|minid ~ 9 limit 100)
  redis: xadd @x (keepref|delref|acked) (maxlen 1|maxlen ~ 1 limit 100|minid 4) * f v
  redis: xtrim @x (maxlen 1|maxlen ~ 0 limit 100|minid 4) (keepref|delref|acked)
  redis: xadd @x (idmp p a|idmpauto p) (nomkstream|maxlen 0|maxlen ~ 1 limit 9) * f v; xadd @x idmp p a * f v; xadd @x idmpauto p * f v
  redis: xcfgset @x idmp-duration 9000 idmp-maxsize 5; xidmprecord @x p a 3
  redis: xnack @x g (silent|fail|fatal) ids 2 1 4 (force|retrycount 7)
  redis: xnack @x g fatal ids 2 1 3; (xreadgroup group g d count 1 claim 9000 streams @x >|xautoclaim @x g d 9000 0 count 1)
  redis: (xdelex @x|xackdel @x g) (keepref|delref|acked) ids 3 1 2 4
  xdel @x 1; xack @x g 3; xsetid @x 9 entriesadded 20 maxdeletedid 7
  xreadgroup group g d block 1 (noack|count 1) streams @x >
  xclaim @x g d 0 1 2 (idle 5|time 5|retrycount 7|force|justid|lastid 4)
  xdel @x 3; xautoclaim @x g d 0 0 (count 1|justid)
  xgroup create @new g $ mkstream; xgroup create @x h 2 entriesread 2; xgroup setid @x g $ entriesread 4
  xgroup (createconsumer @x g d|delconsumer @x g c|destroy @x g)`;

/**
 * These change more than their own keys, so they run first and in this order. `LIBRARY` is the code of a
 * function library.
 */
export const SERVER_WIDE = `
  set gone 1; flushall (sync|async); set gone 1; flushdb (sync|async)
  function load replace LIBRARY; function dump; function flush (sync|async); function restore PAYLOAD append
  function dump; function restore PAYLOAD (flush|replace); function delete lib; function load LIBRARY
  select 2; set swapped 1; swapdb 2 3; select 0`;

const ARRAYS = 'Talus has no arrays; --skip-modules leaves them out';
const VECTORS = 'Talus has no vector sets; --skip-modules leaves them out';

/** Commands that the cases above do not run, and why. */
export const NOT_RUN: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    ['ardel', 'ardelrange', 'arinsert', 'armset', 'arring', 'arseek', 'arset'].map((name) => [name, ARRAYS]),
  ),
  ...Object.fromEntries(['vadd', 'vrem', 'vsetattr'].map((name) => [name, VECTORS])),
  migrate: 'it is replicated as DEL, and as RESTORE on the other server',
  trimslots: 'it needs cluster mode, and has a test of its own',
  'cluster|flushslot': 'it needs cluster mode, and has a test of its own',
};
