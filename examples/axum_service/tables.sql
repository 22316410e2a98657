create table users (id bigint generated always as identity primary key, address text not null, code uuid not null);

-- The applications that a user is signed in to.
create table grants (user_id bigint not null references users, client text not null, logout_uri text not null);
