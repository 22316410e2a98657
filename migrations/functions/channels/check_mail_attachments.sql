-- Refuses attachments that the sender would refuse. src/channels/mail/message/attachment.rs has the same rules.
create or replace function postrider.check_mail_attachments(attachments jsonb) returns void
    language plpgsql immutable strict set search_path = pg_catalog, pg_temp
as $$
declare
    token  constant text := '[!#$%&''*+.0-9A-Z^_`a-z{|}~-]+';
    one    jsonb;
    nth    integer := 0;
    digits text;
    bytes  bytea;
begin
    if jsonb_typeof(attachments) <> 'array' or attachments @? 'strict $ ? (@.size() > 100)' then
        raise exception 'postrider: attachments is not a list of at most 100 files'
            using errcode = 'invalid_parameter_value', hint = 'Pass [{"filename": "invoice.pdf", "content": "…base64…"}].';
    end if;
    for one in select jsonb_array_elements(attachments) loop
        nth := nth + 1;
        if (case when jsonb_typeof(one) = 'object' then
                jsonb_typeof(one -> 'filename') = 'string' and jsonb_typeof(one -> 'content') = 'string'
                and one - '{filename,content,content_type,content_id}'::text[] = '{}'
                and not one @? 'strict $.* ? (@.type() != "string" && @.type() != "null")' end) is not true then
            raise exception 'postrider: attachment number % is malformed', nth
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass an object with the texts filename and content, and if you like content_type and content_id.';
        end if;
        if octet_length(one ->> 'filename') not between 1 and 255 or one ->> 'filename' ~ E'[[:cntrl:]\\u2028\\u2029]' then
            raise exception 'postrider: the filename of attachment number % is empty, too long or not one line', nth
                using errcode = 'invalid_parameter_value', hint = 'Pass 1 to 255 bytes without a control character.';
        end if;
        if octet_length(one ->> 'content_type') > 200
           or nullif(one ->> 'content_type', '') collate "C" !~ format('^%1$s/%1$s( *; *%1$s=(%1$s|"[ !#-:<-[^-~]*"))*$', token) then
            raise exception 'postrider: the content_type of attachment number % is not a media type', nth
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass up to 200 bytes, such as application/pdf or text/calendar; method=REQUEST.';
        end if;
        if octet_length(one ->> 'content_id') > 200 or one ->> 'content_id' collate "C" !~ '^[!-;=?-~]{0,200}$' then
            raise exception 'postrider: the content_id of attachment number % is malformed', nth
                using errcode = 'invalid_parameter_value',
                      hint = 'Pass what follows cid: in the HTML, such as logo. Use up to 200 ASCII characters without <, > or a space.';
        end if;
        -- A pattern would be slow for megabytes. The error of decode would repeat a character of the content.
        digits := rtrim(one ->> 'content', E' \t\r\n');
        begin
            bytes := decode(digits, 'base64');
        exception when invalid_parameter_value then
            bytes := null;
        end;
        -- decode also takes padding in the middle.
        if bytes is null or substr(digits collate "C", nullif(strpos(digits collate "C", '='), 0)) not in ('=', '==') then
            raise exception 'postrider: the content of attachment number % is not base64', nth
                using errcode = 'invalid_parameter_value', hint = 'Pass encode(bytes, ''base64'').';
        end if;
    end loop;
end
$$;
