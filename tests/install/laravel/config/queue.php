<?php

$queue = ['driver' => 'database', 'table' => 'jobs', 'queue' => 'default'];

return [
    'default' => 'inside',
    'connections' => [
        'inside' => $queue,
        // Like Redis, it knows nothing of the application's transaction.
        'outside' => ['connection' => 'second'] + $queue,
    ],
    'failed' => ['driver' => 'null'],
];
