# Between the replicas of one MDT. Only replicas get a Replica of each other, from ports below 1024: whoever has one can
# write the log and read all metadata. Prose: docs/formats/mds-rpc.md.
@0x8f64dbe9b75fcd62;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

struct FileSystemId {
  # See src/protocol/identity.h.
  uuid @0 :Text;
  generation @1 :UInt64;
  unused @2 :Bool;
}

struct KnownIdentity {
  # What a replica has learned from other MDTs. See docs/design/identity.md.
  uuid @0 :Text;
  mdts @1 :List(MdtGeneration);
}

struct MdtGeneration {
  index @0 :UInt16;
  generation @1 :UInt64;
}

struct Member {
  id @0 :UInt64;             # of one copy of an MDT; never 0, never given twice
  address @1 :Text;          # HOST:PORT of its server
  role @2 :Role;
}

enum Role {
  standby @0;                # has the log, and no vote
  voter @1;
  spare @2;                  # neither
}

interface Replica {
  deliver @0 (letter :Letter) -> ();
  # What consensus has to say, in the order in which it was sent. A connection that was opened later replaces this one: it
  # refuses letters from then on (DISCONNECTED).

  copyStore @1 () -> (copy :StoreCopy);
  # For one that is too far behind for the log. OVERLOADED: too many are copying.
}

struct Letter {
  sent @0 :Moment;
  heard @1 :Moment;          # `sent` of the last letter that the sender has got from the receiver as its leader
  head @2 :Data;             # src/mds/replica/raft/consensus_message.cc
  entries @3 :List(LogEntry);
  known @4 :KnownIdentity;   # in the first message of a connection, and after each change
  keepFrom @5 :UInt64;       # from the leader: retain the log from this entry on; 0: an older program
}

struct Moment {
  term @0 :UInt64;           # of the sender
  at @1 :UInt64;             # milliseconds of its clock, which does not go back while it runs
}

struct LogEntry {
  term @0 :UInt64;
  kind @1 :UInt8;            # as in the log: docs/formats/mdt.md
  bytes @2 :Data;
}

interface StoreCopy {
  # One moment of the store. Kept for as long as this is held, and asked for something at least once a minute.

  next @0 () -> (pairs :List(Pair), end :Bool);
  # The next keys and their values, in order, about a megabyte of them.
}

struct Pair {
  key @0 :Data;
  value @1 :Data;
}
