//! Writes a document into its run directory, and prints it.

use std::path::Path;
use std::{fs, io};

use flashlock_platform::files::write;

use super::export::{html, junit, markdown, svg, terminal};
use super::text::{Language, text};
use super::{CHARTS_DIRECTORY, Document, Section, TestSuite};

/// How a command presents its report.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Presentation {
    /// Language of the report and of the progress lines: English or Chinese
    #[arg(long, value_enum, default_value_t)]
    pub lang: Language,
    /// Print the whole report instead of one screen
    #[arg(long)]
    pub verbose: bool,
}

impl Presentation {
    /// Writes `report.md`, `report.html` and the charts into `dir`, and prints the summary. The
    /// sections of `evidence` precede it, unless the whole report is printed.
    pub fn present(self, dir: &Path, document: &Document, evidence: &[Section]) -> io::Result<()> {
        // The files come first, so that they exist even if standard output is closed early.
        self.write_pages(dir, document)?;

        if self.verbose {
            print!("{}", terminal::details(document, self.lang));
        } else {
            for section in evidence {
                println!("{}", terminal::section(section, self.lang));
            }
        }
        let brief = document.brief.as_ref().filter(|_| !self.verbose);
        let summary = brief.unwrap_or(&document.summary);
        print!("{}", terminal::summary(summary, self.lang));
        if summary.next.is_none() {
            println!();
        }
        let path = dir.join("report.html").display().to_string();
        println!("{}", text!("summary-path", path = path).render(self.lang));
        Ok(())
    }

    /// Writes `junit.xml` into `dir`.
    pub fn write_junit(self, dir: &Path, suite: &TestSuite) -> io::Result<()> {
        write(dir, "junit.xml", junit::render(suite, self.lang))
    }

    fn write_pages(self, dir: &Path, document: &Document) -> io::Result<()> {
        write(dir, "report.md", markdown::render(document, self.lang))?;
        write(dir, "report.html", html::render(document, self.lang))?;

        fs::create_dir_all(dir.join(CHARTS_DIRECTORY))?;
        for chart in document.charts() {
            write(dir, &chart.path(), svg::file(chart, self.lang))?;
        }
        Ok(())
    }
}
