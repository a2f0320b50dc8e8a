# Between the MDTs of a file system, for changes that several have a part in, and for limits. Only servers get an MdtPeer
# of each other, from ports below 1024: whoever has one can change all metadata. It is the leader's of its MDT.
# Prose: docs/formats/mds-rpc.md.
@0xa3b1d6c04e8f2977;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");
using Replicas = import "replica.capnp";

interface MdtPeer {
  # ---- for who plans a change: how it is now ----

  seeName @0 (directory :UInt64, name :Text) -> (error :UInt16, mdt :UInt16, record :Data, place :UInt64, entry :Data);
  # The directory's inode record, and the name's entry record in it, empty if there is none; `place`: the cookie that it has,
  # or would get. mdt: who has the name; if that is another one, it is to be asked. ESTALE, ENOTDIR, ENAMETOOLONG.

  seeInode @1 (inode :UInt64, renamedBy :Data) -> (error :UInt16, record :Data, empty :Bool, acls :List(Xattr));
  # empty: a directory without names in this MDT. ESTALE.
  # renamedBy: the name of a client that is about to rename this directory. Then only `error` is set; see
  # PeerMdt::checkRename. An older MDS ignores the field.

  ascend @2 (directory :UInt64, wanted :UInt64) -> (error :UInt16, found :Bool, above :UInt64);
  # Whether `wanted` is `directory` or above it, as far as this MDT has the way up; `above`: where another one goes on, 0: that
  # was the root.

  path @3 (directory :UInt64, place :UInt64, root :UInt64) -> (error :UInt16, name :Text, path :Text);
  # Of an entry, by its place: its name, and the way to it from `root` ("/a/b"). place 0: that of the directory itself, wherever
  # it is named. ENOENT: there is none. EXDEV: not below `root`.

  newInode @4 () -> (inode :UInt64);

  # ---- for who leads a change ----

  prepare @5 (transaction :UInt64, parts :Data) -> (error :UInt16);
  # A `PrepareOp` as in the log. 0: all of it can be done, and nothing else will change what it depends on, until `settle`
  # says what became of it. ERESTART: something is not as `parts` say, or others are changing it: plan anew.

  settle @6 (transaction :UInt64, decided :Bool) -> ();
  # Do it, or forget it. As often as one likes.

  fate @7 (transaction :UInt64, mdt :UInt16) -> (fate :Fate);
  # For who has promised a part and hears nothing. Of the MDT that leads the change.

  seeNames @8 (directory :UInt64, first :UInt64, end :UInt64) -> (error :UInt16, record :Data, entries :List(StoredEntry), end :UInt64);
  # Names that this MDT has, in the order of their hashes, from `first` to before `end`; the answer's `end` may come earlier.
  # record: what it knows of the directory. ESTALE: it has none of its names.

  unknownOf @9 (names :List(NamedInode)) -> (unknown :List(NamedInode));
  # Those that the directory, or the inode, whichever this MDT has, does not know. What is about to change is not among them.

  # ---- for limits, which are one for all MDTs ----

  limitedQuotas @10 (kind :UInt8, id :UInt32) -> (quotas :List(LimitedQuota));
  # Who has a limit here, with what he uses here, in the order of kinds and ids, from this one on; at most 4096.

  # ---- identity (docs/design/identity.md) ----

  introduce @11 (mdt :UInt16, identity :Replicas.FileSystemId) -> (refusal :Text);
  # The first call, with the caller's own identity. A caller that gets a refusal must close the connection.

  # ---- directory totals, from feature level 12 on (docs/design/totals.md) ----

  receiveTotals @12 (command :Data) -> (error :UInt16, complete :Bool, digest :UInt64);
  # The command is a ReceiveTotalsOp, as the log has it. EAGAIN: this MDT has no totals at present.

  totalsStatus @13 (verifies :Bool) -> (counted :Bool, balance :UInt64, awaited :List(UInt64));
  # totals_peer.h describes the fields of both methods.

  # ---- the trash, from feature level 17 on (docs/design/trash.md) ----
  # trash_peer.h describes the methods, and trash_messages.h their Data.

  walkTrash @14 (part :Data) -> (error :UInt16, result :Data);
  seeKept @15 (inode :UInt64) -> (kept :Data);
  purgeTrash @16 (command :Data) -> (error :UInt16);
  bypassesTrash @17 (directory :UInt64, hash :UInt64) -> (bypasses :Bool);

  # trash_space_peer.h describes these two.
  trashTotals @18 () -> (totals :Data);
  trashShares @19 (osts :List(UInt32)) -> (shares :Data);
}

struct LimitedQuota {
  kind @0 :UInt8;          # as in the store
  id @1 :UInt32;
  record @2 :Data;
}

struct NamedInode {
  directory @0 :UInt64;
  place @1 :UInt64;        # the entry's cookie
  inode @2 :UInt64;        # that it leads to
}

struct Xattr {
  name @0 :Text;
  value @1 :Data;
}

struct StoredEntry {
  key @0 :Data;            # as in the store
  record @1 :Data;
}

enum Fate {
  open @0;
  decided @1;
  dropped @2;
}
