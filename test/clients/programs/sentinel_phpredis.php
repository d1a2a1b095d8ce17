<?php
// phpredis through Sentinel: appends numbers to a list until the key clients:stop exists. See ../sentinel-clients.ts.
[$key, $settings] = [$argv[1], json_decode($argv[2], true)];

// phpredis leaves it to the application to ask each sentinel in turn.
function connectToMaster($ports, $table) {
    foreach ($ports as $port) {
        try {
            $address = (new RedisSentinel('127.0.0.1', $port))->getMasterAddrByName($table);
        } catch (RedisException) {
            continue;
        }
        if (!$address) continue;
        $client = new Redis();
        $client->connect($address[0], (int) $address[1]);
        return $client;
    }
    throw new RedisException('cannot connect to any sentinel');
}

for ($number = 1, $client = null; ; $number++) {
    try {
        $client ??= connectToMaster($settings['ports'], $settings['table']);
        echo $client->rPush($key, $number) ? "acked $number\n" : 'error ' . $client->getLastError() . "\n";
        if ($number % 10 == 0 && $client->get('clients:stop')) break;
    } catch (RedisException $error) {
        echo 'error RedisException ' . $error->getMessage() . "\n";
        $client = null;
    }
    usleep(10000);
}
echo "done\n";
