<?php

// The steps that test a recipe of the manual; ../README.md describes the protocol.

declare(strict_types=1);

require __DIR__ . '/expect.php';

const PAUSE_MICROSECONDS = 250_000;

/**
 * Adds numbers to a set until stdin ends, and checks the acknowledged writes.
 *
 * @param callable(): object $client returns the current client
 * @param callable(): mixed $afterError
 */
function runSteps(string $key, callable $client, callable $afterError): void
{
    $acknowledged = [];
    stream_set_blocking(STDIN, false);
    for ($number = 0; fgets(STDIN) === false && !feof(STDIN); $number++) {
        try {
            // phpredis returns false for some errors.
            expect(is_int($client()->sadd($key, $number)), true, 'the reply is a number');
            $acknowledged[] = $number;
            printf("progress %d\n", count($acknowledged));
        } catch (Exception $error) {
            fwrite(STDERR, $error->getMessage() . "\n");
            $afterError();
        }
        usleep(PAUSE_MICROSECONDS);
    }
    expect(array_diff($acknowledged, $client()->smembers($key)), [], 'missing writes');
    printf("verified %d writes\n", count($acknowledged));
}
