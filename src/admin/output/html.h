// Builds self-contained HTML pages without scripts. A string can get into a page only escaped, so
// names of files and jobs stay text. Pure.
#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace trainfs::tfs {

class Html {
 public:
  struct Attribute {
    const char* name;
    std::string value;
  };
  using Attributes = std::initializer_list<Attribute>;

  Html() = default;
  Html(std::string_view text);
  Html(const std::string& text) : Html(std::string_view(text)) {}
  Html(const char* text) : Html(std::string_view(text)) {}

  static Html element(const char* name, Attributes attributes, const Html& content = {});
  static Html element(const char* name, const Html& content) { return element(name, {}, content); }
  // The whole document. With `refreshSeconds`, the browser reloads it.
  static std::string page(std::string_view title, const Html& body, int refreshSeconds = 0);

  Html& operator+=(const Html& more) {
    markup_ += more.markup_;
    return *this;
  }
  friend Html operator+(Html first, const Html& second) { return first += second; }
  bool isEmpty() const { return markup_.empty(); }

 private:
  std::string markup_;
};

// Also for the header of that name.
inline constexpr const char* kContentSecurityPolicy =
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; "
    "form-action 'none'";

// `wide` sections take a whole row of the page.
Html htmlSection(const char* id, std::string_view title, const Html& content, bool wide = false);
// The first row is the header. `alignment` has an 'l' or an 'r' for each column.
Html htmlTable(const std::vector<std::vector<Html>>& rows, const std::string& alignment);
Html htmlBar(double share);
// Large figures, each above its caption.
Html htmlFigures(const std::vector<std::pair<std::string, std::string>>& figures);

struct ChartSeries {
  std::string name;
  std::vector<std::pair<double, double>> points;  // by ascending x; a NaN for y leaves a gap
};
struct Chart {
  std::string title;
  double firstX = 0, lastX = 0;
  std::function<std::string(double)> formatX, formatY;
  bool isBinary = false;  // y is in bytes
  std::vector<ChartSeries> series = {};
};
Html htmlChart(const Chart& chart);

}  // namespace trainfs::tfs
