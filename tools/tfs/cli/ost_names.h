// OSTs as Lustre's commands name them. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace trainfs::tfs {

// Adds the indexes that a word names: OST0003, trainfs-OST0003, trainfs-OST0003_UUID, or several at
// once, OST[0-a/2,10]: from 0 to a, each second one, and 10. Indexes are hexadecimal, as in names.
// Returns what is wrong, in words for the user; empty if nothing is.
std::string parseOstNames(const std::string& word, const std::string& fsname,
                          std::vector<uint32_t>& osts);

// The same for words that may also be decimal indexes.
std::string parseOsts(const std::vector<std::string>& words, const std::string& fsname,
                      std::vector<uint32_t>& osts);
std::string parseOneOst(const std::string& word, const std::string& fsname, uint32_t& ost);

// Removes the paths and mount sources from the end of `words`, and returns them.
std::vector<std::string> takePlaces(std::vector<std::string>& words);

}  // namespace trainfs::tfs
