<?php

// Does what tests/install/rails_laravel.py names in the first argument.

use App\Models\User;
use Illuminate\Bus\Queueable;
use Illuminate\Contracts\Queue\ShouldQueue;
use Illuminate\Database\QueryException;
use Illuminate\Mail\Mailable;
use Illuminate\Notifications\Notification;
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

// Both send with `send` above, so that they work in Laravel 8 too.
class QueuedMailable extends Mailable implements ShouldQueue
{
    use Queueable;

    public function __construct(public string $token)
    {
    }

    public function send($mailer)
    {
        send('postrider', news()->subject("mailable $this->token"));
    }
}

class QueuedNotification extends Notification implements ShouldQueue
{
    use Queueable;

    public function __construct(public string $token)
    {
    }

    public function via(): array
    {
        return [NotificationChannel::class];
    }
}

class NotificationChannel
{
    public function send($user, QueuedNotification $notification): void
    {
        send('postrider', news()->subject("notification $notification->token"));
    }
}

function queue_both(User $user, string $token): void
{
    (new QueuedMailable($token))->queue(app('queue'));
    $user->notify(new QueuedNotification($token));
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
        case 'queue':
            config(['queue.default' => $argument]);
            $user = User::create(['email' => 'ada@example.com']);
            DB::beginTransaction();
            queue_both($user, 'rolled-back');
            DB::rollBack();
            DB::transaction(function () use ($user) {
                queue_both($user, 'committed');
                echo 'jobs before the commit: ', DB::table('jobs')->count(), "\n";
            });
            break;
        case 'news':
            send('news', news()->bcc(...array_map(fn ($number) => "hidden$number@example.com", range(1, $argument))));
            break;
        case 'refused':
            DB::transaction(function () use ($argument) {
                try {
                    send('postrider', news()->to(str_repeat('a', 65).'@example.com'));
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
