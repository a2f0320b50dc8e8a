// Serves the calls of a DataClient that name whole encoded objects, from their fragments. Other
// pieces of such a call pass through. Thread-safe. Design: docs/design/parity.md, "Reads".
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <vector>

#include "client/oss/data_client.h"
#include "client/oss/parity/degraded_reads.h"
#include "client/oss/parity/encoded_call.h"
#include "client/oss/parity/fragment_source.h"
#include "client/oss/parity/unit_read.h"

namespace trainfs::client {

class EncodedObjects {
 public:
  // The source must complete all requests before this is destroyed.
  EncodedObjects(FragmentSource& source, const DataClientOptions& options);

  static bool isWhole(const ObjectRef& object) {
    return isWholeEncoded(object.object, object.chain);
  }
  template <typename Piece>
  static bool isWhole(const Piece& piece) {
    return isWholeEncoded(piece.extent.object, piece.extent.chain);
  }
  template <typename Piece>
  static bool isAmong(const std::vector<Piece>& pieces) {
    return std::ranges::any_of(pieces, [](const Piece& piece) { return isWhole(piece); });
  }

  // As in DataClient.
  void read(std::vector<ReadPiece> pieces, DataClient::Completion done, Unwanted unwanted);
  void checksums(std::vector<SearchPiece> pieces, DataClient::ChecksumCompletion done,
                 Unwanted unwanted);
  void seek(std::vector<SearchPiece> pieces, Sought sought, DataClient::SeekCompletion done);
  void stat(std::vector<ObjectRef> objects, bool evicts, DataClient::StatCompletion done);
  void withdraw() { degraded_.withdraw(); }

 private:
  EncodedCallPtr newCall(DataClient::Completion done, Unwanted unwanted) const;
  void cutIntoUnits(const EncodedCallPtr& call, const ReadPiece& piece,
                    std::vector<UnitPiece>& direct);
  void readDirectly(const EncodedCallPtr& call, std::vector<UnitPiece> units);
  template <typename Value, typename Piece, typename Query, typename Pass>
  void answerEach(std::vector<Piece> pieces, std::function<void(Result<std::vector<Value>>)> done,
                  Unwanted unwanted, Query query, Pass pass);

  FragmentSource& source_;
  const std::optional<std::chrono::milliseconds> softTimeout_;
  DegradedReads degraded_;
};

}  // namespace trainfs::client
