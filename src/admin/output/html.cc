#include "admin/output/html.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>

#include "base/escape.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kStyle = R"(
:root { color-scheme: light dark; --page: #f3f4f6; --card: #fff; --text: #1c2330; --dim: #5b6575; --line: #dde1e7;
  --s0: #2563eb; --s1: #d9730d; --s2: #7c3aed; --ok: #17803d; --warn: #b45309; --bad: #c62828; }
@media (prefers-color-scheme: dark) { :root { --page: #12161d; --card: #1c222c; --text: #e5e9f0; --dim: #9aa4b5;
  --line: #323b49; --s0: #60a5fa; --s1: #fb923c; --s2: #c4a5fd; --ok: #4ade80; --warn: #fbbf24; --bad: #f87171; } }
body { margin: 0 auto; max-width: 1280px; padding: 16px; background: var(--page); color: var(--text);
  font: 14px/1.45 system-ui, sans-serif; }
h1 { font-size: 22px; margin: 0; overflow-wrap: anywhere; }
h2 { font-size: 15px; margin: 0 0 8px; }
p { margin: 4px 0; }
main { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 480px), 1fr)); gap: 12px; margin-top: 12px; }
section { background: var(--card); border: 1px solid var(--line); border-radius: 8px; padding: 12px 14px; overflow-x: auto; }
.wide { grid-column: 1 / -1; }
.dim, th { color: var(--dim); }
table { border-collapse: collapse; width: 100%; }
th { font-weight: 500; }
th, td { padding: 4px 8px; text-align: left; vertical-align: top; overflow-wrap: anywhere; }
td { border-top: 1px solid var(--line); }
.r { text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums; }
td:first-child { min-width: 7em; }
.name { display: block; min-width: 10em; }
.prose { min-width: min(34em, 36vw); }
.figures + table, p + table { margin-top: 8px; }
code { font-size: 12px; }
.bar { display: block; min-width: 70px; height: 8px; margin: 6px 0; border-radius: 4px; background: var(--line); overflow: hidden; }
.bar span { display: block; height: 100%; background: var(--s0); }
.figures, .flow { display: flex; flex-wrap: wrap; gap: 8px; }
.figures { gap: 8px 36px; }
.figures b { display: block; font-size: 20px; }
.ok { color: var(--ok); } .warn { color: var(--warn); } .bad { color: var(--bad); }
.box { border: 1px solid var(--line); border-radius: 6px; padding: 6px 8px; }
.tile { border: 2px solid; border-radius: 6px; padding: 3px 6px; font-size: 12px; }
.tile .bar { margin: 3px 0; } .tile .bar span { background: currentColor; }
svg { width: 100%; height: auto; } svg text { fill: var(--dim); font-size: 12px; }
svg line { stroke: var(--line); }
svg path { fill: none; stroke: currentColor; stroke-width: 2; stroke-linecap: round; stroke-linejoin: round; }
.s0 { color: var(--s0); } .s1 { color: var(--s1); } .s2 { color: var(--s2); }
.legend span { margin-right: 16px; }
)";

constexpr double kChartWidth = 600, kChartHeight = 190;
constexpr double kPlotLeft = 92, kPlotRight = 592, kPlotTop = 10, kPlotBottom = 166;

std::string coordinate(double value) {
  return fmt::format("{:.1f}", value);
}

// The top of the y axis: four steps of a round size.
double axisTop(const Chart& chart) {
  double most = chart.isBinary ? 1024 : 1e-3;
  for (const auto& series : chart.series)
    for (const auto& [x, y] : series.points)
      if (std::isfinite(y)) most = std::max(most, y);
  if (chart.isBinary) return std::exp2(std::ceil(std::log2(most)));
  const double unit = std::pow(10, std::floor(std::log10(most / 4)));
  for (const double step : {1.0, 2.0, 2.5, 5.0})
    if (4 * step * unit >= most) return 4 * step * unit;
  return 40 * unit;
}

Html chartAxes(const Chart& chart, double top) {
  Html axes;
  for (int step = 0; step <= 4; ++step) {
    const double y = kPlotBottom - ((kPlotBottom - kPlotTop) * step / 4);
    axes += Html::element("line", {{"x1", coordinate(kPlotLeft)},
                                   {"x2", coordinate(kPlotRight)},
                                   {"y1", coordinate(y)},
                                   {"y2", coordinate(y)}});
    axes += Html::element(
        "text",
        {{"x", coordinate(kPlotLeft - 6)}, {"y", coordinate(y + 4)}, {"text-anchor", "end"}},
        chart.formatY(top * step / 4));
    const char* anchor = step == 0 ? "start" : (step == 4 ? "end" : "middle");
    axes += Html::element("text",
                          {{"x", coordinate(kPlotLeft + ((kPlotRight - kPlotLeft) * step / 4))},
                           {"y", coordinate(kChartHeight - 6)},
                           {"text-anchor", anchor}},
                          chart.formatX(chart.firstX + ((chart.lastX - chart.firstX) * step / 4)));
  }
  return axes;
}

// A point on its own shows as a dot.
std::string chartPath(const Chart& chart, const ChartSeries& series, double top) {
  std::string path;
  bool isDrawing = false;
  for (const auto& [x, y] : series.points) {
    if (!std::isfinite(y) || x < chart.firstX) {
      isDrawing = false;
      continue;
    }
    const double across = (x - chart.firstX) / std::max(chart.lastX - chart.firstX, 1e-9);
    path += fmt::format("{}{:.1f} {:.1f}{}", isDrawing ? "L" : "M",
                        kPlotLeft + ((kPlotRight - kPlotLeft) * std::min(across, 1.0)),
                        kPlotBottom - ((kPlotBottom - kPlotTop) * y / top), isDrawing ? "" : "h0");
    isDrawing = true;
  }
  return path;
}

}  // namespace

Html::Html(std::string_view text) {
  for (const char byte : escapeText(text)) {
    if (std::string_view("&<>\"'").find(byte) == std::string_view::npos)
      markup_ += byte;
    else
      markup_ += fmt::format("&#{};", static_cast<int>(byte));
  }
}

Html Html::element(const char* name, Attributes attributes, const Html& content) {
  Html all;
  all.markup_ = std::string("<") + name;
  for (const auto& each : attributes)
    all.markup_ += fmt::format(" {}=\"{}\"", each.name, Html(each.value).markup_);
  all.markup_ += fmt::format(">{}</{}>", content.markup_, name);
  return all;
}

std::string Html::page(std::string_view title, const Html& body, int refreshSeconds) {
  return fmt::format(
      "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n"
      "<meta http-equiv=\"Content-Security-Policy\" content=\"{}\">\n"
      "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">{}\n"
      "<link rel=\"icon\" href=\"data:,\"><title>{}</title><style>{}</style></head>\n"
      "<body>{}</body></html>\n",
      kContentSecurityPolicy,
      refreshSeconds == 0
          ? ""
          : fmt::format("<meta http-equiv=\"refresh\" content=\"{}\">", refreshSeconds),
      Html(title).markup_, kStyle, body.markup_);
}

Html htmlSection(const char* id, std::string_view title, const Html& content, bool wide) {
  return Html::element("section", {{"id", id}, {"class", wide ? "wide" : ""}},
                       Html::element("h2", title) + content);
}

Html htmlTable(const std::vector<std::vector<Html>>& rows, const std::string& alignment) {
  Html table;
  for (const auto& row : rows) {
    Html cells;
    for (size_t i = 0; i < row.size(); ++i)
      cells +=
          Html::element(table.isEmpty() ? "th" : "td", {{"class", alignment.substr(i, 1)}}, row[i]);
    table += Html::element("tr", cells);
  }
  return Html::element("table", table);
}

Html htmlBar(double share) {
  const auto width = fmt::format("width:{:.1f}%", 100 * std::clamp(share, 0.0, 1.0));
  return Html::element("span", {{"class", "bar"}}, Html::element("span", {{"style", width}}));
}

Html htmlFigures(const std::vector<std::pair<std::string, std::string>>& figures) {
  Html all;
  for (const auto& [figure, caption] : figures)
    all += Html::element(
        "div", Html::element("b", figure) + Html::element("span", {{"class", "dim"}}, caption));
  return Html::element("div", {{"class", "figures"}}, all);
}

Html htmlChart(const Chart& chart) {
  const double top = axisTop(chart);
  Html drawing = chartAxes(chart, top), legend;
  for (size_t i = 0; i < chart.series.size(); ++i) {
    const std::string colour = fmt::format("s{}", i);
    drawing +=
        Html::element("path", {{"class", colour}, {"d", chartPath(chart, chart.series[i], top)}});
    legend += Html::element("span", {{"class", colour}}, "\u25cf " + chart.series[i].name);
  }
  return Html::element("svg",
                       {{"viewBox", fmt::format("0 0 {} {}", kChartWidth, kChartHeight)},
                        {"role", "img"},
                        {"aria-label", chart.title}},
                       drawing) +
         Html::element("p", {{"class", "legend"}}, legend);
}

}  // namespace trainfs::tfs
