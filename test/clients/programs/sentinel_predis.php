<?php
// Predis through Sentinel: appends numbers to a list until the key clients:stop exists. See ../sentinel-clients.ts.
require 'Predis/autoload.php';

[$key, $settings] = [$argv[1], json_decode($argv[2], true)];
$sentinels = array_map(fn ($port) => "tcp://127.0.0.1:$port", $settings['ports']);
$connect = fn () => new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => $settings['table']]);
$client = $connect();

for ($number = 1; ; $number++) {
    try {
        $client->rpush($key, $number);
        echo "acked $number\n";
        if ($number % 10 == 0 && $client->get('clients:stop')) break;
    } catch (Predis\PredisException $error) {
        echo 'error ' . get_class($error) . ' ' . $error->getMessage() . "\n";
        // A client never returns to a sentinel that has failed, so it runs out of them in a rolling restart.
        $client = $connect();
    }
    usleep(10000);
}
echo "done\n";
