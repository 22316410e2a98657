<?php

// Does what tests/install/rails_laravel.py names in the first argument.

use App\Models\User;
use Illuminate\Database\QueryException;
use Illuminate\Support\Facades\{Artisan, DB, Mail, Password};
use Symfony\Component\Mime\Email;

// Laravel 8 composes its mail with SwiftMailer, so there the test composes it and calls the registered transport.
function has_symfony_mailer(): bool
{
    return version_compare(app()->version(), '9', '>=');
}

function send(string $mailer, Email $email): void
{
    $transport = has_symfony_mailer()
        ? Mail::mailer($mailer)->getSymfonyTransport()
        : Mail::createTransport(config("mail.mailers.$mailer"));
    $transport->send($email);
}

function news(): Email
{
    return (new Email)->from('Shop <news@shop.example>')->to("o'neil@example.com")->subject('Grüße ✓')
        ->text("Grüße?\n.\nEnde")->html('<p>Grüße</p>')->attach(pack('C*', ...range(0, 255)), 'bytes.bin');
}

function reset_password(string $email): void
{
    User::create(['email' => $email]);
    // FROM THE MANUAL
}

Artisan::command('act {action} {argument?}', function (string $action, ?string $argument = null) {
    switch ($action) {
        case 'versions':
            echo 'Laravel ', app()->version(), ', PHP ', PHP_VERSION, "\n";
            break;
        case 'reset':
            reset_password($argument);
            break;
        case 'owner':
            $token = substr($argument, strlen('token='));
            echo User::all()->first(fn ($user) => Password::tokenExists($user, $token))->email, "\n";
            break;
        case 'rollback':
            DB::beginTransaction();
            reset_password($argument);
            DB::rollBack();
            break;
        case 'news':
            send('news', news()->bcc(...array_map(fn ($number) => "hidden$number@example.com", range(1, $argument))));
            break;
        case 'refused':
            DB::transaction(function () use ($argument) {
                try {
                    send('postrider', news()->from('news@other.example')->sender('news@shop.example'));
                } catch (QueryException $error) {
                    echo $error->getPrevious()->getMessage(), "\n";
                    User::create(['email' => $argument]);
                }
            });
            break;
        case 'failed_reset':
            try {
                reset_password($argument);
            } catch (RuntimeException $error) {
                echo $error->getMessage(), "\n";
            }
            echo 'tokens: ', DB::table('password_reset_tokens')->where('email', $argument)->count(), "\n";
    }
});
