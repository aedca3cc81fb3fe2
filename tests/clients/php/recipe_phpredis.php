<?php

// Writes with the recipe for phpredis; ../README.md describes the protocol.

declare(strict_types=1);

require __DIR__ . '/steps.php';

$current = null;
$client = function () use (&$current, $argv): RedisCluster {
    return $current ??= require $argv[1];
};
runSteps($argv[2], $client, function () use (&$current): void {
    $current = null;
});
