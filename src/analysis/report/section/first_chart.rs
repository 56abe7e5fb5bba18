//! The chart beside the conclusion: the throughput and the p99, with a lock and without one.

use flashlock_document::citation::version;
use flashlock_document::text::{Text, text};
use flashlock_document::{Bar, Chart, Panel};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::definition::Design;

use super::condition::titled;
use super::contender::{Contender, Group};
use super::rates::{bar, plot};
use super::{headline, overview, setup, steady};
use crate::advise::Field;
use crate::run::{Row, Run};

/// Each kind of design has a panel, so that the fast ones do not dwarf the locks.
pub(super) fn chart(run: &Run, contenders: &[Contender]) -> Option<Chart> {
    let unbatched = |title, group| {
        let members = contenders.iter().filter(|it| it.group == group);
        let bars = members.filter_map(|it| bar_of(run, it, it.unbatched?));
        Panel {
            title,
            bars: bars.collect(),
        }
    };
    let panels = vec![
        unbatched(text!("chart-own-code"), Group::OwnCode),
        unbatched(text!("chart-service-locks"), Group::ServiceWithLock),
        unbatched(text!("chart-service-others"), Group::ServiceWithoutLock),
        if is_about_own_batching(run, contenders) {
            own_batching(run, contenders)
        } else {
            Panel {
                title: text!("chart-batching"),
                bars: batched_bars(run, contenders.iter()),
            }
        },
    ];
    let mut bars = panels.iter().flat_map(|panel| &panel.bars);
    let title = match steady::rate(run).filter(|_| bars.any(|bar| bar.p99_ms.is_some())) {
        Some(rate) => text!("chart-rate-and-latency", rate = rate),
        None => text!("chart-rate"),
    };
    let id = if run.has_only_locks() {
        "locks"
    } else if overview::main_field(run) == Field::Batched {
        "batched"
    } else {
        "throughput"
    };
    Some(Chart {
        id: id.to_string(),
        title: titled(run, title),
        caption: caption(run, contenders),
        plot: plot(run, panels)?,
    })
}

/// Returns whether the last panel shows the reader's code. It shows the service instead if that
/// code did not batch, or if the service's strategies have no other panel.
fn is_about_own_batching(run: &Run, contenders: &[Contender]) -> bool {
    let mut own_code = contenders.iter().filter(|it| it.group == Group::OwnCode);
    let has_own_batches = own_code.any(|it| it.batched.is_some());
    let has_service_panel = overview::main_field(run) == Field::Unbatched;
    run.has_only_locks() || (has_own_batches && has_service_panel)
}

/// Shows batching in the reader's code beside the update that it improves.
fn own_batching(run: &Run, contenders: &[Contender]) -> Panel {
    let own_code = contenders.iter().filter(|it| it.group == Group::OwnCode);
    let mut bars = batched_bars(run, own_code);
    if !bars.is_empty() {
        bars.extend(contenders.iter().find_map(|it| {
            let is_update = |row: &&Row| row.trial.design() == Some(Design::UPDATE_LAST);
            bar_of(run, it, it.unbatched.filter(is_update)?)
        }));
    }
    Panel {
        title: text!("chart-own-batching"),
        bars,
    }
}

fn batched_bars<'a>(run: &Run, contenders: impl Iterator<Item = &'a Contender<'a>>) -> Vec<Bar> {
    let bars = contenders.filter_map(|it| bar_of(run, it, it.batched?));
    bars.collect()
}

fn bar_of(run: &Run, contender: &Contender, row: &Row) -> Option<Bar> {
    if row.trial.subject.is_library() && !run.has_passed(row) {
        return None;
    }
    Some(Bar {
        p99_ms: steady::p99(run, row),
        ..bar(run, row, contender.label.clone())?
    })
}

fn caption(run: &Run, contenders: &[Contender]) -> Text {
    let rows = || contenders.iter().flat_map(Contender::rows);
    let has_fence = rows().any(|row| row.has_guard(Guard::Fence));
    let version = run.environment.get("machine").and_then(version);
    let sentences = [
        headline::counts(run),
        Some(text!("chart-intervals")),
        has_fence.then(|| text!("chart-fenced-locks")),
        setup::async_exception(rows()),
        Some(setup::statement(run, &[run.headline_condition()])),
        setup::batch_clients(run),
        version.map(|version| text!("chart-source", version = version)),
    ];
    Text::Sentences(sentences.into_iter().flatten().collect())
}
