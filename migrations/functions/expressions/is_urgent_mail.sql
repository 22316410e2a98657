-- Whether this is the one channel whose new deliveries are sent from a held copy. Only those need deliveries.recorded_on.
create or replace function postrider.is_urgent_mail(of_channel text) returns boolean
    language sql immutable parallel safe
return of_channel = 'email';
