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

  copyStore @1 (leaderTerm :UInt64) -> (copy :StoreCopy);
  # For one that is too far behind for the log, or damaged. OVERLOADED: too many are copying.
  # leaderTerm: if not 0, the server first confirms that it leads in that term, or raises DISCONNECTED.

  acknowledge @2 () -> ();
  # Returns when the server has handled all earlier `OneWay` messages of this connection. Raises what `deliver` would have
  # raised for the first one that it has refused; the server ignores those after it.
}

const oneWayType :UInt16 = 0x8000;

struct OneWay {
  # Takes the place of `deliver` if `Mds.replica` has offered it. It is the root of a message of its own, between those of
  # the RPC protocol, and gets no return.
  type @0 :UInt16;           # oneWayType, where `Message` of rpc.capnp has the number of its union member
  letter @1 :Letter;
}

struct Letter {
  sent @0 :Moment;
  heard @1 :Moment;          # `sent` of the last letter that the sender has got from the receiver as its leader
  head @2 :Data;             # src/mds/replica/raft/consensus_message.cc
  entries @3 :List(LogEntry);
  known @4 :KnownIdentity;   # in the first message of a connection, and after each change
  keepFrom @5 :UInt64;       # from the leader: retain the log from this entry on; 0: an older program
  standing @6 :Standing;     # absent: an older program
  scrubStep @7 :ScrubStep;   # from the leader
  scrubDigest @8 :ScrubDigest;  # to the leader
}

struct Standing {
  # See src/mds/replica/raft/vote_gate.h.
  lastIndex @0 :UInt64;
  lastTerm @1 :UInt64;
  matchIndex @2 :UInt64;
  matchTerm @3 :UInt64;
  justStarted @4 :Bool;
  fitToLead @5 :Bool;
}

struct ScrubStep {
  # This and the next: see src/mds/replica/raft/store_scrub.h.
  number @0 :UInt64;
  index @1 :UInt64;
  from @2 :Data;
  readsRecords @3 :Bool;
  outvoted @4 :UInt64;
}

struct ScrubDigest {
  number @0 :UInt64;
  records @1 :UInt64;
  changes @2 :UInt64;
}

struct ReplicaCondition {
  # See src/protocol/replica_condition.h.
  fault @0 :UInt8;
  detail @1 :Text;
  full @2 :Bool;
  storeBytes @3 :UInt64;
  availableBytes @4 :UInt64;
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
