//! Table: prints human-readable tables that fit the width of the terminal.
//!
//! Names, ids and numbers are never truncated, because users compare and copy them. Long values,
//! such as the value of an entry, may be truncated. Sentences are wrapped. If the terminal is still
//! too narrow, each row is printed on several lines. In a pipe, a row is one whole line.

use crate::text::{Paint, Text, cut, escape, width, wrap};

/// The layout of human-readable output.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    /// The maximum width of a line. A line can be wider if it has cells that must not be truncated.
    pub(crate) columns: usize,
    pub(crate) colour: bool,
    /// Whether each row is printed on several lines if the table is too wide. This is `false` for a
    /// pipe, because the reading program might expect one line for each row.
    pub(crate) folds: bool,
}

/// The text of a table cell, its colour, and how the text can be shortened.
#[derive(Clone, Debug)]
pub(crate) struct Cell {
    text: String,
    paint: Paint,
    fit: Fit,
}

/// What happens if a text is too long.
#[derive(Clone, Copy, Debug)]
enum Fit {
    Whole,
    Cut,
    Wrapped,
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::painted(text, Paint::Plain)
    }
}

impl Cell {
    pub(crate) fn painted(text: impl Into<String>, paint: Paint) -> Self {
        let text = escape(&text.into());
        let fit = Fit::Whole;
        Self { text, paint, fit }
    }

    /// A cell with a value. The value is truncated if the column is too narrow.
    pub(crate) fn value(text: impl Into<String>) -> Self {
        let fit = Fit::Cut;
        Self {
            fit,
            ..Self::from(text)
        }
    }

    /// A cell with sentences. They are wrapped if the column is too narrow.
    pub(crate) fn prose(text: impl Into<String>) -> Self {
        let fit = Fit::Wrapped;
        Self {
            fit,
            ..Self::from(text)
        }
    }

    /// The minimum width that the cell needs, in terminal columns.
    fn columns_min(&self) -> usize {
        let whole = width(&self.text);
        match self.fit {
            Fit::Whole => whole,
            Fit::Cut => whole.min(VALUE_COLUMNS_MIN),
            Fit::Wrapped => whole.min(PROSE_COLUMNS_MIN),
        }
    }

    /// Splits the text of the cell into lines of at most this many columns.
    fn fitted(&self, columns: usize) -> Vec<String> {
        match self.fit {
            Fit::Whole => vec![self.text.clone()],
            Fit::Cut => vec![cut(&self.text, columns)],
            Fit::Wrapped => wrap(&self.text, columns),
        }
    }
}

/// The width of a pipe.
pub(crate) const ENDLESS: usize = usize::MAX;
/// In a pipe, a wider cell does not widen its column. Else one large value would pad every row.
const ALIGNED_COLUMNS_MAX: usize = 80;
/// The number of spaces between two columns.
const GAP: usize = 2;
/// The minimum width of a column with values. In a narrower column, a truncated value
/// would be useless.
const VALUE_COLUMNS_MIN: usize = 8;
/// The minimum width of a column with sentences. In a narrower column, each line would
/// have only one word.
const PROSE_COLUMNS_MIN: usize = 24;

/// A table with a heading.
pub(crate) struct Table {
    rows: Vec<Vec<Cell>>,
}

impl Table {
    /// Creates a table with this heading.
    pub(crate) fn new(heading: &[&str]) -> Self {
        let heading = heading.iter().map(|text| Cell::painted(*text, Paint::Bold));
        Self {
            rows: vec![heading.collect()],
        }
    }

    /// Adds a row. It must have as many cells as the heading.
    pub(crate) fn row(&mut self, cells: Vec<Cell>) {
        assert_eq!(
            cells.len(),
            self.rows[0].len(),
            "a row has a cell for every column"
        );
        self.rows.push(cells);
    }

    /// The table as text. If the table is too wide, the widest columns are narrowed first. Only
    /// columns whose text may be truncated or wrapped are narrowed.
    pub(crate) fn render(&self, layout: Layout) -> Text {
        let widths = self.widths(layout.columns);
        if layout.folds && self.rows.len() > 1 && sum(&widths) > layout.columns {
            return self.folded(layout);
        }
        let rows = self.rows.iter();
        rows.map(|row| lines(row, &widths, layout)).collect()
    }

    fn widths(&self, columns: usize) -> Vec<usize> {
        let count = self.rows[0].len();
        let (mut widths, mut least) = (vec![0; count], vec![0; count]);
        for row in &self.rows {
            for (column, cell) in row.iter().enumerate() {
                let whole = width(&cell.text);
                if columns != ENDLESS || whole <= ALIGNED_COLUMNS_MAX {
                    widths[column] = whole.max(widths[column]);
                }
                least[column] = cell.columns_min().max(least[column]);
            }
        }
        while sum(&widths) > columns {
            let yielding = (0..count).filter(|column| widths[*column] > least[*column]);
            let Some(widest) = yielding.max_by_key(|column| widths[*column]) else {
                break;
            };
            widths[widest] -= 1;
        }
        widths
    }

    /// The table as text, with several lines for each row.
    fn folded(&self, layout: Layout) -> Text {
        let (heading, rows) = (&self.rows[0], &self.rows[1..]);
        let mut text = Text::default();
        for (number, row) in rows.iter().enumerate() {
            if number > 0 {
                text.push(Text::line(""));
            }
            let mut record = Record::default();
            for (label, cell) in heading.iter().zip(row) {
                record.field(&label.text.to_lowercase(), cell.clone());
            }
            text.push(record.render(layout));
        }
        text
    }
}

/// A list of labelled fields, printed with one line for each field.
#[derive(Default)]
pub(crate) struct Record(Vec<[Cell; 2]>);

impl Record {
    pub(crate) fn field(&mut self, label: &str, cell: impl Into<Cell>) {
        self.0
            .push([Cell::painted(label, Paint::Bold), cell.into()]);
    }

    pub(crate) fn render(&self, layout: Layout) -> Text {
        let labels = self.0.iter().map(|[label, _]| width(&label.text));
        let labels = labels.max().unwrap_or(0);
        let rest = layout.columns.saturating_sub(labels + GAP);
        let widths = [labels, rest.max(VALUE_COLUMNS_MIN)];
        let fields = self.0.iter();
        fields.map(|field| lines(field, &widths, layout)).collect()
    }
}

/// The width of a line whose columns have these widths.
fn sum(widths: &[usize]) -> usize {
    widths.iter().sum::<usize>() + GAP * widths.len().saturating_sub(1)
}

/// Renders one row. The result has several lines if the text of a cell is wrapped.
fn lines(row: &[Cell], widths: &[usize], layout: Layout) -> Text {
    let both = row.iter().zip(widths);
    let cells: Vec<_> = both
        .map(|(cell, columns)| match layout.columns {
            ENDLESS => vec![cell.text.clone()],
            _ => cell.fitted(*columns),
        })
        .collect();
    let count = cells.iter().map(Vec::len).max().unwrap_or(0);
    let line = |number: usize| {
        let mut parts = Vec::new();
        let mut gap = 0;
        for ((cell, fitted), columns) in row.iter().zip(&cells).zip(widths) {
            let shown = fitted.get(number).map_or("", String::as_str);
            let left = columns.saturating_sub(width(shown)) + GAP;
            if shown.is_empty() {
                gap += left;
                continue;
            }
            parts.push((" ".repeat(gap), Paint::Plain));
            parts.push((shown.to_owned(), cell.paint));
            gap = left;
        }
        let parts = parts.iter().map(|(part, paint)| (part.as_str(), *paint));
        Text::painted(parts, layout.colour)
    };
    (0..count).map(line).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A layout with a width of `columns`, which neither paints nor folds.
    pub(crate) fn pipe(columns: usize) -> Layout {
        Layout {
            columns,
            colour: false,
            folds: false,
        }
    }

    /// The layout for a terminal that is `columns` wide and shows no colours.
    pub(crate) fn terminal(columns: usize) -> Layout {
        let folds = true;
        Layout {
            folds,
            ..pipe(columns)
        }
    }

    #[test]
    fn columns_line_up_and_nothing_trails() {
        let mut table = Table::new(&["NAME", "STATE"]);
        table.row(vec!["ann".into(), "alive".into()]);
        table.row(vec!["grace".into(), "".into()]);
        assert_eq!(
            table.render(pipe(80)).as_str(),
            "NAME   STATE\nann    alive\ngrace\n"
        );
    }

    #[test]
    fn only_values_are_cut_and_prose_goes_on_below() {
        let mut table = Table::new(&["A", "B", "C"]);
        table.row(vec![
            Cell::value("x".repeat(63)),
            "n".repeat(10).into(),
            Cell::prose("it did not answer three probes"),
        ]);
        assert_eq!(
            table.render(pipe(50)).as_str(),
            "A             B           C\n\
             xxxxxxxxxxx…  nnnnnnnnnn  it did not answer three\n\
             \u{20}                         probes\n"
        );
        let narrow = table.render(pipe(10));
        assert!(
            narrow.as_str().contains("xxxxxxx…  nnnnnnnnnn  it"),
            "{narrow:?}"
        );
    }

    #[test]
    fn in_a_pipe_a_row_is_one_whole_line_and_pads_no_other() {
        let (mut table, long) = (Table::new(&["A", "B"]), "so long".repeat(30));
        table.row(vec![Cell::value(&long), Cell::prose(&long)]);
        table.row(vec![Cell::value("x\ny"), "z".into()]);
        assert_eq!(
            table.render(pipe(ENDLESS)).as_str(),
            format!("A     B\n{long}  {long}\nx\\ny  z\n")
        );
    }

    #[test]
    fn a_terminal_that_is_too_narrow_gets_a_line_for_each_field() {
        let mut table = Table::new(&["NAME", "ADDRESS"]);
        assert_eq!(table.render(terminal(10)).as_str(), "NAME  ADDRESS\n");
        table.row(vec!["ann".into(), "127.0.0.1:7781".into()]);
        table.row(vec!["bo".into(), "127.0.0.1:7782".into()]);
        assert_eq!(
            table.render(terminal(18)).as_str(),
            "name     ann\naddress  127.0.0.1:7781\n\n\
             name     bo\naddress  127.0.0.1:7782\n"
        );
        let piped = table.render(pipe(18));
        assert_eq!(piped.as_str().lines().count(), 3, "{piped:?}");
    }

    #[test]
    fn columns_line_up_by_what_a_terminal_shows() {
        let mut table = Table::new(&["KEY", "VALUE"]);
        for (key, value) in [("日本", "1"), ("🚀", "2"), ("e\u{301}", "3"), ("ab", "4")] {
            table.row(vec![key.into(), value.into()]);
        }
        let text = table.render(pipe(80));
        for line in text.as_str().lines().skip(1) {
            let value = line.trim_end_matches(|c: char| c.is_ascii_digit());
            assert_eq!(width(value), 6, "{line}");
        }
        table.row(vec![
            Cell::value("日本語".repeat(20)),
            Cell::value("x".repeat(60)),
        ]);
        for line in table.render(pipe(40)).as_str().lines() {
            assert!(width(line) <= 40, "{line}");
        }
    }

    #[test]
    fn colour_does_not_count_as_width_and_control_characters_never_get_out() {
        let mut table = Table::new(&["S", "T"]);
        table.row(vec![Cell::painted("ok", Paint::Good), "a\x1b[2Jb".into()]);
        let coloured = Layout {
            colour: true,
            ..pipe(80)
        };
        assert_eq!(
            table.render(coloured).as_str(),
            "\x1b[1mS\x1b[0m   \x1b[1mT\x1b[0m\n\x1b[32mok\x1b[0m  a\\u{1b}[2Jb\n"
        );
    }
}
