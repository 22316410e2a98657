<?php

// The variables of libpq name the server.
return [
    'default' => 'pgsql',
    'migrations' => 'migrations',
    'connections' => [
        'pgsql' => [
            'driver' => 'pgsql',
            'host' => env('PGHOST'),
            'port' => env('PGPORT'),
            'username' => env('PGUSER'),
            'password' => '',
            'database' => env('SHOP_DATABASE'),
            'charset' => 'utf8',
            'schema' => 'public',
        ],
    ],
];
