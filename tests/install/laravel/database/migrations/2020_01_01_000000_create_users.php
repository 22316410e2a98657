<?php

use Illuminate\Database\Migrations\Migration;
use Illuminate\Support\Facades\DB;

return new class extends Migration
{
    public function up(): void
    {
        DB::statement('create table users (id serial primary key, email text)');
        DB::statement('create table password_reset_tokens (email text, token text, created_at timestamp)');
        DB::statement('create table jobs (id serial primary key, queue text, payload text, attempts int,
                                          reserved_at int, available_at int, created_at int)');
    }
};
