<?php

// The check that the programs share.

declare(strict_types=1);

function expect(mixed $found, mixed $expected, string $label): void
{
    if ($found !== $expected) {
        throw new RuntimeException("$label: expected " . json_encode($expected) . ', got ' . json_encode($found));
    }
}
