#!/usr/bin/env bash
# Installs the distribution's Rails, Devise, Laravel and Symfony Mailer, for `make test-rails-laravel`. It takes only the
# parts of Rails that the test uses, and PHP without a web server. Does nothing, quickly, if all are there.
set -euo pipefail
# shellcheck source=scripts/install/apt.sh
. "$(dirname "$0")/apt.sh"

packages=(ruby-railties ruby-activerecord ruby-actionmailer ruby-devise ruby-pg)
packages+=(php-cli php-laravel-framework php-symfony-mailer php-pgsql)

installed=$(dpkg-query --show --showformat '${db:Status-Status}\n' "${packages[@]}" 2>/dev/null | grep -cx installed) || true
# PHP brings a timer that deletes old sessions.
[ "$installed" = "${#packages[@]}" ] || install_without_services phpsessionclean.timer "${packages[@]}" || {
    echo "The test needs these packages, and this script cannot install them: ${packages[*]}" >&2
    exit 1
}
