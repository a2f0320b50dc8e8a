// What tfs index parses: tar files and JSONL files. It reads only forward, and inside the file.
#include "pack/corpus_scan.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::tfs::pack;

namespace {

// Gives each block that looks like a header its checksum, so that mutations get past that check.
std::string withTarChecksums(std::string tar) {
  for (size_t at = 0; at + kTarBlockBytes <= tar.size(); at += kTarBlockBytes) {
    if (tar.compare(at + 257, 5, "ustar") != 0) continue;
    tar.replace(at + 148, 8, 8, ' ');
    unsigned checksum = 0;
    for (const unsigned char byte : tar.substr(at, kTarBlockBytes)) checksum += byte;
    for (size_t digit = 6; digit-- > 0; checksum /= 8)
      tar[at + 148 + digit] = static_cast<char>('0' + (checksum % 8));
  }
  return tar;
}

std::string tarEntry(const std::string& key, char kind, std::string data) {
  std::string header = tarHeader({.key = key, .type = "txt", .storedBytes = data.size()});
  header[header.size() - kTarBlockBytes + 156] = kind;
  data.resize(paddedSize(data.size()));
  return header + data;
}

void scanCorpus(decltype(&scanTar) scan, std::string_view content) {
  uint64_t lastOffset = 0, bodyBytes = 0;
  const auto read = [&](uint64_t offset, size_t length) {
    fuzz::require(offset >= lastOffset && length <= kPieceBytes &&
                  offset + length <= content.size());
    lastOffset = offset;
    return content.substr(offset, length);
  };
  try {
    const auto count = [&](std::string_view piece) { bodyBytes += piece.size(); };
    const uint64_t samples = scan({content.size(), read}, count).samples;
    fuzz::require(bodyBytes >= 24 * samples);
  } catch (const tfs::Failure& failure) {
    fuzz::require(failure.code == EBADMSG || failure.code == EFBIG);
  }
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  const std::string end(kTarEndBytes, '\0');
  return {"\xEF\xBB\xBF{\"a\": NaN}\r\n\n[\"\\ud83d\", -Infinity]",
          tarEntry("a", '0', "one") + tarEntry(std::string(120, 'n'), '0', "two") + end,
          tarEntry("pax", 'x', "14 path=b.txt\n10 size=3\n") + tarEntry("a", '0', "one") + end};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(fuzz::text(data, size));
  scanCorpus(scanJsonLines, text);
  scanCorpus(scanTar, withTarChecksums(text));
  return 0;
}
