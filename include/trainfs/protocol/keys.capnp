# Keys and the authentication policy, for `tfs key` and `tfs auth`. Prose: docs/design/security.md.
@0xa5a46bc30e74572d;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

interface KeyService {
  # Implemented by the leader of MDT0. Every request may be repeated after a lost reply. The parameters go to the audit log,
  # so none may be a secret. Times are Unix times, and an expiry of 0 means never.

  status @0 () -> (policy :Data, ownAuthority :UInt64, refused :List(RefusedKey));
  # policy: empty if there are no keys. ownAuthority: signs the key of MDT0's replicas.
  # refused: by this server in the last 45 seconds; at most 4,096. Empty from an older server.

  list @1 (name :Text, after :UInt64) -> (keys :List(KeyEntry), next :UInt64);
  # A page of the keys with an ID above `after`, and with that name unless it is empty. next: 0 after the last page.

  create @2 (key :KeyRequest, publicKey :Text) -> KeyReply;
  # EEXIST: a valid key has that name. ENOSPC: too many keys.

  rotate @3 (key :KeyName, generation :UInt32, publicKey :Text, graceSeconds :UInt32, expires :Int64) -> KeyReply;
  # Issues the generation after `generation`. EAGAIN: that is not the newest one.

  revoke @4 (keys :List(KeyName), force :Bool) -> KeyReply;
  # All or none. EBUSY without `force`: no valid admin key, or no valid server key, would remain.

  enable @5 (force :Bool) -> KeyReply;
  # Creates the authority if there is none, and sets the mode to optional. EBUSY without `force`: it is required.

  require @6 () -> KeyReply;
  encrypt @7 (on :Bool) -> KeyReply;

  # The three steps that replace the authority with the ID `old`. Before the next step, every replica of MDT0 must have applied
  # the last one. Otherwise it would refuse the leader's key, or the leader would refuse its key, and it could not catch up.

  addAuthority @8 (old :UInt64) -> KeyReply;     # its successor signs new keys; both are valid
  switchAuthority @9 (old :UInt64) -> KeyReply;  # the successor also signs the key of MDT0's replicas
  retireAuthority @10 (old :UInt64) -> KeyReply;
}

struct KeyName {
  name @0 :Text;
  id @1 :UInt64;
}

struct RefusedKey {
  # A peer that has proved that it has this key, which the policy does not admit.
  host @0 :Text;
  key @1 :KeyName;
  generation @2 :UInt32;
  role @3 :UInt8;  # auth::Role
  reason @4 :Text;
}

struct KeyRequest {
  name @0 :Text;
  role @1 :UInt8;      # auth::Role
  expires @2 :Int64;
  path @3 :Data;       # absolute, in the file system
  inode @4 :UInt64;    # that the caller has seen there; 0: any. Another one is ESTALE
  readOnly @5 :Bool;
  rootSquash @6 :Bool;
  hasUser @7 :Bool;
  uid @8 :UInt32;
  gid @9 :UInt32;
  groups @10 :List(UInt32);
}

struct KeyReply {
  error @0 :UInt16;
  message @1 :Text;
  policyVersion @2 :UInt64;  # that includes the change
  certificates @3 :Text;     # from `create` and `rotate`
}

struct KeyEntry {
  info @0 :Data;  # auth::KeyInfo of the newest generation
  authority @1 :UInt64;
  created @2 :Int64;
  previousUntil @3 :Int64;  # the generation before it is valid until then
  revoked @4 :Int64;        # when; 0: it is not
  expired @5 :Bool;         # by the server's clock
  inGrace @6 :Bool;         # likewise: `previousUntil` has not passed
}
