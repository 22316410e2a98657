<?php

use Illuminate\Database\Migrations\Migration;
use Illuminate\Support\Facades\DB;

return new class extends Migration
{
    public function up(): void
    {
        DB::statement('create table users (id serial primary key, email text)');
        DB::statement('create table password_reset_tokens (email text, token text, created_at timestamp)');
    }
};
