//! Shows the progress of a stage on standard error: a bar on a terminal, and plain lines otherwise.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flashlock_platform::print_notice;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use crate::text::{Language, Text, text};

const TEMPLATE: &str = "{prefix:<24} [{bar:30}] {pos}/{len}  {elapsed}  {msg}";
const LINE_INTERVAL_S: u64 = 15;

static LANGUAGE: OnceLock<Language> = OnceLock::new();

/// Sets the language of this process's progress lines. Only the first call counts.
pub fn set_language(language: Language) {
    LANGUAGE.get_or_init(|| language);
}

/// Prints a line about the progress of a run.
pub fn announce(line: &Text) {
    print_notice(format_args!("{}", render(line)));
}

fn render(text: &Text) -> String {
    text.render(LANGUAGE.get().copied().unwrap_or_default())
}

pub struct Progress {
    bar: ProgressBar,
    /// When the last plain line was printed, in seconds since the start.
    printed_s: AtomicU64,
}

impl Progress {
    pub fn start(stage: impl Into<Text>, steps: usize) -> Self {
        let style = ProgressStyle::with_template(TEMPLATE).expect("the template is valid");
        let bar = ProgressBar::new(steps as u64)
            .with_style(style.progress_chars("=> "))
            .with_prefix(render(&stage.into()))
            .with_finish(ProgressFinish::Abandon);
        bar.tick();
        Self {
            bar,
            printed_s: AtomicU64::new(0),
        }
    }

    /// Counts one finished step.
    pub fn advance(&self) {
        self.advance_within(Duration::MAX, 0);
    }

    /// Counts one of several steps that run together. They finish in bursts, which predict nothing,
    /// so no estimate is shown.
    pub fn advance_concurrently(&self) {
        self.bar.inc(1);
        self.bar.set_message(render(&text!("progress-running")));
        self.print_occasionally();
    }

    /// Counts one finished step of a stage that stops once `time_left` has passed, but not before
    /// the `unavoidable` steps that remain in its current block.
    pub fn advance_within(&self, time_left: Duration, unavoidable: usize) {
        self.bar.inc(1);
        let done = self.bar.position();
        let remaining = self.bar.length().unwrap_or(done).saturating_sub(done);
        let elapsed = self.bar.elapsed();
        let step = elapsed.div_f64(done as f64);
        let seconds = seconds_left(step, remaining, time_left, unavoidable);
        let estimate = text!("progress-time-left", seconds = seconds.to_string());
        self.bar.set_message(render(&estimate));
        self.print_occasionally();
    }

    fn print_occasionally(&self) {
        let elapsed_s = self.bar.elapsed().as_secs();
        let next_line_s = self.printed_s.load(Ordering::Relaxed) + LINE_INTERVAL_S;
        if Some(self.bar.position()) < self.bar.length() && elapsed_s >= next_line_s {
            self.printed_s.store(elapsed_s, Ordering::Relaxed);
            self.print_line();
        }
    }

    /// Ends the stage early, for a `reason` other than the time limit.
    pub fn abandon(self, reason: &Text) {
        self.bar.abandon_with_message(render(reason));
        self.print_line();
    }

    /// Ends the stage. Any remaining steps were skipped because of the time limit.
    pub fn finish(self) {
        let is_complete = Some(self.bar.position()) >= self.bar.length();
        self.abandon(&if is_complete {
            text!("progress-done")
        } else {
            text!("progress-time-limit")
        });
    }

    fn print_line(&self) {
        let bar = &self.bar;
        if bar.is_hidden() {
            announce(&text!(
                "progress-line",
                stage = bar.prefix(),
                done = bar.position().to_string(),
                steps = bar.length().unwrap_or_default().to_string(),
                seconds = bar.elapsed().as_secs().to_string(),
                state = bar.message(),
            ));
        }
    }
}

/// Estimates the rest of a stage from the mean duration of a `step`.
fn seconds_left(step: Duration, remaining: u64, time_left: Duration, unavoidable: usize) -> u64 {
    let planned = step.mul_f64(remaining as f64).min(time_left);
    planned
        .max(step.mul_f64(unavoidable as f64))
        .as_secs_f64()
        .ceil() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_that_outlasts_the_time_limit_counts_in_full() {
        let step = Duration::from_secs(4);
        assert_eq!(seconds_left(step, 100, Duration::ZERO, 30), 120);
        assert_eq!(seconds_left(step, 100, Duration::from_secs(200), 30), 200);
        assert_eq!(seconds_left(step, 40, Duration::from_secs(200), 30), 160);
    }
}
