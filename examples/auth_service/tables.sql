create table users (
    id          bigint generated always as identity primary key,
    name        text not null,
    phone       text not null,
    address     text not null unique,
    -- The link's token is derived from this id. Draw a new one with each new address, or an old link verifies that address.
    address_id  uuid not null,
    link_digest bytea unique,
    is_verified boolean not null default false,
    wants_news  boolean not null default true,
    is_staff    boolean not null default false
);

create table codes (
    challenge_digest bytea primary key,
    user_id          bigint not null references users,
    code_digest      bytea not null,
    ends_at          timestamptz not null
);

create table sessions (
    id           bigint generated always as identity primary key,
    user_id      bigint not null references users,
    token_digest bytea not null unique
);

-- The applications that have tokens from a session.
create table grants (session_id bigint not null references sessions on delete cascade, client text not null, logout_uri text not null);

create table news (id bigint generated always as identity primary key, subject text not null, body text not null);
