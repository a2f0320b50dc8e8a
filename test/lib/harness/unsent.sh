# shellcheck shell=bash
# For tests of unmounts, on a cluster with write-behind and one MDS. Source this after lib.sh.

# queue_files DIRECTORY: creates it, freezes the MDS, and leaves the closed files 1, 2 and 3 in the client's queue.
queue_files() {
  at_exit=(thaw "${at_exit[@]}")
  frozen=$(minicluster pid mds0)
  python3 -m queue_files "$frozen" "$1"
}
has_queued_files() { expect "$(seq 3)" cat "$1"/{1,2,3}; } # DIRECTORY
