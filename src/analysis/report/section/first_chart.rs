//! The chart beside the conclusion: the throughput and the p99, with a lock and without one.

use flashlock_document::citation::version;
use flashlock_document::text::{Text, text};
use flashlock_document::{Bar, Chart, Panel};
use flashlock_service::domain::activity::Guard;

use super::condition::titled;
use super::contender::{Contender, Group};
use super::rates::{bar, plot};
use super::{headline, overview, setup, steady};
use crate::advise::Field;
use crate::run::{Row, Run};

/// Shows the reader's own code, and then the service with and without batching.
pub(super) fn chart(run: &Run, contenders: &[Contender]) -> Option<Chart> {
    let own_code = contenders.iter().filter(|it| it.group == Group::OwnCode);
    let service = contenders
        .iter()
        .filter(|it| matches!(it.group, Group::ServiceWithLock | Group::ServiceWithoutLock));
    let own_rows = own_code.flat_map(|it| it.rows().filter_map(|row| bar_of(run, it, row)));
    let batched = service
        .clone()
        .filter_map(|it| bar_of(run, it, it.batched?));
    let unbatched = service.filter_map(|it| bar_of(run, it, it.unbatched?));
    let panel = |title, bars| Panel { title, bars };
    let panels = vec![
        panel(text!("chart-own-code"), own_rows.collect()),
        panel(text!("chart-service-batched"), batched.collect()),
        panel(text!("chart-service-unbatched"), unbatched.collect()),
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
        has_fence.then(|| text!("chart-fence")),
        setup::async_exception(rows()),
        Some(setup::statement(run, &[run.headline_condition()])),
        setup::batch_clients(run),
        version.map(|version| text!("chart-source", version = version)),
    ];
    Text::Sentences(sentences.into_iter().flatten().collect())
}
