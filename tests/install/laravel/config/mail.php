<?php

return [
    'default' => env('MAIL_MAILER'),
    'from' => ['address' => 'no-reply@shop.example', 'name' => 'Shop'],
    'mailers' => [
        // FROM THE MANUAL
        'news' => [
            'transport' => 'postrider',
            'key' => env('POSTRIDER_SEAL_KEY'),
            'arguments' => ['bulk' => true, 'reference' => 'news'],
        ],
    ],
];
