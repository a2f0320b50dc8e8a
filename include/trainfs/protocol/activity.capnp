# What mounts report to MDT0 about their I/O, and what MDT0 tells tools. src/activity/records.h explains the fields.
# Prose: docs/design/activity.md.
@0xb3e1a7c45d92f068;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

struct Usage {
  # The counters that are not 0. A reader ignores numbers that it does not know (src/activity/usage.h).
  counters @0 :List(UInt8);
  values @1 :List(UInt64);
}

struct FileUse {
  inode @0 :UInt64;
  readBytes @1 :UInt64;
  writtenBytes @2 :UInt64;
  requests @3 :UInt64;
  microseconds @4 :UInt64;
  sizeBytes @5 :UInt64;
  stripes @6 :UInt32;
  chain @7 :UInt32;
  threads @8 :UInt32;
  mounts @9 :UInt32;
  job @10 :Data;
  path @11 :Data;
  shapeStripes @12 :UInt32;  # these four are activity::FileShape
  shapeChain @13 :UInt32;
  stripeBytes @14 :UInt64;
  pool @15 :Data;
}

struct JobUse {
  name @0 :Data;
  uid @1 :UInt32;
  profile @2 :UInt64;
  usage @3 :Usage;
  files @4 :List(FileUse);
  threads @5 :UInt32;
  mounts @6 :UInt32;
  row @7 :UInt64;
  ageMilliseconds @8 :UInt64;
  idleMilliseconds @9 :UInt64;
}

struct MountUse {
  session @0 :UInt64;
  name @1 :Data;
  node @2 :Data;
  usage @3 :Usage;
  facts @4 :Data;
  idleMilliseconds @5 :UInt64;
}

struct OstUse {
  index @0 :UInt32;
  usage @1 :Usage;
}

struct LimitDemand {
  scope @0 :UInt8;
  subject @1 :Data;
  bytesPerSecond @2 :UInt64;
  operationsPerSecond @3 :UInt64;
}

struct LimitShare {
  bytesPerSecond @0 :UInt64;
  operationsPerSecond @1 :UInt64;
}

struct Loss {
  count @0 :UInt64;
  examples @1 :List(Data);
  ageSeconds @2 :UInt64;
  client @3 :Data;
  timeSeconds @4 :UInt64;
}

struct LossNotice {
  inode @0 :UInt64;
  stamp @1 :UInt64;
}

struct ActivityReport {
  number @0 :UInt64;
  usage @1 :Usage;
  jobs @2 :List(JobUse);
  osts @3 :List(OstUse);
  demands @4 :List(LimitDemand);
  facts @5 :Data;
  loss @6 :Loss;
  notices @7 :List(LossNotice);  # If set, the report has nothing else, and can go to any MDT (src/activity/loss_notices.h).
}

struct ActivityReply {
  intervalMilliseconds @0 :UInt32;
  clockMilliseconds @1 :Int64;
  shares @2 :List(LimitShare);
}

struct ActivityQuery {
  parts @0 :UInt32;
  job @1 :Data;
  profile @2 :UInt64;
  uid @3 :UInt32 = 0xffffffff;
}

struct ActivityView {
  epoch @0 :UInt64;
  uptimeMilliseconds @1 :UInt64;
  intervalMilliseconds @2 :UInt32;
  complete @3 :Bool;
  total @4 :Usage;
  jobs @5 :List(JobUse);
  mounts @6 :List(MountUse);
  osts @7 :List(OstUse);
  files @8 :List(FileUse);
  fileWindowMilliseconds @9 :UInt32;
  losses @10 :List(Loss);
  abandoned @11 :List(Loss);
}
