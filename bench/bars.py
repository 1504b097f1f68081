"""Bars: draws figures of dui beside those of a peer as SVG. Each panel has one linear scale from zero."""

import html
from collections.abc import Callable, Iterator

from tests.harness.result import Figure

# The figures of each panel by its title, and then by the label of their row.
Panels = dict[str, dict[str, Figure]]
WIDTH, LABELS, TOP, ROW, BAR, NUMBERS = 880, 215, 78, 36, 13, 62
OURS, THEIRS, INK = "#2b7bd6", "#b4b9c0", "#1f2328"


def text(x: float, y: float, words: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{html.escape(words)}</text>'


def box(x: float, y: float, width: float, height: float, colour: str) -> str:
    return f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height}" fill="{colour}"/>'


def panel(left: float, width: float, rows: list[Figure | None], number: Callable[[float], str]) -> Iterator[str]:
    bars = [(TOP + row * ROW + 4 + side * (BAR + 2), samples, colour) for row, figure in enumerate(rows) if figure
            for side, (samples, colour) in enumerate([(figure.ours, OURS), (figure.theirs, THEIRS)]) if samples]
    scale = (width - NUMBERS) / (max(samples.highest for _, samples, _ in bars) or 1)
    for y, samples, colour in bars:
        yield box(left, y, samples.median * scale, BAR, colour)
        yield box(left + samples.lowest * scale, y + BAR // 2, (samples.highest - samples.lowest) * scale, 1, INK)
        yield text(left + samples.highest * scale + 4, y + BAR - 2, number(samples.median), 'font-size="11"')


def chart(title: str, peer: str, panels: Panels, number: Callable[[float], str]) -> str:
    labels = list(dict.fromkeys(label for figures in panels.values() for label in figures))
    height, width = TOP + ROW * len(labels) + 8, (WIDTH - LABELS) / len(panels)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        f'font-family="sans-serif" font-size="12" fill="{INK}">',
        box(0, 0, WIDTH, height, "#fff"), text(10, 24, title, 'font-size="16" font-weight="bold"'),
        box(WIDTH - 290, 13, BAR, BAR, OURS), text(WIDTH - 272, 24, "dui"),
        box(WIDTH - 235, 13, BAR, BAR, THEIRS), text(WIDTH - 217, 24, peer),
        box(WIDTH - 170, 19, 20, 1, INK), text(WIDTH - 145, 24, "range of the samples"),
    ]
    for row, label in enumerate(labels):
        if row % 2 == 0:
            parts.append(box(0, TOP + row * ROW, WIDTH, ROW, "#f4f6f8"))
        parts.append(text(10, TOP + row * ROW + 22, label))
    for column, (heading, figures) in enumerate(panels.items()):
        left, first = LABELS + column * width, next(iter(figures.values()))
        parts += [text(left, TOP - 24, f"{heading} ({first.unit})", 'font-weight="bold"'),
                  text(left, TOP - 9, f"{'more' if first.more_is_better else 'less'} is better", 'font-size="11"'),
                  *panel(left, width, [figures.get(label) for label in labels], number)]
    return "\n".join([*parts, "</svg>\n"])
