// What LMDB takes on trust: that its file is as long as its pages say. It maps the file, so what is
// missing is a SIGBUS at some later moment, in whatever thread.
#pragma once

#include <string>

struct MDB_env;
struct MDB_txn;

namespace trainfs {

// Why the loaded LMDB must not be used, and what to do. Empty if it has the file format of 0.9.
std::string checkLmdbLibrary();

// What is wrong with DIRECTORY/data.mdb, in words that name it; empty: nothing, or there is no such
// file, or mdb_env_open() will say it.
std::string checkLmdbFile(const std::string& directory);

// LMDB's own assertions, before they end the process, say which environment is damaged.
void nameAssertions(MDB_env* environment);

// Moves the lock table of an environment that has just been opened into anonymous memory. Every
// reader writes to that table, and a write to a mapped file blocks on a frozen file system and
// raises SIGBUS on a failed one. No other process may use the environment meanwhile.
void detachLockTable(const std::string& directory);

// mdb_txn_commit(), but a write that was cut short by a full disk is ENOSPC; LMDB says EIO.
int commitLmdb(MDB_txn* transaction);

// From now on a page of a mapped file that cannot be read (the file was cut off, or the disk
// failed) ends the process with a line on stderr that names the file. So does a bad address, to
// which LMDB follows damaged pages, and abort(3), because it may have written over memory for them:
// then all files are named that it may have been. Before there are threads.
void nameLostPages();

}  // namespace trainfs
