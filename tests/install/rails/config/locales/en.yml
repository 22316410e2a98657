en:
  devise:
    mailer:
      reset_password_instructions:
        subject: Passwort zurücksetzen ✓
