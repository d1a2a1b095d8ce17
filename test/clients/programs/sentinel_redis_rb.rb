# redis-rb through Sentinel: appends numbers to a list until the key clients:stop exists. See ../sentinel-clients.ts.
require 'json'
require 'redis'

key, settings = ARGV[0], JSON.parse(ARGV[1])
$stdout.sync = true
sentinels = settings['ports'].map { |port| { host: '127.0.0.1', port: port } }
client = Redis.new(url: "redis://#{settings['table']}", sentinels: sentinels, role: :master)

number = 0
loop do
  number += 1
  begin
    client.rpush(key, number)
    puts "acked #{number}"
    break if number % 10 == 0 && client.get('clients:stop')
  # redis-rb 4 does not wrap a reset during connect(2), which happens if the process dies before it accepts.
  rescue Redis::BaseError, Errno::ECONNRESET => error
    puts "error #{error.class} #{error.message.inspect}"
  end
  sleep 0.01
end
puts 'done'
