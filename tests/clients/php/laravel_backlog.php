<?php

// Delayed jobs of Laravel's queue fall due together, and one script moves all of them to the queue.
// ../README.md describes the arguments and the output.

declare(strict_types=1);

use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;

require __DIR__ . '/expect.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

const JOB_BYTES = 700;
// Number of jobs that one command adds.
const BATCH = 500;
// Number of jobs that are taken and deleted after the backlog has reached the queue.
const SAMPLE = 100;

/**
 * Returns the payloads of similar jobs. Laravel creates one, and these are copies with other ids.
 *
 * @return list<string>
 */
function payloads(RedisQueue $queue, Redis $redis, int $jobs): array
{
    $queue->later(0, 'App\Jobs\SendMail', ['text' => '']);
    $sample = array_key_first($redis->zPopMin('queues:default:delayed'));
    $job = json_decode($sample, true);
    $job['data']['text'] = str_repeat('x', JOB_BYTES - strlen($sample));
    $copy = fn (int $number): string => json_encode(array_replace($job, [
        'uuid' => vsprintf('%s%s-%s-%s-%s-%s%s%s', str_split(md5("uuid $number"), 4)),
        'id' => md5("id $number"),
    ]));
    return array_map($copy, range(1, $jobs));
}

if (!in_array($argv[4] ?? '', ['delayed', 'enqueue', 'work-off'], true)) {
    fwrite(STDERR, "usage: laravel_backlog.php PORT DATABASE SIZE delayed|enqueue|work-off\n");
    exit(1);
}
[$port, $database, $jobs] = array_map('intval', array_slice($argv, 1, 3));
$server = ['host' => '127.0.0.1', 'port' => $port, 'database' => $database];
$manager = new RedisManager(new Container(), 'phpredis', ['default' => $server]);
$queue = new RedisQueue($manager);
$queue->setContainer(new Container());
$queue->setConnectionName('redis');
$redis = $manager->connection()->client();

if ($argv[4] !== 'delayed') {
    $began = microtime(true);
    for ($number = 0; $number < $jobs; $number++) {
        if ($argv[4] === 'enqueue') {
            // Half of the jobs are delayed, and due at once.
            $number % 2 ? $queue->push('App\Jobs\SendMail') : $queue->later(-60, 'App\Jobs\SendMail');
        } else {
            $queue->pop()->delete();
        }
    }
    expect([$redis->getLastError(), $queue->size()], [null, $argv[4] === 'enqueue' ? $jobs : 0], 'error and jobs');
    printf("verified in %.3f s\n", microtime(true) - $began);
    exit(0);
}

$payloads = payloads($queue, $redis, $jobs);
$due = time() - 60;
foreach (array_chunk($payloads, BATCH) as $batch) {
    $redis->zAdd('queues:default:delayed', ...array_merge(...array_map(fn (string $job) => [$due, $job], $batch)));
}
expect($queue->size(), $jobs, 'delayed jobs');

$began = microtime(true);
$job = $queue->pop();
$seconds = microtime(true) - $began;
// Laravel ignores the error of a script.
expect($redis->getLastError(), null, 'the last error');
$found = [];
for (; $job !== null; $job = count($found) < SAMPLE ? $queue->pop() : null) {
    $found[] = $job->getRawBody();
    $job->delete();
}
expect([count($found), $queue->size()], [min($jobs, SAMPLE), max($jobs - SAMPLE, 0)], 'taken and remaining jobs');
for ($first = 0; $batch = $redis->lRange('queues:default', $first, $first + BATCH - 1); $first += BATCH) {
    array_push($found, ...$batch);
}
sort($found);
sort($payloads);
expect($found === $payloads, true, 'each job has reached the queue once');
printf("verified in %.3f s\n", $seconds);
