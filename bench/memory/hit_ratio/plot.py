"""Draws hit ratio over maxmemory as SVG, with one panel per trace."""
import math
from html import escape

Curves = dict[str, list[float]]  # hit ratios by series, one per size

WIDTH, HEIGHT, LEFT, TOP, GAP, LEGEND = 340, 260, 55, 35, 70, 115
# Colour and dash pattern, in the order of the series.
STYLES = (("#0072b2", ""), ("#009e73", ""), ("#56b4e9", ""), ("#d55e00", ""), ("#e69f00", ""), ("#000", "6 4"),
          ("#777", "2 3"))


def text(x: float, y: float, content: str, anchor: str = "middle") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(content)}</text>'


def line(points: list[tuple[float, float]], colour: str, dashes: str = "", width: int = 2) -> str:
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return (f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="{width}" '
            f'stroke-dasharray="{dashes or "none"}"/>')


def panel(left: int, title: str, sizes_kib: list[int], curves: Curves) -> list[str]:
    ratios = [ratio for curve in curves.values() for ratio in curve]
    low, high = math.floor(min(ratios) * 10), math.floor(max(ratios) * 10) + 1
    span = math.log(sizes_kib[-1] / sizes_kib[0]) or 1
    xs = [left + WIDTH * math.log(size / sizes_kib[0]) / span for size in sizes_kib]

    def y_of(ratio: float) -> float:
        return TOP + HEIGHT * (high - ratio * 10) / (high - low)

    parts = [text(left + WIDTH / 2, TOP - 14, f"Hit ratio: {title}"),
             text(left + WIDTH / 2, TOP + HEIGHT + 36, "maxmemory (KiB)")]
    for tenth in range(low, high + 1):
        y = y_of(tenth / 10)
        parts += [line([(left, y), (left + WIDTH, y)], "#ddd", width=1), text(left - 8, y + 4, f"{tenth / 10:.1f}", "end")]
    parts += [text(x, TOP + HEIGHT + 18, f"{size:,}") for x, size in zip(xs, sizes_kib)]
    return parts + [line(list(zip(xs, map(y_of, curve))), *style) for curve, style in zip(curves.values(), STYLES)]


def svg(results: list[tuple[str, Curves]], sizes_kib: list[int], credit: str) -> str:
    width, bottom = LEFT + max(2, len(results)) * (WIDTH + GAP) - GAP // 2, TOP + HEIGHT + LEGEND
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{bottom + 15}" font-family="sans-serif" '
             'font-size="12">', '<rect width="100%" height="100%" fill="#fff"/>']
    for i, (title, curves) in enumerate(results):
        parts += panel(LEFT + i * (WIDTH + GAP), title, sizes_kib, curves)
    for i, (name, style) in enumerate(zip(results[0][1], STYLES)):
        x, y = LEFT + i % 4 * 190, TOP + HEIGHT + 62 + i // 4 * 20
        parts += [line([(x, y), (x + 24, y)], *style), text(x + 30, y + 4, name, "start")]
    return "\n".join(parts + [text(LEFT, bottom, credit, "start"), "</svg>\n"])
