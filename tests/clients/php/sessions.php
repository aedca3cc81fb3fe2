<?php

// Tests PHP's sessions with the handler and the locking of phpredis. Several processes increment
// a counter in one session, which loses updates unless the lock works.

declare(strict_types=1);

require __DIR__ . '/expect.php';

const PROCESSES = 4;
const REQUESTS = 50;
const LIFETIME_S = 1440;

function configure(int $port, int $database): void
{
    $settings = [
        'session.save_handler' => 'redis',
        'session.save_path' => "tcp://127.0.0.1:$port?database=$database",
        'session.gc_maxlifetime' => LIFETIME_S,
        'session.use_cookies' => 0,
        'session.cache_limiter' => '',
        'redis.session.locking_enabled' => 1,
        'redis.session.lock_expire' => 100,
        'redis.session.lock_wait_time' => 5000,
        'redis.session.lock_retries' => 20000,
    ];
    foreach ($settings as $name => $value) {
        expect(ini_set($name, (string) $value) !== false, true, "setting $name");
    }
}

function open(): void
{
    session_id('shared');
    expect(session_start(), true, 'session_start');
}

function visit(): void
{
    for ($request = 0; $request < REQUESTS; $request++) {
        open();
        $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
        expect(session_write_close(), true, 'session_write_close');
    }
}

function check(int $port, int $database): void
{
    $command = [PHP_BINARY, __FILE__, (string) $port, (string) $database, 'visitor'];
    $visitors = array_map(fn () => proc_open($command, [], $pipes), range(1, PROCESSES));
    expect(array_map('proc_close', $visitors), array_fill(0, PROCESSES, 0), 'exit codes of the visitors');

    $redis = new Redis();
    $redis->connect('127.0.0.1', $port);
    expect($redis->select($database), true, 'SELECT');
    $key = 'PHPREDIS_SESSION:shared';
    expect($redis->exists("{$key}_LOCK"), 0, 'locks of a closed session');
    $ttl = $redis->ttl($key);
    expect(0 < $ttl && $ttl <= LIFETIME_S, true, 'the session expires');
    open();
    expect($redis->exists("{$key}_LOCK"), 1, 'locks of an open session');
    expect($_SESSION['visits'], PROCESSES * REQUESTS, 'visits');
    expect(session_destroy(), true, 'session_destroy');
    expect($redis->exists($key, "{$key}_LOCK"), 0, 'keys of a destroyed session');
    echo 'verified ', PROCESSES * REQUESTS, " requests\n";
}

// phpredis reports a failed lock only with a notice.
error_reporting(E_ALL);
set_error_handler(fn (int $level, string $message) => throw new ErrorException($message, 0, $level));
try {
    $port = (int) ($argv[1] ?? throw new RuntimeException('usage: sessions.php PORT [DATABASE]'));
    $database = (int) ($argv[2] ?? 0);
    configure($port, $database);
    ($argv[3] ?? '') === 'visitor' ? visit() : check($port, $database);
} catch (Throwable $error) {
    fwrite(STDERR, "$error\n");
    exit(1);
}
