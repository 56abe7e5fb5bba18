//! Reads the text and the tables of `report.html`, which is the only format that has every table.

pub struct Page {
    /// The line that states the summary's condition.
    pub setup: String,
    pub blocks: Vec<Block>,
}

/// A conclusion of the summary, or a section.
pub struct Block {
    pub title: String,
    pub is_summary: bool,
    pub paragraphs: Vec<String>,
    pub tables: Vec<Table>,
}

pub struct Table {
    pub headings: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

/// A number as it is printed.
pub struct Printed<'a> {
    pub text: &'a str,
    pub value: f64,
    /// The word or the percent sign after the number.
    pub unit: &'a str,
}

impl Page {
    pub fn parse(html: &str) -> Self {
        let main = elements(html, "main")[0];
        let (summary, chapters) = main.split_once("</section>").unwrap();
        let (opening, conclusions) = summary.split_once(r#"<div class="overview">"#).unwrap();

        let conclusions = conclusions.split(r#"<div class="conclusion">"#);
        let sections = [elements(chapters, "article"), elements(chapters, "details")].concat();
        let blocks = conclusions
            .map(|html| Block::parse(html, true))
            .chain(sections.into_iter().map(|html| Block::parse(html, false)));
        Self {
            setup: texts(opening, "p").pop().unwrap(),
            blocks: blocks.collect(),
        }
    }
}

impl Block {
    fn parse(html: &str, is_summary: bool) -> Self {
        let titles = ["h2", "h3", "summary"].map(|tag| texts(html, tag));
        let tables = elements(html, "table").into_iter().map(|table| {
            let rows = elements(elements(table, "tbody")[0], "tr").into_iter();
            let head = elements(table, "thead").pop().unwrap_or_default();
            Table {
                headings: texts(head, "th"),
                rows: Vec::from_iter(rows.map(|row| [texts(row, "th"), texts(row, "td")].concat())),
            }
        });
        Self {
            title: titles.concat().concat(),
            is_summary,
            paragraphs: texts(html, "p"),
            tables: tables.collect(),
        }
    }
}

/// Returns the content of each element with this tag. None of them may contain another.
fn elements<'a>(html: &'a str, tag: &str) -> Vec<&'a str> {
    let open = format!("<{tag}");
    let close = format!("</{tag}>");
    html.match_indices(&open)
        .map(|(start, _)| &html[start + open.len()..])
        .filter(|rest| rest.starts_with(['>', ' ']))
        .map(|rest| {
            let (_, content) = rest.split_once('>').unwrap();
            content.split_once(&close).unwrap().0
        })
        .collect()
}

fn texts(html: &str, tag: &str) -> Vec<String> {
    let text = |content: &str| {
        let parts = content.split('<');
        let parts = parts.map(|part| part.split_once('>').map_or(part, |(_, text)| text));
        [("&#x2f;", "/"), ("&#x27;", "'"), ("&quot;", "\"")]
            .iter()
            .fold(String::from_iter(parts), |text, (entity, character)| {
                text.replace(entity, character)
            })
    };
    elements(html, tag).into_iter().map(text).collect()
}

/// Returns the numbers of a text, without margins of error and without the digits of names such as `p99`.
pub fn numbers(text: &str) -> Vec<Printed<'_>> {
    let mut numbers = Vec::new();
    let mut end = 0;
    while let Some(offset) = text[end..].find(|it: char| it.is_ascii_digit()) {
        let start = end + offset;
        let length = text[start..].find(|it: char| !it.is_ascii_digit() && !",.".contains(it));
        end = length.map_or(text.len(), |length| start + length);

        let digits = text[start..end].trim_end_matches([',', '.']);
        let before = text[..start].trim_end_matches('-');
        let is_figure = !before.ends_with(|it: char| it.is_ascii_alphabetic() || it == '±');
        if let (true, Ok(value)) = (is_figure, digits.replace(',', "").parse()) {
            let rest = text[start + digits.len()..].trim_start();
            let mut words = rest.split(|it: char| !it.is_ascii_alphabetic() && !"/%".contains(it));
            numbers.push(Printed {
                text: digits,
                value,
                unit: words.next().unwrap_or_default(),
            });
        }
    }
    numbers
}

/// Returns whether `text` has `phrase`, other than as a part of a longer name or number.
pub fn mentions(text: &str, phrase: &str) -> bool {
    let continues = |it: char| it.is_ascii_alphanumeric() || it == '-';
    text.match_indices(phrase).any(|(start, _)| {
        let before = &text[..start];
        let is_fraction = before.ends_with('.') && phrase.starts_with(char::is_numeric);
        !is_fraction
            && !before.ends_with(continues)
            && !text[start + phrase.len()..].starts_with(continues)
    })
}
