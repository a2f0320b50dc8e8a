# Draining and removing OSTs. Prose: docs/design/placement.md.
@0xb251c5a60ea4ee9c;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

interface DrainService {
  # Every method can fail with EOPNOTSUPP (the feature level is too low), and can be repeated.

  moveMember @0 (chain :UInt32, from :UInt32, to :UInt32) -> (error :UInt16, message :Text);
  # MDT0 only. Starts to replace a member of a replicated chain by another OST. The chain's row shows the progress. EINVAL: the
  # copies would be less well apart, or `to` is not in the chain's pool. EBUSY: the chain is degraded, or is being changed.

  drain @1 (osts :List(UInt32), measured :Bool, loads :List(DrainLoad)) -> (error :UInt16, message :Text);
  # MDT0 only. Marks the OSTs as draining if their data fits elsewhere. measured: `loads` is the result of scanning all MDTs for
  # these OSTs and those that are draining already. Otherwise MDT0 takes all used space for data, and fails with ERANGE if that
  # may not fit, or always from feature level 9 on. ENOSPC: the data does not fit. ENOENT: no such OST.

  cancel @2 (osts :List(UInt32)) -> (error :UInt16, message :Text);
  # MDT0 only. The OSTs get new objects again.

  scan @3 (osts :List(UInt32), configVersion :UInt64, cursor :Data, sparesTrash :Bool)
      -> (error :UInt16, message :Text, next :Data, uses :List(DrainUse), loads :List(DrainLoad));
  # Any MDT. One step of a search for the records that name these OSTs. It reads at most 1,024 records. `cursor` is empty at
  # first, and then the last `next`; an empty `next` ends the scan. EAGAIN: this MDT's configuration is older than `configVersion`.
  # Unless `sparesTrash`, the MDT starts to purge the files in the trash that it finds on a draining OST, and they count as pending.

  remove @4 (osts :List(UInt32), configVersion :UInt64, scannedMdts :List(UInt16)) -> (error :UInt16, message :Text);
  # MDT0 only. Removes draining OSTs for good. The caller has read `configVersion` while they were draining, and has then
  # scanned these MDTs with it and found nothing. EBUSY: an OST is not draining, is a member of a chain, or may have the
  # last copy of data that one has lost. EAGAIN: an MDT was not scanned, an OST has not answered, or a drain may have been
  # cancelled since.
}

struct DrainUse {
  # Single-copy stripes on one OST.
  ost @0 :UInt32;
  files @1 :UInt64;
  bytes @2 :UInt64;          # of these files on the OST
  pending @3 :UInt64;        # move targets, layouts reserved for asynchronous creates, and garbage records
  kept @4 :UInt64;           # files in the trash that are not being purged
}

struct DrainLoad {
  # Data that has to move.
  chain @0 :UInt32;          # a replicated chain, or 0 for the single-copy stripes of `pool`
  pool @1 :Text;
  bytes @2 :UInt64;          # of one copy
}
