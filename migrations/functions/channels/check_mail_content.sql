-- Refuses the arguments of send_mail from which no message can be made. Returns the fields of a template as they are stored.
-- No error repeats the content, because errors end up in logs. The short way of send_mail skips this function, so a new rule may
-- need a bound there.
create or replace function postrider.check_mail_content(
    subject text, text text, html text, sender text, reply_to text, headers jsonb, template text, fields jsonb, language text,
    mime bytea, sealed bytea, attachments jsonb
) returns jsonb
    language plpgsql stable set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_variable
declare
    -- The format's version, key id, nonce and tag, and the byte that tells MIME from JSON.
    seal_bytes  constant integer := 38;
    is_one_kind boolean;
    notice      jsonb;
begin
    if pg_collation_for(subject) <> '"default"' then
        return postrider.check_mail_content(
            subject collate "default", text, html, sender, reply_to, headers, template, fields, language, mime, sealed, attachments);
    end if;
    if mime is not null then
        is_one_kind := num_nonnulls(subject, text, html, reply_to, headers, template, fields, language, sealed, attachments) = 0;
    elsif sealed is not null then
        is_one_kind := num_nonnulls(subject, text, html, reply_to, headers, language, attachments) = 0
            and (fields is null or template is not null);
    elsif template is not null then
        is_one_kind := coalesce(subject, text, html) is null;
    else
        is_one_kind := subject is not null and coalesce(text, html) is not null and fields is null and language is null;
    end if;
    if not is_one_kind then
        raise exception 'postrider: a mail needs exactly one kind of content'
            using errcode = 'invalid_parameter_value',
                  hint = 'Pass a subject with text or html, or a template with its fields and language, or mime, or sealed. '
                         'With the last two, reply_to, headers and attachments belong inside.';
    end if;
    if coalesce(sender, reply_to) is not null then
        if greatest(octet_length(sender), octet_length(reply_to)) > 998
           or (sender is not null and postrider.mail_address(sender) is null)
           or (reply_to is not null and postrider.mail_address(reply_to) is null) then
            raise exception 'postrider: sender or reply_to is not an e-mail address'
                using errcode = 'invalid_parameter_value', hint = 'Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.';
        end if;
    end if;
    if octet_length(subject) > 998 or subject ~ E'[[:cntrl:]\\u2028\\u2029]' then
        raise exception 'postrider: the subject has a line break, a control character or over 998 bytes'
            using errcode = 'invalid_parameter_value', hint = 'Pass one line of text.';
    end if;
    if attachments is not null then
        perform postrider.check_mail_attachments(attachments);
    end if;
    if sealed is not null then
        if octet_length(sealed) < seal_bytes or substring(sealed for 1) <> decode('01', 'hex') then
            raise exception 'postrider: sealed is not a sealed message'
                using errcode = 'invalid_parameter_value', hint = 'Pass its bytes, not hex or base64. The first byte is 1.';
        end if;
    elsif headers is not null then
        perform postrider.check_mail_headers(headers);
    end if;
    if template is not null then
        if template !~ '^[a-z0-9][a-z0-9_-]{0,63}$' or jsonb_typeof(fields) <> 'object'
           or octet_length(language) > 1000
           -- One tag, or a list as in Accept-Language.
           or (language || ',') !~ '^( *([A-Za-z]{2,8}([-_][0-9A-Za-z]{1,8}){0,4}|[*])( *; *[Qq]=[01]([.][0-9]*)?)? *,)+$' then
            raise exception 'postrider: the template, its fields or its language is malformed'
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass a name such as team_invitation, a JSON object, and a language such as de or de-CH.';
        end if;
    end if;
    -- Beside a seal, the fields are blank, so only their shape can be checked.
    if template is not null and sealed is null then
        if template in ('verification_link', 'recovery_link') then
            raise exception 'postrider: the template % has a secret link, which must not be stored in clear', template
                using errcode = 'invalid_parameter_value', hint = 'Seal the template and its fields, and pass them as sealed.';
        end if;
        notice := postrider.checked_notice(template, fields);
    end if;
    -- The sender's domain is not checked. Frameworks hide the error of a reset, so its mail must wait instead.
    if template is not null and notice is null then
        perform postrider.check_mail_offered(null, template, fields);
    end if;
    if mime is not null then
        perform postrider.sender_of_mime(mime);
    end if;
    return coalesce(notice, fields);
end
$$;
