/** Conformance cases for commands on several sets, sorted sets or lists, and for SORT. */
import { type Sequence, sequence } from './sequence.js';

export const setOperationsCorpus: readonly Sequence[] = [
  sequence(
    'sets: intersect, union, difference',
    `sadd a 1 2 3 x y
     sadd b 2 3 4 y z
     sadd c 3 y
     set str v
     sinter a b
     sinter a b c
     sinter a none
     sinter none
     sinter a a
     sinter a none str
     sinter str none
     sunion a b
     sunion none a none
     sunion none
     sunion a str
     sdiff a b
     sdiff a b c
     sdiff a none
     sdiff none a
     sdiff none str
     sdiff a a
     sinterstore d a b
     smembers d
     sinterstore d a none
     exists d
     sinterstore str a b
     type str
     sinterstore a a b
     smembers a
     sunionstore b b c
     smembers b
     sdiffstore b b c
     smembers b
     sdiffstore b b b
     exists b
     set str v
     sunionstore d a str
     sinterstore d none str
     sinter
     sinterstore d
     command getkeys sinterstore d a b c
     command getkeysandflags sinterstore d a b c`,
  ),
  sequence(
    'SINTERCARD and its counts',
    `sadd a 1 2 3 x y
     sadd b 2 3 4 y z
     set str v
     sintercard 2 a b
     sintercard 1 a
     sintercard 2 a b limit 2
     sintercard 2 a b limit 0
     sintercard 2 a b limit 10
     sintercard 2 a b LIMIT 1 limit 2
     sintercard 2 a none
     sintercard 2 a str
     sintercard 0 a
     sintercard -1 a
     sintercard x a
     sintercard 3 a b
     sintercard 2 a b limit
     sintercard 2 a b limit x
     sintercard 2 a b limit -1
     sintercard 2 a b foo 1
     sintercard 2 a b foo
     command getkeys sintercard 2 a b
     command getkeys sintercard 0 a b
     command getkeys sintercard x a b
     command getkeys sintercard 5 a b`,
  ),
  sequence(
    'SMOVE',
    `sadd a 1 2
     sadd b 2
     smove a b 1
     smove a b 9
     smembers b
     smove a a 2
     smove a a 7
     smove a new 2
     exists a
     smembers new
     smove none b 1
     set str v
     smove b str 1
     smove str b 1
     smove none str 1`,
  ),
  sequence(
    'sorted sets: intersect, union, difference',
    `zadd a 1 x 2 y 3 z
     zadd b 10 y 20 z 30 w
     sadd s y w
     set str v
     zinter 2 a b
     zinter 2 a b withscores
     zinter 2 a s withscores
     zinter 2 a none withscores
     zinter 1 a withscores
     zinter 2 a a withscores
     zinter 2 a b weights 2 0.5 withscores
     zinter 2 a b aggregate min withscores
     zinter 2 a b aggregate MAX weights 1 -1 withscores
     zunion 2 a b withscores
     zunion 3 a b s weights 1 2 3 aggregate max withscores
     zunion 1 none withscores
     zunion 2 a none
     zdiff 2 a b withscores
     zdiff 2 a b
     zdiff 3 a s none withscores
     zdiff 2 none a
     zdiff 2 a b weights 1 2
     zdiff 2 a b aggregate sum
     zinterstore d 2 a b
     zrange d 0 -1 withscores
     zunionstore d 2 a s weights 2 3
     zrange d 0 -1 withscores
     zdiffstore d 2 a s
     zrange d 0 -1 withscores
     zdiffstore d 2 a a
     exists d
     zunionstore a 2 a a
     zrange a 0 -1 withscores
     zunionstore str 1 a
     type str
     set str v
     zunionstore d 2 a str
     zunionstore d 2 a b withscores
     zinter 2 a b withscores withscores
     command getkeys zunionstore d 2 a b weights 1 2
     command getkeysandflags zunionstore d 2 a b`,
  ),
  sequence(
    'errors of set operations and their precedence',
    `zadd a 1 x inf y
     zadd b 1 x -inf y
     set str v
     zinter 0 a
     zunion -1 a
     zdiff 0 a
     zunionstore d 0 a
     zinterstore d 0 a
     zdiffstore d 0 a
     zinter x a
     zinter 3 a b
     zunionstore d 3 a b
     zinter 2 a str foo
     zinter 2 a b foo
     zinter 2 a b weights 1
     zinter 2 a b weights 1 x
     zinter 2 a b weights 1 nan
     zinter 2 a b aggregate
     zinter 2 a b aggregate foo
     zinter 2 a b limit 1
     zunion 2 a b withscores
     zunion 2 a b weights 0 1 withscores
     zinter 2 a b weights 0 0 withscores
     zintercard 2 a b
     zintercard 2 a b limit 1
     zintercard 2 a b limit 0
     zintercard 2 a b limit -1
     zintercard 2 a b limit x
     zintercard 2 a b withscores
     zintercard 0 a
     zintercard 2 a none
     zintercard 2 a str`,
  ),
  sequence(
    'ZRANGESTORE',
    `zadd z 1 a 2 b 3 c 4 d
     zrangestore d z 0 1
     zrange d 0 -1 withscores
     zrangestore d z 1 3 byscore limit 1 1
     zrange d 0 -1 withscores
     zrangestore d z + - bylex rev limit 0 2
     zrange d 0 -1 withscores
     zrangestore d z 0 1 rev
     zrange d 0 -1 withscores
     zrangestore d z 0 1 withscores
     zrangestore d z 0 1 limit 0 1
     zrangestore d z x 1
     zrangestore d z 5 9
     exists d
     zrangestore z z 0 0
     zrange z 0 -1
     set str v
     zrangestore d str 0 1
     zrangestore str z 0 1
     type str
     zrangestore d none 0 1`,
  ),
  sequence(
    'LMPOP and ZMPOP',
    `rpush l a b c d e
     zadd z 1 a 2 b 3 c
     set str v
     lmpop 1 l left
     lmpop 2 none l right
     lmpop 1 l LEFT count 2
     lmpop 1 l left count 10
     lmpop 1 l left
     zmpop 1 z min
     zmpop 2 none z MAX count 1
     zmpop 1 z min count 5
     zmpop 1 z min
     lmpop 2 none str left
     zmpop 1 str min
     lmpop 0 l left
     lmpop x l left
     lmpop 2 l left
     lmpop 1 l up
     lmpop 1 l left count 0
     lmpop 1 l left count x
     lmpop 1 l left count
     lmpop 1 l left count 1 count 2
     lmpop 1 l left foo 1
     zmpop 0 z min
     zmpop 1 z left
     zmpop 1 z min count -1
     command getkeys lmpop 2 a b left`,
  ),
  sequence(
    'LMOVE, RPOPLPUSH, LPOS',
    `rpush l a b c
     lmove l m left right
     lmove l m RIGHT left
     lrange m 0 -1
     rpoplpush m m
     lrange m 0 -1
     lmove l m left left
     exists l
     lmove l m left left
     lmove l m up left
     rpoplpush none str
     set str v
     rpoplpush m str
     rpoplpush str m
     lmove none str left left
     del m
     rpush m a b c 1 2 3 c c
     lpos m c
     lpos m c rank 2
     lpos m c rank -1
     lpos m c rank -2 count 2
     lpos m c count 0
     lpos m c count 2
     lpos m c count 5 rank 2
     lpos m c maxlen 2
     lpos m c count 0 maxlen 7
     lpos m c count 0 maxlen 2 rank -1
     lpos m c rank 9
     lpos m c rank 9 count 0
     lpos m x
     lpos m x count 0
     lpos none x
     lpos none x count 1
     lpos str x
     lpos m c rank 0
     lpos m c rank x
     lpos m c rank -9223372036854775808
     lpos m c count -1
     lpos m c count x
     lpos m c maxlen -1
     lpos m c rank
     lpos m c foo 1`,
  ),
  sequence(
    'LCS',
    `mset a ohmytext b mynewtext e ""
     rpush l x
     lcs a b
     lcs a b len
     lcs a b idx
     lcs a b idx minmatchlen 4
     lcs a b idx minmatchlen 4 withmatchlen
     lcs a b minmatchlen 4
     lcs a a idx withmatchlen
     lcs a b len idx
     lcs a none
     lcs e a idx
     lcs a l
     lcs none l foo
     lcs a b foo
     lcs a b minmatchlen
     lcs a b minmatchlen x
     lcs a b idx minmatchlen -1
     mset a abcbdab b bdcaba
     lcs a b
     lcs a b idx withmatchlen
     lcs b a idx`,
  ),
  sequence(
    'OBJECT and MEMORY',
    `set n 12345
     set s short
     set long aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
     rpush l a
     hset h f v
     hset hl f aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
     sadd i 1 2 3
     zadd z 1 a
     zadd zl 1 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
     object encoding n
     object encoding s
     object encoding long
     object encoding h
     object encoding hl
     object encoding i
     object encoding z
     object encoding zl
     object encoding none
     object refcount s
     object refcount none
     object idletime s
     object idletime none
     object freq s
     object freq none
     object
     object foo s
     object encoding
     memory usage none
     memory usage s samples
     memory usage s samples x
     memory usage s samples -1
     memory usage s foo 1
     memory usage
     memory foo
     command getkeys object encoding k
     command getkeys memory usage k`,
  ),
  sequence(
    'SORT',
    `rpush l 3 1 2 10
     rpush w b a c
     sadd s 3 1 2
     zadd z 1 c 2 b 3 a
     mset w_1 3 w_2 2 w_3 1 w_10 0 v_a A v_b B
     hset o_1 f 9 g x
     hset o_2 f 8
     sort l
     sort l desc
     sort l alpha
     sort l ALPHA DESC
     sort l limit 1 2
     sort l limit 1 -1
     sort l limit 9 2
     sort l limit -3 2
     sort l limit 0 0
     sort l by w_*
     sort l by w_* desc get # get w_*
     sort l by nosort
     sort l by nosort desc
     sort l by nosort limit 1 2
     sort l by nosort desc limit 1 2
     sort l by o_*->f
     sort l by o_*->f get o_*->f get o_*->g get #
     sort l by o_*->
     sort l get w_1
     sort l get v_*->x
     sort w
     sort w alpha
     sort w by v_* alpha get # get v_*
     sort w by v_* alpha desc
     sort w by w_* get #
     sort s
     sort s desc
     sort z alpha
     sort z by nosort
     sort z by nosort desc limit 0 2
     sort none
     sort none store d
     sort l store d
     lrange d 0 -1
     sort l by w_* get w_* get none_* store d
     lrange d 0 -1
     sort s by nosort store d
     lrange d 0 -1
     sort s by nosort desc store d
     lrange d 0 -1
     sort l limit 9 9 store d
     exists d
     sort l store l
     lrange l 0 -1
     sort o_1
     sort w_1
     sort l foo
     sort l limit 1
     sort l limit x 1
     sort l by
     sort l get
     sort l store
     sort_ro l desc
     sort_ro l by w_* get w_*
     sort_ro l store d
     rpush bad 1 x
     sort bad
     sort bad by none_*
     setbit blank_1 2 1
     rpush one 1
     sort one by blank_*
     rpush same 1.0 1 01
     sort same
     sort same desc
     command getkeys sort a by b_* get c_* store d limit 0 1 store e
     command getkeys sort_ro a by b_*
     command getkeysandflags sort a store b`,
  ),
];
