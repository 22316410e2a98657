-- A hold of an address covers all mail to it. Earlier holds have no address, and go on covering only their owners.

alter table postrider.delivery_holds add column address text;
comment on column postrider.delivery_holds.address is 'Set if the hold also covers the mail of other owners to this address. The owner is derived from it. After an erasure, it is the word erased.';
