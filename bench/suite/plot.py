"""Draws the ratios of all cases as SVG."""
import math
from html import escape
from typing import NamedTuple

from bench.memory.hit_ratio.plot import STYLES, line, text

LEFT, TOP, WIDTH, HEIGHT = 50, 35, 790, 280
FASTER_COLOUR, SLOWER_COLOUR = STYLES[2][0], STYLES[4][0]  # light enough to show the whiskers


class Spread(NamedTuple):
    median: float
    low: float
    high: float

    def format(self, spec: str) -> str:
        return f"{self.median:{spec}} ({self.low:{spec}}-{self.high:{spec}})"


def svg(title: str, ratios: dict[str, Spread], mean: Spread) -> str:
    """Draws a bar and a whisker for each case, in ascending order on a logarithmic axis. A bar's tooltip names its case."""
    names = sorted(ratios, key=ratios.__getitem__)
    low = min(-1, math.floor(math.log2(min(ratio.low for ratio in ratios.values()))))
    high = max(1, math.ceil(math.log2(max(ratio.high for ratio in ratios.values()))))
    step = WIDTH / len(names)

    def y_of(ratio: float) -> float:
        return TOP + HEIGHT * (high - math.log2(ratio)) / (high - low)

    caption = f"{len(names)} cases of redis/redis-benchmarks-specification. Bars: median of the rounds. Whiskers: lowest and highest."
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + WIDTH + 20}" height="{TOP + HEIGHT + 35}" '
             'font-family="sans-serif" font-size="12">', '<rect width="100%" height="100%" fill="#fff"/>',
             text(LEFT + WIDTH / 2, TOP - 14, title), text(LEFT + WIDTH / 2, TOP + HEIGHT + 22, caption),
             f'<rect x="{LEFT}" y="{y_of(mean.high):.1f}" width="{WIDTH}" height="{y_of(mean.low) - y_of(mean.high):.1f}" fill="#eee"/>']
    for power in range(low, high + 1):
        y = y_of(2 ** power)
        parts += [line([(LEFT, y), (LEFT + WIDTH, y)], "#ddd" if power else "#000", width=1), text(LEFT - 8, y + 4, f"{2 ** power:g}", "end")]
    for i, name in enumerate(names):
        ratio, left, width = ratios[name], LEFT + i * step, step * 0.8
        top, bottom = sorted((y_of(1), y_of(ratio.median)))
        parts += [f'<rect x="{left:.1f}" y="{top:.1f}" width="{width:.1f}" height="{bottom - top:.1f}" '
                  f'fill="{FASTER_COLOUR if ratio.median >= 1 else SLOWER_COLOUR}"><title>{escape(name)} {ratio.format(".2f")}</title></rect>',
                  line([(left + width / 2, y_of(ratio.low)), (left + width / 2, y_of(ratio.high))], "#333", width=1)]
    parts += [line([(LEFT, y_of(mean.median)), (LEFT + WIDTH, y_of(mean.median))], "#000", "6 4", 1),
              text(LEFT + 4, y_of(mean.high) - 5, f"geometric mean {mean.format('.2f')}", "start")]
    return "\n".join([*parts, "</svg>\n"])
