# What trainfs-manager and `tfs rebalance` need from an MDT. Prose: docs/design/manager.md.
@0xdfc4110f30d51457;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

interface ManagerService {
  # ---- MDT0 only; another MDT throws ----

  lead @0 (id :UInt64, name :Text, wasActive :Bool, configVersion :UInt64, waitMilliseconds :UInt32,
           activities :List(Activity), rebalance :RebalanceJob)
      -> (active :Bool, leaseMilliseconds :UInt32, configVersion :UInt64, featureLevel :UInt32) $Cxx.allowCancellation;
  # Asks for the lease, or renews it. id: random, chosen when the manager starts. The reply comes when `active` or
  # `configVersion` differs from the request, or after `waitMilliseconds`. The lease lasts `leaseMilliseconds` from the
  # sending of the request, and ends at once when this capability is dropped. Below feature level 5 no manager is active.
  # activities, rebalance: the active manager's progress, which MDT0 stores in memory.

  status @1 (chains :List(UInt32)) -> (status :ManagerStatus, moving :List(UInt32), listsMoving :Bool);
  # moving: those of `chains` that have a leaving member. listsMoving: false from an MDS that ignores `chains`.

  startRebalance @2 (pool :Text, thresholdPercent :UInt8, automatic :Bool) -> (error :UInt16, message :Text, job :RebalanceJob);
  # Stores a job. If the same job is running, that one is returned. thresholdPercent 0: the parameter `rebalance-threshold`.
  # EBUSY: another job is running. ENOENT: no such pool. ESRCH: no manager is running. EAGAIN: none is active yet.
  # EOPNOTSUPP: the feature level is too low.

  endRebalance @3 (job :RebalanceJob) -> (error :UInt16, message :Text);
  # Stores the outcome of the job with that ID. With the state `cancelled`, MDT0 fills in the progress. ESRCH: it is not running.

  # ---- any MDT ----

  scanFiles @4 (after :UInt64, osts :List(UInt32), sumChains :Bool) -> (files :List(ScannedFile), chains :List(ChainBytes), last :UInt64);
  # One step of a scan, in the order of inode numbers. A step examines at most 2,048 inodes, so `files` can be empty before
  # the end. files: those with a single-copy stripe on one of `osts`, including files that have no name any more.
  # chains: with `sumChains`, the bytes that the examined files have on each replicated chain.
  # last: `after` of the next step; 0: the scan is complete.

  awaitGarbage @5 () -> (done :Bool, needsCheckpoint :Bool);
  # needsCheckpoint: objects that moves have replaced are kept until the next recovery checkpoint.
  # Replies when the objects that are garbage now have been destroyed, apart from those on OSTs that are down. done false: not
  # within 3 seconds, or there is more garbage than one call examines.

  awaitSpace @6 () -> ();
  # Replies when every active OST has reported its space again, or after 5 seconds.

  bucketStatus @7 (directories :List(UInt64)) -> (reply :Data, removed :List(UInt64));
  # The Reply to `status` of bucket/buckets.capnp, for the health checks, which open no session. From feature level 13 on.
  # removed: those of the `directories` (at most 256, of this MDT) that do not exist any more.
}

struct ScannedFile {
  inode @0 :UInt64;
  sizeBytes @1 :UInt64;
  usedBytes @2 :UInt64;
  layout @3 :Data;           # a layout record (docs/formats/layout.md)
}

struct ChainBytes {
  chain @0 :UInt32;
  bytes @1 :UInt64;          # of one copy
}

struct ManagerStatus {
  active @0 :Text;           # the name of the active manager; empty: there is none
  standbys @1 :List(Text);
  activities @2 :List(Activity);
  rebalance @3 :RebalanceJob;  # the running job, or else the last one
  electing @4 :Bool;         # none is active, but one may be within seconds
}

struct Activity {
  # See src/protocol/manager_status.h.
  policy @0 :Text;
  subject @1 :Text;
  state @2 :Text;
  filesLeft @3 :UInt64;
  bytesLeft @4 :UInt64;
  filesMoved @5 :UInt64;
  bytesMoved @6 :UInt64;
  filesStuck @7 :UInt64;
  problems @8 :List(Text);
}

struct RebalanceJob {
  id @0 :UInt64;             # counts from 1; 0: there has been no job
  state @1 :UInt8;           # 0 running, 1 done, 2 incomplete, 3 cancelled
  pool @2 :Text;             # empty: all pools, and the OSTs in no pool
  thresholdPercent @3 :UInt8;
  automatic @4 :Bool;
  startedSeconds @5 :Int64;  # since 1970
  endedSeconds @6 :Int64;
  bytesLeft @7 :UInt64;      # at least
  bytesMoved @8 :UInt64;
  filesMoved @9 :UInt64;
  membersMoved @10 :UInt64;  # of replicated chains
  message @11 :Text;         # what the job is doing, or why it is incomplete
}
