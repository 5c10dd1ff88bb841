"""Draws the benchmarks' charts as SVG: panels in a grid, above one legend and a caption.

Callers give positions in the units of the axes. The same data gives the same file. The background is opaque, so a chart
is legible on light and dark pages. This module has no dependencies, because a unit test and suite-report run it."""
import math
from collections.abc import Iterable, Sequence
from html import escape
from typing import NamedTuple

# The colours of Okabe and Ito, which colour-blind readers can distinguish.
BLUE, GREEN, SKY, RED, ORANGE = "#0072b2", "#009e73", "#56b4e9", "#d55e00", "#e69f00"
BLACK, GREY, LIGHT_GREY = "#000", "#777", "#ddd"
SOLID, DASHED, DOTTED = "none", "6 4", "2 3"
SERVER_COLOURS = {"slotwire": BLUE, "valkey": RED}
LINEAR_STEPS_MAX = 7
# In pixels. The width of a character is an estimate, because the viewer chooses the font.
CHARACTER, ROW, SWATCH, MARGIN, ABOVE_PANEL, BELOW_PANEL = 7, 20, 24, 25, 35, 45

Point = tuple[float, float]


class Style(NamedTuple):
    colour: str
    dashes: str = SOLID
    width: int = 2


class Axis(NamedTuple):
    low: float
    high: float
    ticks: dict[float, str]  # labels by position
    title: str = ""
    is_logarithmic: bool = False

    def share(self, value: float) -> float:
        """Returns 0 for the low end of the axis, and 1 for the high end."""
        if self.is_logarithmic:
            return math.log(value / self.low) / math.log(self.high / self.low)
        return (value - self.low) / (self.high - self.low)


def labelled(ticks: Iterable[float]) -> dict[float, str]:
    return {tick: f"{tick:,.10g}" for tick in ticks}


def linear(values: Sequence[float], title: str = "") -> Axis:
    """Returns an axis with round ticks that covers the values."""
    low, high = min(values), max(values)
    least_step = (high - low or 1) / LINEAR_STEPS_MAX
    power = 10 ** math.floor(math.log10(least_step))
    step = next(factor * power for factor in (1, 2, 5, 10) if factor * power >= least_step)
    first = math.floor(low / step)
    last = max(first + 1, math.ceil(high / step))
    return Axis(first * step, last * step, labelled(i * step for i in range(first, last + 1)), title)


def logarithmic(values: Sequence[float], title: str = "", base: int = 10) -> Axis:
    """Returns an axis that covers the positive values, with a tick at each power of the base."""
    first = math.floor(math.log(min(values), base))
    last = max(first + 1, math.ceil(math.log(max(values), base)))
    return logarithmic_at([base ** power for power in range(first, last + 1)], title)


def logarithmic_at(ticks: Sequence[float], title: str = "") -> Axis:
    """Returns a logarithmic axis that spans the positive ticks, and at least a factor of two."""
    return Axis(min(ticks), max(*ticks, 2 * min(ticks)), labelled(ticks), title, is_logarithmic=True)


def _text(x: float, y: float, content: str, anchor: str = "middle") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(content)}</text>'


def _line(points: Iterable[Point], style: Style) -> str:
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    dashes = "" if style.dashes == SOLID else f' stroke-dasharray="{style.dashes}"'
    return f'<polyline points="{path}" fill="none" stroke="{style.colour}" stroke-width="{style.width}"{dashes}/>'


def _dot(x: float, y: float, colour: str) -> str:
    return f'<circle cx="{x:.1f}" cy="{y:.1f}" r="4" fill="#fff" stroke="{colour}" stroke-width="2"/>'


class Panel:
    """A pair of axes. Later shapes cover earlier ones. A shape with a label appears in the legend."""

    def __init__(self, title: str, x: Axis, y: Axis, width: int = 340, height: int = 260) -> None:
        self.x, self.y, self.width, self.height = x, y, width, height
        self.legend: dict[str, str] = {}  # swatches by label
        self.parts = [_text(width / 2, -14, title), _text(width / 2, height + 36, x.title)]
        for tick, label in x.ticks.items():
            self.parts.append(_text(width * x.share(tick), height + 18, label))
        for tick, label in y.ticks.items():
            self.level(tick, Style(LIGHT_GREY, width=1))
            self.parts.append(_text(-8, height * (1 - y.share(tick)) + 4, label, "end"))

    def _place(self, point: Point) -> Point:
        return self.width * self.x.share(point[0]), self.height * (1 - self.y.share(point[1]))

    def line(self, points: Iterable[Point], style: Style, label: str = "") -> None:
        placed = [self._place(point) for point in points]
        self.parts.append(_dot(*placed[0], style.colour) if len(placed) == 1 else _line(placed, style))
        self.legend[label] = _line([(0, 0), (SWATCH, 0)], style)

    def level(self, y: float, style: Style, label: str = "") -> None:
        self.line([(self.x.low, y), (self.x.high, y)], style, label)

    def upright(self, x: float, style: Style, label: str = "") -> None:
        self.line([(x, self.y.low), (x, self.y.high)], style, label)

    def dots(self, points: Iterable[Point], colour: str, label: str = "") -> None:
        self.parts += [_dot(*self._place(point), colour) for point in points]
        self.legend[label] = _dot(SWATCH / 2, 0, colour)

    def bar(self, corners: tuple[Point, Point], colour: str, label: str = "", tooltip: str = "") -> None:
        xs, ys = zip(*map(self._place, corners))
        (left, right), (top, bottom) = sorted(xs), sorted(ys)
        title = f"<title>{escape(tooltip)}</title>" if tooltip else ""
        self.parts.append(f'<rect x="{left:.1f}" y="{top:.1f}" width="{right - left:.1f}" height="{bottom - top:.1f}" '
                          f'fill="{colour}">{title}</rect>')
        self.legend[label] = _line([(0, 0), (SWATCH, 0)], Style(colour, width=10))

    def note(self, point: Point, content: str) -> None:
        """Writes text to the right of the point."""
        x, y = self._place(point)
        self.parts.append(_text(x + 4, y + 4, content, "start"))


def _group(x: float, y: float, parts: list[str]) -> str:
    return "\n".join([f'<g transform="translate({x} {y})">', *parts, "</g>"])


def svg(panels: Sequence[Panel], caption: str = "", columns: int = 3) -> str:
    """Returns the document, in ASCII. The panels have equal sizes."""
    left = MARGIN + CHARACTER * max(len(label) for panel in panels for label in panel.y.ticks.values())
    cell_width, cell_height = left + panels[0].width + MARGIN, ABOVE_PANEL + panels[0].height + BELOW_PANEL
    width = max(cell_width * min(columns, len(panels)), left + CHARACTER * len(caption))
    parts = [_group(left + i % columns * cell_width, ABOVE_PANEL + i // columns * cell_height, panel.parts)
             for i, panel in enumerate(panels)]
    x, y = left, math.ceil(len(panels) / columns) * cell_height + ROW // 2
    legend = {label: swatch for panel in panels for label, swatch in panel.legend.items() if label}
    for label, swatch in legend.items():
        entry_width = SWATCH + CHARACTER * len(label) + MARGIN
        if x + entry_width > width:
            x, y = left, y + ROW
        parts.append(_group(x, y, [swatch, _text(SWATCH + 6, 4, label, "start")]))
        x += entry_width
    if caption:
        y += ROW
        parts.append(_text(left, y + 4, caption, "start"))
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{y + ROW}" font-family="sans-serif" font-size="12">'
    document = "\n".join([head, '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])
    return document.encode("ascii", "xmlcharrefreplace").decode()
