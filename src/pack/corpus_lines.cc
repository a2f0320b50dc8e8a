// The samples of a JSONL file.
#include <algorithm>

#include "pack/corpus_scan.h"
#include "pack/jsonl_rows.h"

namespace trainfs::tfs::pack {

ScannedCorpus scanJsonLines(const CorpusInput& input, const PieceSink& body) {
  JsonlSplitter splitter;
  uint64_t samples = 0;
  bool isSingleArray = false;
  const auto takeRows = [&] {
    std::string rows;
    while (const auto row = splitter.next()) {
      if (!isJsonRow(row->text)) {
        const char* cause = jsonlFaultCause(row->text, samples == 0);
        throw Failure(EBADMSG, "line " + std::to_string(row->line) +
                                   ": it is not one JSON value in UTF-8; " +
                                   (cause != nullptr ? cause : "correct or remove the line"));
      }
      isSingleArray = samples == 0 && row->text.starts_with('[');
      appendLineRow(rows, samples++, row->line, row->offsetBytes, row->text);
    }
    body(rows);
  };
  for (uint64_t done = 0; done < input.sizeBytes; done += kPieceBytes) {
    splitter.add(input.read(done, std::min<uint64_t>(kPieceBytes, input.sizeBytes - done)));
    takeRows();
  }
  splitter.finish();
  takeRows();
  return {.samples = samples, .isSingleArray = isSingleArray};
}

}  // namespace trainfs::tfs::pack
