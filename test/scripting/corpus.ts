/**
 * Scripts, one per line, whose replies are compared between a real Redis and Talus. Most cover something that
 * is easy to get wrong: error messages and their positions, numbers beyond 32 bits, and binary data.
 */

export interface ScriptCorpus {
  readonly title: string;
  readonly lines: readonly string[];
}

const lines = (text: string): readonly string[] => text.trim().split('\n');

const language = lines(String.raw`
return tostring(3.0)
return tostring(1e15)..' '..tostring(2^53)..' '..tostring(10/3)..' '..123456789012345678
return tostring(0/0)..' '..tostring(1/0)..' '..tostring(-0)
return 7/2 ..' '..7%3 ..' '..-7%3 ..' '..7%-3 ..' '..2^10
return string.sub('hello',1,1e10)..'|'..string.sub('hello',-1e10)..string.sub('hello',2,-2)
return tostring(#string.rep('ab',3))..string.rep('x',-1)..string.rep('x',2.7)
return type(unpack)..type(loadstring)..type(setfenv)..type(getfenv)..type(table.getn)..type(newproxy)..type(string.gfind)..type(math.mod)
return type(io)..type(require)..type(debug)..type(dofile)..type(print)..type(load)..type(coroutine)..type(gcinfo)
local t={} for k,v in pairs(_G) do if k~='os' then t[#t+1]=k..type(v) end end table.sort(t) return t
local t={} for _,l in ipairs({string,table,math,coroutine,bit,struct}) do for k,v in pairs(l) do t[#t+1]=k..type(v) end end table.sort(t) return t
local t={} for _,l in ipairs({redis,cjson,cmsgpack}) do for k,v in pairs(l) do t[#t+1]=k..type(v) end end table.sort(t) return t
return tostring(#{1,2,nil,4})..tostring(#{1,nil,3})..tostring(#{nil,nil,3})
local t={} for i=1,10 do t['key'..i]=i end local s='' for k in pairs(t) do s=s..k..' ' end return s
local t={a=1,b=2,c=3,[1]=1,[2.5]=2,[true]=3,[-1]=4} local s='' for k in pairs(t) do s=s..tostring(k)..' ' end return s
return {tonumber('0x10'),tonumber(' 12 '),tonumber('1e5'),tonumber('abc') or 'no',tonumber('ff',16),tonumber('8',8) or 'no',tonumber('') or 'no'}
return {tonumber('z',36),tostring(tonumber('-ff',16)),tonumber('ffffffffff',16),tonumber('0x1ffffffffff'),0xffffffffff,5%0x100000000}
return '10'+5 ..' '..'3'*'4'..' '..('0x10'+0)
return ({pcall(function() return 1<'2' end)})[2]
return ({pcall(function() return {}..'x' end)})[2]
return ({pcall(function() local a; a.b=1 end)})[2]
return ({pcall(function() nofunc() end)})[2]
return ({pcall(string.rep)})[2]
return ({pcall(string.find,'a','[a')})[2]
return ({pcall(setmetatable,1,2)})[2]
return ({pcall(function() for i='a',2 do end end)})[2]
return (string.gsub('hello world','(%w+)','<%1>'))..(string.gsub('abc','%w','%0%0'))..(string.gsub('abc','','-'))
return (string.gsub('hello','l',{l='L'}))..select(2,string.gsub('aaa','a','b',2))..(string.gsub('abc def','%f[%w]%w+','X'))
return string.match('key=val','(%w+)=(%w+)')..string.match('  x ','^%s*(.-)%s*$')..tostring(string.match('abc','()b()'))
return (string.gsub('a\0b','%z','0'))..(('a\0b'):find('b'))
return string.upper('aé')..string.lower('AÉ')..string.reverse('abc')..string.byte('é',1)
local t={5,2,8,1} table.sort(t,function(a,b) return a>b end) return table.concat(t,',')
return ({pcall(table.sort,{3,'a'})})[2]
return ({pcall(table.concat,{1,{},3})})[2]
local t=setmetatable({},{__index=function(t,k) return k..'!' end,__call=function(s,a) return a end,__tostring=function() return 'TS' end}) return t.foo..t(5)..tostring(t)
local f,e=loadstring('x = = 1\n','long chunk name here is quite long really, more than sixty characters of it') return e
local f,e=loadstring('return +') return e
return select(2,loadstring('\27Lua'))
return select('#',unpack({1,nil,3}))..' '..select(-1,1,2,3)
return string.format('%.17g %.17g %.17g %.17g %.17g',math.exp(1.1),math.log(10.3),math.sin(1e6),math.tan(1.3),math.pow(2.3,0.7))
return 0xff ..' '..1e308*10 ..' '..9007199254740993
return 5 // 2
return 'a\x41\z b'
local co=coroutine.wrap(function(a) local b=coroutine.yield(a+1) return b*2 end) return co(1)..co(10)
local co=coroutine.create(function() error('in co') end) local a,b=coroutine.resume(co) return tostring(a)..b..coroutine.status(co)
return ({pcall(function() local function f() return f()+1 end return f() end)})[2]
local t={} t[0/0]=1 return 'x'
local t={} t[nil]=1 return 'x'
x=1 return x
return tostring(x)
string.foo=1
return tostring(2^63)..' '..math.floor(2^62)..' '..2^31 ..' '..1e14 ..' '..99999999999999
return tostring(1e100)..tostring(0.1)..tostring(1/3)..tostring(12345678.9)
return {xpcall(function() error('a') end, function(e) return 'H'..e end)}
local a={} a[1]=a return #a
\n\nerror('line 3')
error()
error('x',0)
error('x',2)
error(12)
error({err='MINE x'})
local function f() error('deep') end f()
return 'a','b'
return +
`);

const commands = lines(String.raw`
return redis.call('set','a','1')
return redis.call('get','a')
return type(redis.call('get','nokey'))..tostring(redis.call('get','nokey'))
return redis.pcall('lpush','a','x')
return redis.pcall('lpush','a','x').err
return redis.call('lpush','a','x')
return redis.call('nosuch')
return redis.pcall('nosuch')
return redis.call('get')
return redis.call('object','nosuch')
return redis.call()
return redis.pcall()
return redis.call({})
return redis.call('set','b',true)
return redis.call('set','b',nil)
return redis.call('set','b',1e15) and redis.call('get','b')
return redis.call('set','b',-17) and redis.call('get','b')
return redis.call('set','b',1700000000000) and redis.call('get','b')
return redis.call('multi')
return redis.call('eval','return 1',0)
return redis.call('config','get','x')
return redis.call('script','load','return 1')
return redis.call('rpush','l',1,2,3)
return #redis.call('lrange','l',0,-1)
return redis.call('hset','h','f','v')
return redis.call('hgetall','h')
return redis.call('zadd','z',1,'a',2.5,'b')
return redis.call('zrange','z',0,-1,'withscores')
return redis.call('type','z').ok
return redis.call('ping','x')
return redis.call('echo','x')
return #redis.call('time')
redis.call('sadd','u','z','m','a','s') return redis.call('sort','u','by','_')
return redis.call('sort','u','by','_','get','#','get','none:*')
redis.call('set','w','1') error('half way')
return redis.call('get','w')
redis.call('set','w','2') redis.call('lpush','w','x')
return redis.call('get','w')
redis.call('set','w','3') local r=redis.pcall('lpush','w','x') return redis.call('get','w')..r.err
redis.call('del','w') redis.pcall('incrby','w','x') return redis.call('exists','w')
return {1,2,{3,'a'},false,true,nil,5}
return {ok='fine'}
return {err='bad'}
return {double=1.5}
return {verbatim_string={format='txt',string='hi'}}
return {map={a=1}}
return {set={a=true}}
return {a=1}
return {[1]=1,[3]=3}
return 3.99
return -3.99
return 1e20
return 0/0
return 2^53+1
return true
return false
return function() end
return redis.error_reply('X y')
return redis.error_reply('-X y')
return redis.error_reply('x')
return redis.error_reply(1)
return redis.error_reply('a','b')
return redis.status_reply('a\r\nb')
return redis.status_reply(1)
return redis.sha1hex('')..redis.sha1hex('abc')..redis.sha1hex(string.rep('a',55))..redis.sha1hex(string.rep('a',56))
return redis.sha1hex(string.rep('a',64))..redis.sha1hex(string.rep('x',1000))
return redis.sha1hex()
return redis.log(redis.LOG_NOTICE,'x')
return redis.log(redis.LOG_NOTICE)
return redis.log('a','x')
return redis.log(10,'x')
return redis.setresp(4)
return redis.setresp()
redis.setresp(3) return redis.call('hgetall','h').map.f
redis.setresp(3) return redis.call('hgetall','h')
redis.setresp(3) redis.call('sadd','s','a') return redis.call('smembers','s').set.a
redis.setresp(3) return redis.call('zscore','z','b').double
redis.setresp(3) return redis.call('zrange','z',0,-1,'withscores')[2][2].double
redis.setresp(3) return type(redis.call('get','nokey'))
redis.setresp(3) return true
return redis.replicate_commands()
return redis.set_repl(redis.REPL_ALL)
return redis.set_repl(5)
return redis.breakpoint()
return redis.debug('x')
return redis.acl_check_cmd('set','a','b')
return redis.acl_check_cmd('nosuch')
return redis.foo
redis.call=nil
rawset(redis,'call',1)
rawset(_G,'x',1)
setmetatable(_G,{})
local g=getmetatable(_G) g.__index=nil
getmetatable('').__index=nil
table.insert(redis,1)
KEYS=1
KEYS[1]='x' return KEYS[1]
return {pcall(redis.call,'nosuch')}
return {pcall(redis.pcall,'nosuch')}
return {xpcall(function() redis.call('nosuch') end, function(e) return e.err end)}
local co=coroutine.wrap(function() return redis.call('set','c','1') end) return co()
local co=coroutine.wrap(function() redis.call('nosuch') end) return co()
return '\0\1\2\200\255'
return redis.call('set','bin','\0\1\255') and redis.call('get','bin')
local t={} for i=0,255 do t[#t+1]=string.char(i) end local s=table.concat(t) redis.call('set','all',s) return redis.call('get','all')==s
#!lua\nreturn 1
#!lua flags=no-writes\nreturn redis.call('set','a',1)
#!lua flags=no-writes\nreturn redis.call('get','a')
#!lua flags=bad\nreturn 1
#!lua name=x\nreturn 1
#!lua\nerror('line 2')
#!js\nreturn 1
#!lua
#!lua flags=allow-oom,allow-stale\nreturn 1
`);

/** Lua literals. */
const VALUES = lines(String.raw`
{}
{1,2,3}
{a=1}
{[1]=1,[2]=2,[4]=4}
{[1]=1,[100]=2}
{[1.5]=1}
{[0]=1}
{[true]=1}
{1,a=2}
"\0\1\31\127\128\255"
"\"\\/\b\f\n\r\t"
-1
-0
0.1
1/3
1e14
123456789012345
12345678901234.5
1234567890123.25
1.23e-7
0.0001
2^53
99999999999999.5
5e-324
true
nil
cjson.null
{cjson.null}
{{},{}}
{a={b={c={1,{2}}}}}
0/0
1/0
function() end
{[10]=1}
{[11]=1}
{["1"]=1}
`);

const JSON_TEXTS = lines(String.raw`
{"b":1,"a":2,"1":3}
-1.5e3
0x10
01
+1
inf
-inf
null
tru
 [ 1 , 2 ]
[1,]
[,1]
{"a"}
{"a":}
{a:1}
{"a":1,}
[1 2]
[1
{"a":1
"abc
"\\u0041\\u00e9\\u20ac"
"\\ud83d\\ude00"
"\\ud83d"
"\\ude00"
"\\u12"
"\\x"
"\\n\\t\\/\\\\"
[1]x
1e999
-
.5
1e
"a\\0b"
12345678901234567890
[-0]
0x1p3
[[[]]]
`);

const json = [
  ...VALUES.map((value) => `return cjson.encode(${value})`),
  ...JSON_TEXTS.map((text) => `local v=cjson.decode('${text}') return {type(v), cjson.encode(v)}`),
  ...lines(`
return cjson.encode()
return cjson.encode(1,2)
return cjson.decode({})
return cjson.decode(12)
return cjson.decode('')
local t={} for i=1,1001 do t={t} end return {pcall(cjson.encode,t)}
local t={} for i=1,999 do t={t} end return #cjson.encode(t)
return {pcall(cjson.decode,string.rep('[',1001)..string.rep(']',1001))}
return type(cjson.decode(string.rep('[',1000)..string.rep(']',1000)))
local t={} t.a=t return {pcall(cjson.encode,t)}
local c=cjson.new() c.encode_sparse_array(true) return c.encode({[1]=1,[50]=2})
local c=cjson.new() return {c.encode_sparse_array(true,0,3),c.encode_max_depth(1),c.decode_max_depth(2),c.encode_keep_buffer('off')}
local c=cjson.new() c.encode_number_precision(3) return c.encode(1.23456)
local c=cjson.new() return c.encode_number_precision(15)
local c=cjson.new() return c.encode_sparse_array('x')
local c=cjson.new() c.encode_invalid_numbers('null') return c.encode(0/0)
local c=cjson.new() c.encode_invalid_numbers(true) return c.encode({1/0,-1/0,0/0})
local c=cjson.new() c.decode_invalid_numbers(false) return {pcall(c.decode,'0x10')}
local c=cjson.new() c.encode_max_depth(1) return {pcall(c.encode,{{1}})}
`),
];

const PACKED = lines(String.raw`
\192
\193
\194
\202\63\192\0\0
\203\63\248\0\0\0\0\0\0
\204\200
\205\1\2
\206\255\0\0\1
\207\0\0\0\1\0\0\0\0
\207\255\255\255\255\255\255\255\255
\208\200
\209\200\1
\210\200\1\1\1
\211\255\255\255\255\255\255\255\0
\163ab
\217\2ab
\218\0\2ab
\219\0\0\0\2ab
\146\1\2
\146\1
\129\161a\1
\129\192\1
\220\0\2\1\2
\221\0\0\0\1\5
\222\0\1\1\2
\223\0\0\0\1\1\2
\224
\196\1a
\1\2\3
\145\145\145\1
\217
`);
const SIZES = [0, 31, 32, 127, 128, 255, 256, 65_535, 65_536];
const INTEGERS = [
  ...SIZES,
  2 ** 32 - 1,
  2 ** 32,
  -1,
  -32,
  -33,
  -128,
  -129,
  -32_768,
  -32_769,
  -(2 ** 31),
  -(2 ** 31) - 1,
];

const messagePack = [
  ...VALUES.map((value) => `return cmsgpack.pack(${value})`),
  ...VALUES.map((value) => `return #{pcall(cmsgpack.unpack,cmsgpack.pack(${value}))}`),
  ...PACKED.map((bytes) => `return {pcall(cmsgpack.unpack,'${bytes}')}`),
  ...PACKED.map((bytes) => `return {pcall(cmsgpack.unpack_one,'${bytes}')}`),
  ...INTEGERS.map((value) => `return cmsgpack.pack(${value})`),
  ...SIZES.map((size) => `return cmsgpack.pack(string.rep('a',${size})):sub(1,6)`),
  ...SIZES.map((size) => `local t={} for i=1,${size} do t[i]=i end return cmsgpack.pack(t):sub(1,6)`),
  ...lines(String.raw`
return cmsgpack.pack()
return cmsgpack.pack(1,'a',{2})
return {cmsgpack.unpack_one('\1\2\3',1)}
return {cmsgpack.unpack_one('\1\2\3',5)}
return {cmsgpack.unpack_limit('\1\2\3',2)}
return {cmsgpack.unpack_limit('\1\2\3',-1)}
return cmsgpack.unpack({})
local t={} t[1]=t return #cmsgpack.pack(t)
`),
];

const FORMATS: readonly (readonly [format: string, values: string])[] = [
  ['b', '-1'],
  ['B', '255'],
  ['h', '-2'],
  ['l', '-3'],
  ['T', '7'],
  ['i3', '-5'],
  ['I8', '2^52'],
  ['i17', '1'],
  ['i33', '1'],
  ['>h', '1'],
  ['>i4', '1'],
  ['f', '1.5'],
  ['>d', '1.5'],
  ['s', '"abc"'],
  ['c0', '"abc"'],
  ['c2', '"abc"'],
  ['c4', '"abc"'],
  ['!4 b i', '1,2'],
  ['!8 b d', '1,2'],
  ['!3 b', '1'],
  ['z', '1'],
  ['>I2 s B', '1,"x",2'],
  ['h', '"x"'],
  ['d', '0/0'],
  ['i99999999999', '1'],
];

const structures = [
  ...FORMATS.flatMap(([format, values]) => [
    `return {pcall(struct.pack,'${format}',${values})}`,
    `return struct.size('${format}')`,
    `return {struct.unpack('${format}',struct.pack('${format}',${values}))}`,
  ]),
  ...lines(String.raw`
return struct.pack('h')
return struct.unpack('b','')
return struct.unpack('b','abc',3)
return struct.unpack('b','abc',0)
return struct.unpack('s','abc')
return {struct.unpack('Bc0','\2abc')}
return struct.unpack('c0','abc')
return struct.unpack('Bc0','\9abc')
`),
];

const bits = ['0', '-1', '2^31', '2^33+5', '1.5', '2.5', '-1.5', '1e15', '0/0', '"7"', '"x"', 'nil'].flatMap(
  (value) => [
    `return {bit.tobit(${value}),bit.bnot(${value}),bit.bswap(${value}),bit.tohex(${value}),bit.tohex(${value},-4)}`,
    `return {bit.lshift(${value},4),bit.rshift(${value},33),bit.arshift(${value},3),bit.rol(${value},5),bit.ror(${value},7)}`,
    `return {bit.band(${value},0xff),bit.bor(${value},1,2),bit.bxor(${value},3,5)}`,
  ],
);

const random = [0, 1, 42, -1].map(
  (seed) =>
    `math.randomseed(${seed}) return {tostring(math.random()),math.random(10),math.random(5,9),math.random(2^31-1)}`,
);

const NUMBERS = [
  '0',
  '-1',
  '42',
  '1700000000000',
  '-1700000000000',
  '3.99',
  '"12"',
  '2^63',
  '1/3',
  '1e20',
  '0/0',
];
const ITEMS = [
  '%d',
  '%5d|',
  '%-8d|',
  '%08d',
  '%+d',
  '% d',
  '%.5d',
  '%u',
  '%x',
  '%#X',
  '%#o',
  '%s',
  '%.3s',
  '%20s',
  '%q',
];
const FLOATS = ['%f', '%.0f', '%10.3e', '%g', '%.17g', '%+G'];

const formats = [
  ...[...ITEMS, ...FLOATS].flatMap((item) =>
    NUMBERS.map((value) => `return string.format('${item}',${value})`),
  ),
  ...lines(String.raw`
return string.format('%')
return string.format('%y',1)
return string.format('%d')
return string.format('%d','x')
return string.format('%s',nil)
return string.format('%s',true)
return string.format('%123d',1)
return string.format('%-+ #0-d',1)
return string.format('a%%b%dc%sd',1,'x')
return #string.format('%s',string.rep('a',200))
return string.format('%5s|','\0a')..string.format('%c%c',256+65,0)
return string.format('%q','a\r\n\0"\\')
return string.format(nil)
`),
];

export const scriptCorpus: readonly ScriptCorpus[] = [
  { title: 'the language', lines: language },
  { title: 'commands, replies and errors', lines: commands },
  { title: 'cjson', lines: json },
  { title: 'cmsgpack', lines: messagePack },
  { title: 'struct', lines: structures },
  { title: 'bit', lines: bits },
  { title: 'math.random', lines: random },
  { title: 'string.format', lines: formats },
];
