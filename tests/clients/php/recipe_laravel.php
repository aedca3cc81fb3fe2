<?php

// Writes with a recipe for Laravel; ../README.md describes the protocol.

declare(strict_types=1);

use Illuminate\Container\Container;
use Illuminate\Redis\RedisManager;

require __DIR__ . '/steps.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';
require 'Predis/autoload.php';

$config = (require $argv[1])['redis'];
$manager = new RedisManager(new Container(), $config['client'], $config);
runSteps($argv[2], $manager->connection(...), $manager->purge(...));
