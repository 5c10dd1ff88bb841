"""Draws the ratios of all cases as SVG."""
from typing import NamedTuple

from bench.lib import chart

WIDTH, HEIGHT = 790, 280
BAR = 0.8  # a bar's share of its column
FASTER_COLOUR, SLOWER_COLOUR = chart.SKY, chart.ORANGE  # light enough to show the whiskers
MEAN_COLOUR = "#00000012"  # translucent
WHISKER = chart.Style("#333", width=1)


class Spread(NamedTuple):
    median: float
    low: float
    high: float

    def format(self, spec: str) -> str:
        return f"{self.median:{spec}} ({self.low:{spec}}-{self.high:{spec}})"


def svg(title: str, ratios: dict[str, Spread], mean: Spread) -> str:
    """Draws a bar and a whisker for each case, in ascending order on a logarithmic axis. A bar's tooltip names its case,
    which lets the plot serve as the file CASES."""
    names = sorted(ratios, key=ratios.__getitem__)
    caption = f"{len(names)} cases of redis/redis-benchmarks-specification. Bars: median of the rounds. Whiskers: lowest and highest."
    ratio_axis = chart.logarithmic([0.5, 2, *(value for ratio in ratios.values() for value in ratio)], base=2)
    panel = chart.Panel(title, chart.Axis(0, len(names), {}, caption), ratio_axis, WIDTH, HEIGHT)
    panel.bar(((0, mean.low), (len(names), mean.high)), MEAN_COLOUR)
    panel.level(1, chart.Style(chart.BLACK, width=1))
    for i, name in enumerate(names):
        ratio, middle = ratios[name], i + BAR / 2
        colour = FASTER_COLOUR if ratio.median >= 1 else SLOWER_COLOUR
        panel.bar(((i, 1), (i + BAR, ratio.median)), colour, tooltip=f"{name} {ratio.format('.2f')}")
        panel.line([(middle, ratio.low), (middle, ratio.high)], WHISKER)
    panel.level(mean.median, chart.Style(chart.BLACK, chart.DASHED, 1), f"geometric mean {mean.format('.2f')}")
    return chart.svg([panel])
