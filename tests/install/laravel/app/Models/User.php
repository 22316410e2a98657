<?php

namespace App\Models;

use Illuminate\Auth\Notifications\ResetPassword;
use Illuminate\Notifications\Messages\MailMessage;
use Symfony\Component\Mime\Email;

class User extends \Illuminate\Foundation\Auth\User
{
    use \Illuminate\Notifications\Notifiable;

    public $timestamps = false;
    protected $guarded = [];

    public function sendPasswordResetNotification($token)
    {
        $subject = 'Passwort zurücksetzen ✓';
        $link = "http://shop.example/reset?token=$token";
        if (has_symfony_mailer()) {
            ResetPassword::toMailUsing(fn () => (new MailMessage)->subject($subject)->action('Reset', $link));
            $this->notify(new ResetPassword($token));
        } else {
            $email = (new Email)->from('Shop <no-reply@shop.example>')->to($this->email)->subject($subject);
            send(config('mail.default'), $email->text($link)->html("<a href=\"$link\">Reset</a>"));
        }
    }
}
