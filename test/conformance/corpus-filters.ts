/**
 * Conformance cases for filters and sketches, following Redis's own tests. Debian's Redis lacks these types,
 * so the expected replies are recorded here.
 *
 * - `call => reply`: the reply in RESP2, such as `1`, `text`, `nil` or `[1 nil text]`. `error` is followed by
 *   part of the message, and `~` by numbers that must match within 0.01.
 * - `100 call $`: runs the call 100 times, with 0, 1, 2 and so on for `$`. The expected reply applies to each
 *   run.
 * - `3> call`: runs the call in RESP3, with replies such as `true` or `{name value}`.
 * - `chunks a b`: copies a filter with SCANDUMP and LOADCHUNK.
 *
 * Each case starts with no keys, and is named after the corresponding Redis test.
 * docs/reference/redis-suite.md lists what is omitted.
 */
export const FILTER_CASES: Readonly<Record<string, string>> = {
  'overall: custom filter': `
    bf.reserve test 0.05 1000 => OK
    bf.madd test foo bar baz => [1 1 1]
    bf.exists test foo => 1
    bf.exists test nonexist => 0
    bf.reserve test 0.01 => error`,
  'overall: set': `
    bf.add test foo => 1
    bf.exists test foo => 1
    bf.exists test bar => 0
    bf.madd test foo bar => [0 1]
    bf.exists test bar => 1`,
  'overall: multi': `
    bf.madd test foo bar baz => [1 1 1]
    bf.madd test foo new1 bar => [0 1 0]
    bf.mexists test nonexist => [0]
    bf.mexists test nonexist foo => [0 1]`,
  'overall: validation': `
    bf.reserve => error
    bf.reserve foo => error
    bf.reserve foo 0.001 => error
    bf.reserve foo 0.001 blah => error
    bf.reserve foo 0 0 => error
    bf.reserve foo 0 100 => error
    bf.reserve foo blah 1000 => error
    bf.reserve foo 7.7 1000 => error
    bf.reserve test 0.01 1000 => OK
    bf.add test => error
    bf.madd test => error
    bf.exists test => error
    bf.mexists test => error
    bf.exists test 1 2 => error
    bf.add test 1 2 => error
    set foo bar => OK
    bf.reserve foo => error`,
  'overall: memory': 'bf.reserve test 0.01 18446744073709551616 => error',
  'overall: dump and load': `
    bf.reserve b 0.001 8192000 => OK
    bf.scandump b => error
    bf.scandump b str => error
    bf.scandump none 0 => error
    bf.loadchunk b => error
    bf.loadchunk b str data => error`,
  'overall: missing': `
    bf.exists b foo => 0
    bf.mexists b foo bar baz => [0 0 0]`,
  'overall: insert': `
    bf.insert none nocreate items foo bar => error
    bf.insert none dontexist nocreate => error
    bf.insert none => error
    bf.insert none nocreate items => error
    bf.insert none nocreate capacity => error
    bf.insert none capacity 0.3 => error
    bf.insert none error => error
    bf.insert none error big => error
    bf.insert none expansion -1 items foo => error
    bf.insert none expansion big => error
    bf.insert none error 0.001 capacity 50000 expansion 2 items foo => [1]
    bf.debug none => [size:1 bytes:98880 bits:791040 hashes:11 hashwidth:64 capacity:50000 size:1 ratio:0.0005]
    bf.insert none error 0.1 items foo bar baz => [0 1 1]
    bf.debug none => [size:3 bytes:98880 bits:791040 hashes:11 hashwidth:64 capacity:50000 size:3 ratio:0.0005]`,
  'overall: expansion': `
    bf.reserve exp1 0.01 4 expansion 1 => OK
    bf.reserve exp2 0.01 4 expansion 2 => OK
    bf.reserve exp4 0.01 4 expansion 4 => OK
    100 bf.add exp1 $
    100 bf.add exp2 $
    100 bf.add exp4 $
    100 bf.exists exp1 $ => 1
    100 bf.exists exp2 $ => 1
    100 bf.exists exp4 $ => 1
    bf.info exp1 filters => [23]
    bf.info exp2 filters => [5]
    bf.info exp4 filters => [4]
    bf.reserve new 0.01 4 expansion => error
    bf.reserve exp4 0.01 4 expansion 0 => error
    bf.reserve new 0.01 4 expansion str => error`,
  'overall: debug': `
    bf.reserve bf 0.01 10 => OK
    100 bf.add bf $
    bf.debug bf => [size:99 bytes:16 bits:128 hashes:8 hashwidth:64 capacity:10 size:10 ratio:0.005 bytes:32 bits:256 hashes:9 hashwidth:64 capacity:20 size:20 ratio:0.0025 bytes:72 bits:576 hashes:10 hashwidth:64 capacity:40 size:40 ratio:0.00125 bytes:160 bits:1280 hashes:11 hashwidth:64 capacity:80 size:29 ratio:0.000625]
    del bf => 1
    bf.reserve bf 0.001 100 => OK
    4000 bf.add bf $
    bf.debug bf => [size:3997 bytes:200 bits:1600 hashes:11 hashwidth:64 capacity:100 size:100 ratio:0.0005 bytes:432 bits:3456 hashes:12 hashwidth:64 capacity:200 size:200 ratio:0.00025 bytes:936 bits:7488 hashes:13 hashwidth:64 capacity:400 size:400 ratio:0.000125 bytes:2016 bits:16128 hashes:14 hashwidth:64 capacity:800 size:800 ratio:6.25e-05 bytes:4320 bits:34560 hashes:15 hashwidth:64 capacity:1600 size:1600 ratio:3.125e-05 bytes:9216 bits:73728 hashes:16 hashwidth:64 capacity:3200 size:897 ratio:1.5625e-05]`,
  'overall: info': `
    bf.reserve bf 0.001 100 => OK
    bf.info bf => [Capacity 100 Size 296 Number of filters 1 Number of items inserted 0 Expansion rate 2]
    bf.info bf capacity => [100]
    bf.info bf size => [296]
    bf.info bf filters => [1]
    bf.info bf items => [0]
    bf.info bf expansion => [2]
    bf.info cf => error
    bf.info => error
    bf.info bf capacity size => error
    bf.info bf wrong_value => error`,
  'overall: card': `
    bf.card none => 0
    bf.reserve bf 0.001 100 => OK
    bf.card bf => 0
    bf.add bf foo => 1
    bf.card bf => 1
    bf.card => error
    set text foo => OK
    bf.card text => error WRONGTYPE`,
  'overall: error rate 1': 'bf.reserve bf 1 1000 => error',
  'overall: no scaling': `
    bf.reserve bf 0.01 3 nonscaling => OK
    3 bf.add bf $ => 1
    bf.add bf extra => error non scaling filter is full
    bf.reserve mix 0.01 1000 nonscaling expansion 2 => error
    bf.reserve fixed 0.001 1000 nonscaling => OK
    bf.reserve grows 0.001 1000 => OK
    bf.info fixed size => [1896]
    bf.info grows size => [2080]`,
  'overall: error where it is full': `
    bf.insert e capacity 3 nonscaling items a b c => [1 1 1]
    bf.insert e items a b c d d => [0 0 0 error:ERR non scaling filter is full]
    bf.info e => [Capacity 3 Size 104 Number of filters 1 Number of items inserted 3 Expansion rate nil]`,
  'overall: wrong expansion': 'bf.reserve b 0.1 1 expansion -1 => error expansion must be in the range',
  'overall: a large filter': `
    bf.reserve bf 0.000001 300000000 => OK
    bf.info bf capacity => [300000000]
    bf.info bf size => [1132420232]`,
  'overall: very high error rates': `
    bf.reserve bf1 0.99 3 nonscaling => OK
    bf.add bf1 1 => 1
    bf.reserve bf2 0.95 8 nonscaling => OK
    bf.add bf2 1 => 1
    bf.reserve bf3 0.9999999999999999 100 nonscaling => OK
    bf.add bf3 1 => 1`,
  'overall: scandump': `
    bf.reserve bf 0.01 62 => OK
    500 bf.add bf $
    bf.scandump bf => error
    bf.scandump bf str => error
    bf.scandump none 0 => error
    chunks bf new
    500 bf.exists new $ => 1`,
  'overall: scandump of a huge filter': `
    bf.reserve bf 0.01 67108864 => OK
    bf.add bf foo => 1
    bf.exists bf foo => 1
    chunks bf new
    bf.exists new foo => 1
    bf.exists new bar => 0`,
  'overall: chunks that make no sense': `
    bf.reserve bf 0.1 4 => OK
    bf.loadchunk bf -9223372036854775808 1 => error
    bf.loadchunk bf 922337203685477588 1 => error
    bf.loadchunk bf 4 kdoasdksaodsadsadsadsadsadadsadadsdad => error
    bf.loadchunk bf 4 abcd => error
    bf.add bf x => 1`,
  'overall: a chain of many filters': `
    bf.reserve poc 0.0001 1 expansion 1 => OK
    150 bf.add poc $
    chunks poc new
    150 bf.exists new $ => 1`,

  'cuckoo: a bucket': `
    cf.reserve cf 2 bucketsize 1 expansion 1 => OK
    20 cf.add cf same => 1`,
  'cuckoo: count': `
    cf.reserve cf => error
    cf.reserve cf str => error
    cf.reserve cf 1000 => OK
    cf.reserve cf 1000 => error
    cf.reserve tooSmall 1 => error
    cf.insert cf capacity -1 items k0 => error
    cf.insert cf capacity 3 items k0 => error
    cf.insertnx cf capacity -1 items k0 => error
    cf.insertnx cf capacity 3 items k0 => error
    cf.exists cf k1 => 0
    cf.add cf k1 => 1
    cf.add cf k1 => 1
    cf.exists cf k1 => 1
    cf.count cf k1 => 2
    cf.del cf k1 => 1
    cf.count cf k1 => 1
    cf.del cf k1 => 1
    cf.count cf k1 => 0
    cf.del cf k1 => 0
    cf.del cf => error
    cf.del bf k1 => error
    100 cf.add nums $
    100 cf.exists nums $ => 1`,
  'cuckoo: only what is new': `
    cf.addnx cf k1 => 1
    cf.addnx cf k1 => 0
    cf.count cf k1 => 1
    cf.add cf k1 => 1
    cf.count cf k1 => 2`,
  'cuckoo: insert': `
    cf.add f1 foo => 1
    cf.add f1 => error
    cf.insert f2 items foo => [1]
    cf.insert cf => error
    cf.debug f1 => bktsize:2 buckets:512 items:1 deletes:0 filters:1 max_iterations:20 expansion:1
    cf.debug f2 => bktsize:2 buckets:512 items:1 deletes:0 filters:1 max_iterations:20 expansion:1
    cf.debug => error
    cf.debug noexist => error
    cf.insertnx f1 items foo => [0]
    cf.insert f3 capacity 10000 items foo => [1]
    cf.insert f3 nocreate capacity => error
    cf.insert f3 nocreate capacity str => error
    cf.insert f3 nocreate dontexist => error
    cf.insert f3 nocreate items => error
    cf.debug f3 => bktsize:2 buckets:8192 items:1 deletes:0 filters:1 max_iterations:20 expansion:1
    cf.insertnx f3 items foo bar baz => [0 1 1]
    cf.insert f4 nocreate items foo => error
    cf.insert f4 items foo => [1]
    cf.insert f4 nocreate items foo => [1]`,
  'cuckoo: exists': `
    cf.insert f1 items foo bar baz => [1 1 1]
    cf.mexists f1 foo bar baz => [1 1 1]
    cf.exists none blah => 0
    cf.mexists none blah => [0]
    cf.mexists key => error
    cf.exists key => error`,
  'cuckoo: moves': `
    cf.reserve a 10 maxiterations 10 => OK
    cf.debug a => bktsize:2 buckets:8 items:0 deletes:0 filters:1 max_iterations:10 expansion:1
    cf.reserve b 10 => OK
    cf.debug b => bktsize:2 buckets:8 items:0 deletes:0 filters:1 max_iterations:20 expansion:1
    cf.reserve c 10 maxiterations string => error`,
  'cuckoo: deletes': `
    cf.add nums Redis => 1
    cf.del nums Redis => 1
    cf.debug nums => bktsize:2 buckets:512 items:0 deletes:1 filters:1 max_iterations:20 expansion:1`,
  'cuckoo: compact': `
    cf.reserve cf 8 maxiterations 50 => OK
    100 cf.add cf $
    100 cf.exists cf $ => 1
    cf.compact cf => OK
    100 cf.exists cf $ => 1
    cf.compact a => error
    cf.compact a b => error`,
  'cuckoo: no more filters': `
    cf.reserve cf 4 => OK
    124 cf.add cf $ => 1
    cf.add cf 2048 => error Maximum expansions reached`,
  'cuckoo: sizes of buckets': `
    cf.reserve a 64 bucketsize 1 => OK
    cf.reserve b 64 bucketsize 2 => OK
    cf.reserve c 256 bucketsize 4 maxiterations 500 => OK
    1000 cf.add a $ => 1
    1000 cf.add b $ => 1
    1000 cf.add c $ => 1
    1000 cf.exists a $ => 1
    1000 cf.exists b $ => 1
    1000 cf.exists c $ => 1
    cf.debug a => bktsize:1 buckets:64 items:1000 deletes:0 filters:18 max_iterations:20 expansion:1
    cf.debug b => bktsize:2 buckets:32 items:1000 deletes:0 filters:17 max_iterations:20 expansion:1
    cf.debug c => bktsize:4 buckets:64 items:1000 deletes:0 filters:4 max_iterations:500 expansion:1
    cf.reserve err 10 bucketsize => error
    cf.reserve err 10 bucketsize string => error`,
  'cuckoo: expansion': `
    cf.reserve a 64 expansion 1 => OK
    cf.reserve b 64 expansion 2 => OK
    cf.reserve c 64 expansion 4 maxiterations 500 => OK
    1000 cf.add a $ => 1
    1000 cf.add b $ => 1
    1000 cf.add c $ => 1
    1000 cf.exists a $ => 1
    1000 cf.exists b $ => 1
    1000 cf.exists c $ => 1
    cf.debug a => bktsize:2 buckets:32 items:1000 deletes:0 filters:17 max_iterations:20 expansion:1
    cf.debug b => bktsize:2 buckets:32 items:1000 deletes:0 filters:5 max_iterations:20 expansion:2
    cf.debug c => bktsize:2 buckets:32 items:1000 deletes:0 filters:3 max_iterations:500 expansion:4
    cf.reserve err 10 expansion => error
    cf.reserve err 10 expansion string => error`,
  'cuckoo: no expansion': `
    cf.reserve a 4 expansion 0 => OK
    cf.add a 1 => 1
    cf.add a 2 => 1
    cf.add a 3 => 1
    cf.add a 4 => 1
    cf.insert a items 5 6 => [-1 -1]
    cf.add a 7 => error Filter is full`,
  'cuckoo: info': `
    cf.reserve a 1000 => OK
    cf.info a => [Size 1080 Number of buckets 512 Number of filters 1 Number of items inserted 0 Number of items deleted 0 Bucket size 2 Expansion rate 1 Max iterations 20]
    cf.info bf => error
    cf.info => error`,
  'cuckoo: parameters': `
    cf.reserve err 10 expansion -1 => error
    cf.reserve err 10 bucketsize 0 => error
    cf.reserve err 10 bucketsize -1 => error
    cf.reserve err 10 maxiterations 0 => error
    cf.reserve err 10 maxiterations -1 => error
    cf.reserve err 1000 => OK
    cf.addnx err => error
    cf.insert err element => error
    cf.insertnx err element => error
    cf.exists err => error
    cf.count err => error
    cf.loadchunk err iterator => error
    cf.scandump err => error
    cf.reserve cf 100 bucketsize 33554432 => error
    cf.reserve cf 100 maxiterations 165536 => error
    cf.reserve cf 100 expansion 327695 => error
    cf.reserve cf 67108864 bucketsize 255 maxiterations 65535 expansion 32768 => OK
    cf.debug cf => bktsize:255 buckets:524288 items:0 deletes:0 filters:1 max_iterations:65535 expansion:32768`,
  'cuckoo: scandump': `
    cf.reserve cf 62 => OK
    cf.scandump cf 0 => [0 nil]
    500 cf.add cf $
    cf.scandump cf => error
    cf.scandump cf str => error
    cf.scandump cf -1 => error
    cf.scandump none 0 => error
    chunks cf new
    500 cf.exists new $ => 1`,
  'cuckoo: scandump with expansion': `
    cf.reserve cf 62 expansion 2 => OK
    500 cf.add cf $
    chunks cf new
    500 cf.exists new $ => 1`,
  'cuckoo: scandump of a huge filter': `
    cf.reserve cf 67108864 => OK
    6 cf.add cf foo => 1
    chunks cf new
    cf.count new foo => 6`,
  'cuckoo: chunks that make no sense': `
    cf.reserve cf 4 => OK
    cf.loadchunk cf -9223372036854775808 1 => error
    cf.loadchunk cf 922337203685477588 1 => error
    cf.loadchunk cf 4 kdoasdksaodsadsadsadsadsadadsadadsdad => error
    cf.loadchunk cf 4 abcd => error
    cf.loadchunk cf 0 abcd => error`,

  'cms: simple': `
    cms.initbydim cms1 20 5 => OK
    cms.incrby cms1 a 5 => [5]
    cms.query cms1 a => [5]
    cms.info cms1 => [width 20 depth 5 count 5]
    cms.initbyprob cms2 0.001 0.01 => OK
    cms.incrby cms2 a 5 => [5]
    cms.query cms2 a => [5]
    cms.info cms2 => [width 2000 depth 7 count 5]`,
  'cms: validation': `
    cms.initbydim foo 0.1 => error
    cms.initbydim foo 0.1 blah => error
    cms.initbydim foo 10 blah => error
    cms.initbydim foo blah 10 => error
    cms.initbydim foo 0 0 => error
    cms.initbydim foo 0 100 => error
    cms.initbydim foo 100 0 => error
    cms.initbydim foo 8589934592 8589934592 => error
    cms.initbyprob foo 1000 0.1 => error
    cms.initbyprob foo 1000 blah => error
    cms.initbyprob foo 0.1 blah => error
    cms.initbyprob foo blah 10 => error
    cms.initbyprob foo 0 0 => error
    cms.initbyprob foo 1000 0 => error
    cms.initbyprob foo 0.9 0.9999999999999999 => error
    cms.initbyprob foo 0.0000000000000000001 0.9 => error
    cms.initbydim testDim 100 5 => OK
    cms.initbyprob testProb 0.1 0.1 => OK
    cms.incrby test => error
    cms.query test => error
    cms.merge test => error
    cms.info test => error`,
  'cms: increase and query': `
    set A B => OK
    cms.initbydim cms 1000 5 => OK
    cms.incrby cms bar 5 baz 42 => [5 42]
    cms.query cms foo bar baz => [0 5 42]
    cms.incrby noexist bar 5 => error
    cms.incrby A bar 5 => error
    cms.incrby cms bar 5 baz => error
    cms.query cms foo bar baz => [0 5 42]`,
  'cms: merge': `
    cms.initbydim one 20 5 => OK
    cms.initbydim two 20 5 => OK
    cms.initbydim three 20 5 => OK
    cms.initbydim large 2000 10 => OK
    cms.merge three 2 one two => OK
    cms.info three => [width 20 depth 5 count 0]
    cms.incrby one a 21 => [21]
    cms.incrby two a 21 => [21]
    cms.merge three 2 one two => OK
    cms.query three a => [42]
    cms.merge three 2 two large => error`,
  'cms: errors': `
    set A 2000 => OK
    cms.initbydim A 2000 10 => error
    cms.incrby A foo => error
    cms.incrby B 5 => error
    cms.info A => error
    cms.initbydim foo 2000 10 => OK
    cms.initbydim bar 2000 10 => OK
    cms.incrby foo item foo => error
    cms.incrby foo item -1 => error
    cms.merge foo 2 foo => error
    cms.merge foo B 3 foo => error
    cms.merge foo 1 bar weights B => error
    cms.merge foo 3 foo weights B => error
    cms.merge foo A foo weights 1 => error
    cms.merge foo 0 => error
    cms.merge foo 0 weights => error
    cms.merge foo -1 foo bar => error
    cms.merge foo -1 foo bar weights 1 1 => error`,
  'cms: overflow': `
    cms.initbydim cms 5 2 => OK
    cms.incrby cms a 2147483647 b 10 c 7 d 5 => [2147483647 10 17 5]
    cms.query cms a b c d => [2147483647 17 17 5]
    cms.incrby cms a 2147483647 b 10 c 7 d 5 => [4294967294 27 34 10]
    cms.query cms a b c d => [4294967294 34 34 10]
    cms.incrby cms a 2147483647 b 10 c 7 d 5 => [error:CMS: INCRBY overflow 44 51 15]
    cms.query cms a b c d => [4294967295 51 51 15]`,
  'cms: a small one': `
    cms.initbydim cms1 2 2 => OK
    cms.incrby cms1 foo 10 bar 42 => [10 42]
    cms.query cms1 foo bar => [10 42]
    cms.info cms1 => [width 2 depth 2 count 52]
    cms.incrby cms1 foo 0 bar 0 => [10 42]`,
  'cms: merge with weights': `
    cms.initbydim c1 1000 5 => OK
    cms.initbydim c2 1000 5 => OK
    cms.initbydim c3 1000 5 => OK
    cms.initbydim c5 1000 5 => OK
    cms.initbydim c6 1000 5 => OK
    100 cms.incrby c1 foo$ 1 => [1]
    100 cms.incrby c2 bar$ 1 => [1]
    100 cms.incrby c3 baz$ 1 => [1]
    cms.merge c5 3 c1 c2 c3 weights 1 1 1 => OK
    100 cms.query c5 foo$ bar$ baz$ => [1 1 1]
    cms.merge c6 2 c5 c3 weights 1 -1 => OK
    cms.info c6 => [width 1000 depth 5 count 200]
    100 cms.query c6 foo$ bar$ baz$ => [1 1 0]
    cms.merge c6 2 c3 c5 weights -1 1 => OK
    100 cms.query c6 foo$ bar$ baz$ => [1 1 0]
    cms.merge c6 2 c6 c3 weights 1 -1 => error CMS: MERGE overflow
    cms.merge c6 2 c3 c6 weights -1 1 => error CMS: MERGE overflow`,

  'topk: simple': `
    topk.reserve topk 20 50 5 0.9 => OK
    topk.add topk a => [nil]
    topk.add topk a b => [nil nil]
    topk.query topk a => [1]
    topk.query topk c => [0]`,
  'topk: validation': `
    topk.reserve foo => error
    topk.reserve foo bar => error
    topk.reserve foo bar baz => error
    topk.reserve foo bar 50 5 0.9 => error
    topk.reserve foo 20 bar 5 0.9 => error
    topk.reserve foo 20 50 bar 0.9 => error
    topk.reserve foo 20 50 5 bar => error
    topk.reserve foo 0.9 50 5 0.9 => error
    topk.reserve foo 20 0.9 5 0.9 => error
    topk.reserve foo 20 50 0.9 0.9 => error
    topk.reserve foo 20 50 5 42 => error
    topk.add test => error
    topk.query test => error
    topk.count test => error
    set king kong => OK
    topk.add king kong => error
    topk.add kong kong => error`,
  'topk: add, query, count': `
    topk.reserve topk 20 50 5 0.9 => OK
    topk.add topk bar baz 42 => [nil nil nil]
    topk.query topk foo bar baz => [0 1 1]
    topk.count topk foo bar baz => [0 1 1]
    topk.add topk bar baz => [nil nil]
    topk.count topk foo bar baz 42 => [0 2 2 1]
    topk.add topk foo => [nil]
    topk.query topk foo xyxxy => [1 0]
    topk.add topk foo 1 bar 1 => [nil nil nil nil]`,
  'topk: increase': `
    topk.reserve topk 3 10 3 1 => OK
    topk.incrby topk bar 3 baz 6 42 2 => [nil nil nil]
    topk.incrby topk 42 8 xyzzy 4 => [nil bar]
    topk.count topk bar baz 42 xyzzy 4 => [3 6 10 4 0]
    topk.incrby => error
    topk.incrby topk foo -5 => [error:TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000]
    topk.incrby topk foo 123456 => [error:TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000]`,
  'topk: high counts': `
    topk.reserve topk 1 3 3 .9 => OK
    topk.incrby topk bar 300 baz 600 42 200
    topk.incrby topk 42 80 xyzzy 400
    topk.list topk => [baz]`,
  'topk: list and info': `
    topk.reserve topk 2 50 5 0.9 => OK
    topk.reserve topk 2 50 5 0.9 => error
    topk.add topk foo bar baz 42 foo bar baz
    topk.add topk foo baz 42 foo baz
    topk.add topk foo bar baz foo baz
    topk.list topk => [foo baz]
    topk.add topk bar bar bar bar bar => [nil nil foo nil nil]
    topk.list topk => [bar baz]
    topk.list topk _topk_ => error
    topk.info topk => [k 2 width 50 depth 5 decay 0.9]
    topk.info topk _topk_ => error`,
  'topk: defaults': `
    topk.reserve topk 3 => OK
    topk.add topk foo bar baz 42 foo bar baz foo foo foo foo
    topk.add topk foo baz 42 foo baz foo foo foo foo foo
    topk.add topk foo bar baz foo baz baz baz baz
    topk.list topk => [foo baz bar]
    topk.info topk => [k 3 width 8 depth 7 decay 0.9]`,
  'topk: counts in the list': `
    topk.reserve topk 3 => OK
    topk.add topk foo bar baz 42 foo bar baz
    topk.add topk foo baz 42 foo
    topk.add topk foo bar baz foo
    topk.list topk withcount => [foo 6 baz 4 bar 3]`,
  'topk: the empty element': `
    topk.reserve topk 3 => OK
    topk.add topk ""
    topk.list topk withcount => [ 1]
    topk.query topk "" => [1]
    topk.count topk "" => [1]
    topk.incrby topk "" 100
    topk.add topk foo bar baz
    topk.add topk foo bar baz ""
    topk.add topk foo bar ""
    topk.add topk foo ""
    topk.list topk withcount => [ 104 foo 4 bar 3]
    topk.query topk bla foo "" => [0 1 1]
    topk.incrby topk foo 500 bar 500 baz 500
    topk.list topk withcount => [foo 504 bar 503 baz 502]`,
  'topk: bounds': `
    topk.reserve x 3 2000000000 200000000 1 => error Insufficient memory to create topk data structure
    topk.reserve x 3 900000000000 1 1 => error TopK: invalid width
    topk.reserve x 3 1 900000000000 1 => error TopK: invalid depth
    topk.reserve x 4294967296 1 1 0.1 => error TopK: invalid k`,

  'tdigest: create': `
    tdigest.create t compression 300 => OK
    tdigest.info t => [Compression 300 Capacity 1810 Merged nodes 0 Unmerged nodes 0 Merged weight 0 Unmerged weight 0 Observations 0 Total compressions 0 Memory usage 29040]
    tdigest.create t => error
    set text B => OK
    tdigest.create text compression 100 => error WRONGTYPE
    tdigest.create x 100 5 => error
    tdigest.create x compression => error
    tdigest.create x compression a => error
    tdigest.create x compression 0 => error
    tdigest.create x compression -1 => error
    tdigest.create x string 100 => error
    tdigest.create x compression 100000000000000000000 => error
    tdigest.create x compression 100000000000000000 => error allocation failed`,
  'tdigest: reset': `
    tdigest.create t compression 100 => OK
    tdigest.reset t => OK
    100 tdigest.add t 0.$ => OK
    tdigest.info t => [Compression 100 Capacity 610 Merged nodes 0 Unmerged nodes 100 Merged weight 0 Unmerged weight 100 Observations 100 Total compressions 0 Memory usage 9840]
    tdigest.reset t => OK
    tdigest.info t => [Compression 100 Capacity 610 Merged nodes 0 Unmerged nodes 0 Merged weight 0 Unmerged weight 0 Observations 0 Total compressions 0 Memory usage 9840]
    tdigest.reset none => error
    tdigest.reset t 100 => error`,
  'tdigest: what cannot be added': `
    tdigest.create t => OK
    tdigest.add t => error
    tdigest.add none 100 => error
    tdigest.add t a 5 10 20 => error
    tdigest.add t 5.0 a 10 20 => error
    tdigest.add t -inf => error
    tdigest.add t +inf => error
    tdigest.add t nan => error
    tdigest.rank t 1 => [-2]`,
  'tdigest: merge': `
    tdigest.create to compression 100 => OK
    tdigest.create from compression 100 => OK
    100 tdigest.add from 1.0 => OK
    1000 tdigest.add to 1.0 => OK
    tdigest.merge to 1 from => OK
    tdigest.rank to 2 => [1100]
    tdigest.merge to 1 to => OK
    tdigest.rank to 2 => [2200]
    tdigest.create to-1 compression 55 => OK
    tdigest.create from-2 compression 200 => OK
    10 tdigest.add from-2 1.0 => OK
    tdigest.merge new 2 from from-2 => OK
    tdigest.rank new 2 => [110]
    tdigest.merge to-1 2 from from-2 => OK
    tdigest.merge to-50 2 from from-2 compression 50 => OK
    tdigest.merge to-50 2 from from-2 override => OK
    tdigest.rank to-50 2 => [110]`,
  'tdigest: what cannot be merged': `
    set to B => OK
    set text B => OK
    tdigest.create from => OK
    tdigest.merge to 1 text => error
    tdigest.merge to 2 from text => error
    tdigest.merge to 1 text compression a => error
    tdigest.merge new => error
    tdigest.merge new 1 => error
    tdigest.merge new 1 from compression => error
    tdigest.merge new 1 from extra-arg => error
    tdigest.merge new 1 from override extra-arg => error
    tdigest.merge new -1 from => error
    tdigest.merge new 0 from => error
    tdigest.merge new 1 from compression 10000000000000000000 => error
    tdigest.merge z 5 z z z z z compression 3 => error`,
  'tdigest: too much': `
    tdigest.create x => OK
    tdigest.add x 1 2 3 4 5 6 7 8 9 10 => OK
    27 tdigest.merge x 5 x x x x x
    tdigest.merge x 5 x x x x x => error overflow detected`,
  'tdigest: ends': `
    tdigest.create t => OK
    tdigest.min t => nan
    tdigest.max t => nan
    101 tdigest.add t $ => OK
    tdigest.max t => 100
    tdigest.min t => 0
    tdigest.min none => error
    tdigest.max t 1 => error`,
  'tdigest: quantiles': `
    tdigest.create t compression 500 => OK
    10000 tdigest.add t 0.$ => OK
    tdigest.reset t => OK
    10000 tdigest.add t $ => OK
    tdigest.quantile t 0 1 => [0 9999]
    tdigest.quantile t 0.01 0.5 0.95 0.99 => ~1% 100 5000 9500 9900
    tdigest.quantile t 0.95 0.99 0.01 0.5 => ~1% 9500 9900 100 5000
    tdigest.quantile none 0.9 => error
    tdigest.quantile t => error
    tdigest.quantile t 1 a => error
    tdigest.quantile t -0.5 => error
    tdigest.quantile t 1.1 => error`,
  'tdigest: shares': `
    tdigest.create t compression 500 => OK
    100 tdigest.add t $ => OK
    tdigest.cdf t 1 99 => ~ 0.015 0.995
    tdigest.cdf t 99 1 => ~ 0.995 0.015
    tdigest.cdf none 0.9 => error
    tdigest.cdf t 1 foo => error`,
  'tdigest: ranks': `
    tdigest.create t compression 500 => OK
    20 tdigest.add t $ => OK
    tdigest.rank t -1 0 19 20 18 10 1 => [-1 0 19 20 18 10 1]
    tdigest.revrank t 20 0 19 50 18 10 1 => [-1 19 0 -1 1 9 18]
    tdigest.create u compression 1000 => OK
    tdigest.add u 1 2 2 3 3 3 4 4 4 4 5 5 5 5 5 => OK
    tdigest.rank u 0 1 2 3 4 5 6 => [-1 0 2 4 8 12 15]
    tdigest.revrank u 0 1 2 3 4 5 6 => [15 14 13 10 7 2 -1]
    tdigest.create empty => OK
    tdigest.rank empty 0 1 => [-2 -2]
    tdigest.revrank empty 0 1 => [-2 -2]
    tdigest.create s compression 1000 => OK
    tdigest.add s 10 20 30 40 50 60 => OK
    tdigest.rank s 0 10 20 30 40 50 60 70 => [-1 0 1 2 3 4 5 6]
    tdigest.rank t nan => error
    tdigest.rank t 1.5 a => error`,
  'tdigest: by rank': `
    tdigest.create t compression 500 => OK
    tdigest.add t 1 2 3 4 5 6 7 8 9 10 => OK
    tdigest.byrank t 0 10 100 9 => [1 inf inf 10]
    tdigest.byrevrank t 0 10 100 9 => [10 -inf -inf 1]
    tdigest.reset t => OK
    tdigest.add t 1 2 2 3 3 3 4 4 4 4 5 5 5 5 5 => OK
    tdigest.byrevrank t 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 => [5 5 5 5 5 4 4 4 4 3 3 3 2 2 1 -inf]
    tdigest.byrank t 15 14 13 12 11 10 9 8 7 6 5 4 3 2 1 0 => [inf 5 5 5 5 5 4 4 4 4 3 3 3 2 2 1]
    tdigest.byrank t -1 => error
    tdigest.byrank t 0.5 => error
    tdigest.byrank t a 0.9 => error`,
  'tdigest: trimmed means': `
    tdigest.create t compression 500 => OK
    20 tdigest.add t $ => OK
    tdigest.trimmed_mean t 0.1 0.9 => ~ 9.5
    tdigest.trimmed_mean t 0.0 1.0 => ~ 9.5
    tdigest.trimmed_mean t 0.2 0.8 => ~ 9.5
    tdigest.reset t => OK
    tdigest.trimmed_mean t 0.2 0.8 => nan
    9 tdigest.add t 1 => OK
    tdigest.add t 5 => OK
    tdigest.trimmed_mean t 0.10 0.90 => ~ 1
    tdigest.trimmed_mean t 0.095 0.905 => ~ 1.4
    tdigest.trimmed_mean t 0.01 0.99 => ~ 1.4
    tdigest.trimmed_mean t 0.9 => error
    tdigest.trimmed_mean t 1 1 1 => error
    tdigest.trimmed_mean t a a => error
    tdigest.trimmed_mean t 10 20 => error
    tdigest.trimmed_mean t 0.9 0.1 => error
    tdigest.trimmed_mean t 0.1 0.1 => error`,

  'resp3: Bloom filters': `
    3> bf.add test item => true
    3> bf.card test => 1
    3> bf.exists test item => true
    3> bf.info test => {Capacity 100 Size 240 Number of filters 1 Number of items inserted 1 Expansion rate 2}
    3> bf.info test size => {Size 240}
    3> bf.insert test items item2 item3 item2 => [true true false]
    3> bf.madd test item4 item5 item2 => [true true false]
    3> bf.mexists test item4 item5 item6 => [true true false]`,
  'resp3: cuckoo filters': `
    cf.reserve a 9 expansion 0 => OK
    3> cf.add a 3 => true
    3> cf.add a 4 => true
    3> cf.addnx a 4 => false
    3> cf.addnx a 9 => true
    3> cf.insert a items 4 5 => [true true]
    3> cf.insertnx a items 4 6 => [0 1]
    3> cf.del a 3 => true
    3> cf.del a 3 => false
    3> cf.exists a 3 => false
    3> cf.mexists a 4 3 => [true false]
    3> cf.count a 4 => 2
    3> cf.info a => {Size 64 Number of buckets 4 Number of filters 1 Number of items inserted 5 Number of items deleted 1 Bucket size 2 Expansion rate 0 Max iterations 20}`,
  'resp3: sketches': `
    3> cms.initbyprob c 0.001 0.01 => OK
    3> cms.incrby c a 5 => [5]
    3> cms.info c => {width 2000 depth 7 count 5}
    3> tdigest.create t => OK
    10000 tdigest.add t $ => OK
    3> tdigest.info t => {Compression 100 Capacity 610 Merged nodes 51 Unmerged nodes 422 Merged weight 9578 Unmerged weight 422 Observations 10000 Total compressions 17 Memory usage 9840}
    3> topk.reserve top 2 50 5 0.9 => OK
    topk.add top foo bar baz 42 foo bar baz
    topk.add top foo baz 42 foo baz
    3> topk.info top => {k 2 width 50 depth 5 decay 0.9}
    3> topk.query top foo bar baz dan => [true false true false]`,
};
