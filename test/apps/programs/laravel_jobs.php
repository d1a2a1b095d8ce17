<?php
// Laravel's queue with its defaults, as its components run outside of an application: `add` adds jobs, `work` does them.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Queue\Worker;
use Illuminate\Queue\WorkerOptions;
use Illuminate\Redis\RedisManager;

class Double
{
    public function fire($job, $data)
    {
        file_put_contents(getenv('DONE'), "{$data['number']}\n", FILE_APPEND);
        $job->delete();
    }
}

class Told implements ExceptionHandler
{
    public function report(Throwable $error) { fwrite(STDERR, "$error\n"); }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) {}
    public function renderForConsole($output, Throwable $error) {}
}

$container = new Container();
$place = ['url' => getenv('REDIS_URL')];
$container->instance('redis', new RedisManager($container, 'phpredis', ['default' => $place]));
$queue = new Manager($container);
$queue->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 90]);

if ($argv[1] === 'work') {
    $worker = new Worker($queue->getQueueManager(), new Dispatcher(), new Told(), fn () => false);
    exit($worker->daemon('default', 'default', new WorkerOptions()));
}
for ($number = (int) getenv('FIRST'); $number < getenv('JOBS'); $number++) {
    $queue->getConnection()->push('Double', ['number' => $number]);
}
