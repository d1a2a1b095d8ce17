/**
 * Replies that changed after Redis 7.0, which Debian has. redis-8.long.ts checks them against a real Redis 8.
 *
 *   command => reply            the reply in RESP2
 *   command => reply || older   `older` is the reply to a log entry of feature level 6, as the release of that level gives it
 */
export interface Scenario {
  readonly title: string;
  readonly lines: string;
}

export interface Case {
  readonly line: string;
  readonly expected: string;
  readonly atLevel6: string;
}

export function casesOf({ lines }: Scenario): readonly Case[] {
  return lines
    .trim()
    .split('\n')
    .map((text) => {
      const [line, results] = text.trim().split(' => ') as [string, string];
      const [expected, atLevel6] = results.split(' || ') as [string, string?];
      return { line, expected, atLevel6: atLevel6 ?? expected };
    });
}

/** Each scenario starts with no keys. */
export const replyScenarios: readonly Scenario[] = [
  {
    title: 'hash fields expire before 2^46 ms',
    lines: `
      hset h f v => :1
      hpexpireat h 70368744177663 fields 1 f => [:1]
      hexpireat h 70368744177 fields 1 f => [:1]
      hpexpireat h 70368744177664 fields 1 f => -ERR invalid expire time in 'hpexpireat' command || [:1]
      hexpireat h 70368744178 fields 1 f => -ERR invalid expire time in 'hexpireat' command || [:1]
      hexpireat h 1800000000000 fields 1 f => -ERR invalid expire time in 'hexpireat' command || [:1]
      hexpire h 70368744177 fields 1 f => -ERR invalid expire time in 'hexpire' command || [:1]
      hpexpire h 70368744177663 fields 1 f => -ERR invalid expire time in 'hpexpire' command || [:1]
      hexpire none 70368744177 fields 1 f => -ERR invalid expire time in 'hexpire' command || [:-2]
      hgetex h pxat 70368744177664 fields 1 f => -ERR invalid expire time in 'hgetex' command || ["v"]
      hgetex h ex 70368744177 fields 1 f => -ERR invalid expire time in 'hgetex' command || ["v"]
      hsetex h exat 70368744178 fields 1 f w => -ERR invalid expire time in 'hsetex' command || :1
      hsetex h fnx px 70368744177663 fields 1 f w => -ERR invalid expire time in 'hsetex' command || :0
      hget h f => "v" || "w"
      hsetex h pxat 70368744177663 fields 1 f w => :1
      hpexpiretime h fields 1 f => [:70368744177663]
      hset h g w => :1
      hgetex h pxat 1 fields 2 g g => ["w", nil] || ["w", "w"]
      pexpireat h 9007199254740991 => :1
      pexpiretime h => :9007199254740991`,
  },
  {
    title: 'INCREX rejects an increment that it cannot return',
    lines: `
      set n 9223372036854775800 => +OK
      increx n byint 1 saturate ubound -9223372036854775808 => -ERR applied increment would overflow || [:-9223372036854775808, :-9223372036854775808]
      get n => "9223372036854775800" || "-9223372036854775808"
      set n -9223372036854775800 => +OK
      increx n byint -100 saturate => [:-9223372036854775808, :-8]
      increx n byint -100 saturate lbound 0 => -ERR applied increment would overflow || [:0, :9223372036854775807]
      set n -9223372036854775808 => +OK
      increx n byint -100 saturate lbound -1 => [:-1, :9223372036854775807]
      set f 1e4932 => +OK
      increx f byfloat 1 saturate ubound -1e4932 => -ERR applied increment would be Infinity || -ERR internal error
      set g 1 => +OK
      increx g byfloat 1 lbound -1e4932 ubound 1e4932 => ["2", "1"] || -ERR internal error
      strlen f => :6`,
  },
  {
    title: 'stored distances have all the digits of Redis',
    lines: `
      geoadd g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania 12.758489 38.788135 edge 15.0001 37.0001 near => :4
      geosearchstore d g fromlonlat 15 37 byradius 400 km asc storedist => :4
      zscore d near => "0.01421567857011708" || "0.014215678570128181"
      zscore d Catania => "56.4412578701582" || "56.44125787015819"
      zscore d Palermo => "190.44242984775784" || "190.44242984775798"
      zscore d edge => "279.7404521356343" || "279.74045213563437"
      georadiusbymember g near 100000 m storedist d => :2
      zscore d Catania => "5.642911226183762e+4" || "5.6429112261837596e+4"`,
  },
  {
    title: 'a small hash with expiring fields has an encoding of its own',
    lines: `
      hsetex h ex 100 fields 1 f v => :1
      object encoding h => "listpackex" || "listpack"`,
  },
  {
    title: 'HSCAN NOVALUES',
    lines: `
      hset h novalues 1 => :1
      hscan h 0 novalues => ["0", ["novalues"]] || -ERR syntax error
      hscan h 0 match novalues => ["0", ["novalues", "1"]]
      hscan h 0 novalues match nova* count 5 novalues => ["0", ["novalues"]] || -ERR syntax error
      hscan h 0 novalues count => -ERR syntax error
      hscan none 0 novalues => ["0", []]`,
  },
  {
    title: 'BITCOUNT and BITPOS check their arguments before the key',
    lines: `
      bitcount none 0 => -ERR syntax error || :0
      bitcount none x y => -ERR value is not an integer or out of range || :0
      bitcount none 0 1 word => -ERR syntax error || :0
      bitcount none 0 1 bit => :0
      bitpos none 1 x => -ERR value is not an integer or out of range || :-1
      bitpos none 0 0 1 word => -ERR syntax error || :0
      bitpos none 0 0 => :0
      rpush l a => :1
      bitcount l x y => -ERR value is not an integer or out of range || -WRONGTYPE Operation against a key holding the wrong kind of value
      bitcount l 0 => -ERR syntax error || -WRONGTYPE Operation against a key holding the wrong kind of value
      bitcount l 0 1 => -WRONGTYPE Operation against a key holding the wrong kind of value
      bitpos l 1 0 y => -ERR value is not an integer or out of range || -WRONGTYPE Operation against a key holding the wrong kind of value`,
  },
  {
    title: 'scripts have the features of Redis 7.4',
    lines: `
      xadd s 1-1 a b => "1-1"
      xgroup create s g 0 => +OK
      eval return(redis.call('xread','block',0,'streams','s','$')) 1 s => nil || -ERR xread command is not allowed with BLOCK option from scripts script: 02202be2b774d19cb3aa0afb466622a94a3f82e8, on @user_script:1.
      eval return(#redis.pcall('xread','block',0,'streams','s','0')) 1 s => :1 || :0
      eval return(#redis.pcall('xreadgroup','group','g','c','block',0,'streams','s','>')) 1 s => :1 || :0
      eval return(redis.pcall('waitaof',0,1,0)) 0 => [:0, :0] || -ERR This Redis command is not allowed from script
      eval return(type(os.clock())) 0 => "number" || -ERR user_script:1: Script attempted to access nonexistent global variable 'os' script: 7c36e1cfcfee26d2a372b0de1dedf0f5cbe184c0, on @user_script:1.
      eval return(redis.REDIS_VERSION_NUM>=0x070400) 0 => :1 || nil
      hset h f v => :1
      eval return(redis.pcall('hscan','h',0,'novalues')) 1 h => ["0", ["f"]] || -ERR syntax error`,
  },
];
