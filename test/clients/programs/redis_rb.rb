# redis-rb with its defaults: the everyday flow, then writes until the key clients:stop is there. See ../programs.ts.
require 'redis'

port, prefix, mode = ARGV
$stdout.sync = true
client = mode == 'cluster' ? Redis.new(cluster: ["redis://127.0.0.1:#{port}"]) : Redis.new(port: port.to_i)
tagged = ->(name) { "{#{prefix}}#{name}" }
expect = ->(wanted, found) { raise "wanted #{wanted.inspect}, found #{found.inspect}" unless wanted == found }

expect.('OK', client.set(tagged.('text'), 'hello', ex: 100))
expect.('hello', client.get(tagged.('text')))
expect.(5, client.incrby(tagged.('count'), 5))
client.hset(tagged.('hash'), 'a', 1, 'b', 2)
expect.({ 'a' => '1', 'b' => '2' }, client.hgetall(tagged.('hash')))
client.rpush(tagged.('list'), %w[x y])
expect.(%w[x y], client.lrange(tagged.('list'), 0, -1))
client.sadd(tagged.('set'), %w[m n])
expect.(%w[m n], client.smembers(tagged.('set')).sort)
client.zadd(tagged.('scores'), [[1, 'one'], [0.5, 'half']])
expect.([['half', 0.5], ['one', 1.0]], client.zrange(tagged.('scores'), 0, -1, with_scores: true))
expect.(['hello', nil], client.mget(tagged.('text'), tagged.('none')))
expect.(%w[OK 1], client.pipelined { |pipeline| pipeline.set(tagged.('p'), 1); pipeline.get(tagged.('p')) })
puts 'flow'

number = 0
loop do
  number += 1
  begin
    client.set("#{prefix}:#{number}", number)
    puts "acked #{number}"
    break if client.get('clients:stop')
  rescue Redis::BaseError, Errno::ECONNRESET => error
    puts "error #{error.class} #{error.message.inspect}"
  end
  sleep 0.01
end
puts 'done'
