<?php

// The variables of libpq name the server.
$server = [
    'driver' => 'pgsql',
    'host' => env('PGHOST'),
    'port' => env('PGPORT'),
    'username' => env('PGUSER'),
    'password' => '',
    'database' => env('SHOP_DATABASE'),
    'charset' => 'utf8',
    'schema' => 'public',
];

return [
    'default' => 'pgsql',
    'migrations' => 'migrations',
    'connections' => ['pgsql' => $server, 'second' => $server],
];
