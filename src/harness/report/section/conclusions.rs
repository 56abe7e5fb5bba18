//! The summary's recommendations: in an ordinary transaction, with batching, and among locks.

use super::{ordinary, overview};
use crate::domain::activity::Booking;
use crate::harness::advise::{Candidate, Field, Ranking, SaleRequirements, tie};
use crate::harness::bench::check::Verdict;
use crate::harness::document::Conclusion;
use crate::harness::run::{ROUND_TRIPS, Row, Run, Standing, format_number};
use crate::harness::text::{Text, by_id, text};

/// Returns the recommendations that the run supports.
pub(super) fn all(run: &Run) -> Vec<Conclusion> {
    let requirements = SaleRequirements::default();
    let choice = |field| {
        let ranking = Ranking::of(run, &requirements, field, run.headline_condition());
        Some(Choice {
            best: ranking.recommended()?,
            ranking,
            field,
        })
    };
    let [ordinary, unbatched, batched, lock] = [
        Field::Ordinary,
        Field::Unbatched,
        Field::Batched,
        Field::Locks,
    ]
    .map(choice);

    // The service's unbatched strategies give way to the transactions that readers write.
    let is_replaced = ordinary.is_some() && batched.is_some();
    let shown = ordinary
        .iter()
        .chain(unbatched.iter().filter(|_| !is_replaced));
    let mut conclusions: Vec<_> = shown.chain(&batched).map(Choice::conclusion).collect();
    if let Some((lock, overall)) = lock.zip(unbatched.or(batched))
        && !overall.best.row.kind().has_lock()
    {
        let chart = overview::chart(run, Field::Unbatched, lock.best.row);
        conclusions.push(Conclusion {
            chart: chart.filter(|_| is_replaced),
            ..lock.alternative_to(overall.best)
        });
    }
    conclusions
}

/// The first choice within one field, under the run's headline condition.
struct Choice<'a> {
    best: Candidate<'a>,
    ranking: Ranking<'a>,
    field: Field,
}

impl Choice<'_> {
    fn conclusion(&self) -> Conclusion {
        let Candidate { run, row, .. } = self.best;
        let headline = match self.field {
            Field::Ordinary => return self.ordinary_conclusion(),
            Field::Batched => text!("summary-batched-choice", row = row.short_label()),
            _ => text!("summary-unbatched-choice", row = row.short_label()),
        };

        let sentences = [
            self.standing(),
            self.faster_with_more_servers(),
            self.saturation(),
            self.spike_advice(),
        ];
        let sentences = Text::Sentences(sentences.into_iter().flatten().collect());
        let mut reasons = vec![self.under_condition(sentences)];
        reasons.extend(self.other_conditions());

        let mut caveats = Vec::new();
        caveats.extend(
            row.servers()
                .first()
                .map(|server| text!("reason-extra-servers", servers = by_id::server(server))),
        );
        if run.confirmed_faults(row).next().is_none() && !run.is_remote() {
            caveats.push(text!("reason-no-fault"));
        }
        if run.purchase_durability(row).is_none() {
            caveats.push(text!("reason-unknown-durability"));
        }
        reasons.push(Text::Sentences(caveats));
        reasons.retain(|reason| *reason != Text::Sentences(Vec::new()));

        Conclusion {
            headline,
            reasons,
            chart: overview::chart(run, self.field, row),
        }
    }

    fn ordinary_conclusion(&self) -> Conclusion {
        let Candidate { run, row, .. } = self.best;
        let sentences = [
            self.standing(),
            ordinary::cheapest_fixes(run),
            ordinary::java_reference(run, row),
        ];
        let sentences = Text::Sentences(sentences.into_iter().flatten().collect());
        let mut reasons = vec![self.under_condition(sentences)];
        reasons.extend(self.other_conditions());
        Conclusion {
            headline: text!("summary-ordinary-choice", row = row.design_label()),
            reasons,
            chart: ordinary::chart(run, row),
        }
    }

    /// Presents the best lock, with what it costs against the `overall` choice.
    fn alternative_to(&self, overall: Candidate) -> Conclusion {
        let Candidate { run, row, .. } = self.best;
        let mut sentences = Vec::new();
        // A ratio to a rate that the processor limits would not hold on another machine.
        let round_trips = row.figure(ROUND_TRIPS);
        let transfers = round_trips.is_none() || !run.is_processor_bound(overall.measured());
        if transfers && run.is_faster(overall.measured(), self.best.measured()) {
            sentences.extend(
                ratio(overall.measured(), self.best.measured()).map(|ratio| {
                    text!(
                        "summary-lock-cost",
                        ratio = ratio,
                        row = overall.row.short_label()
                    )
                }),
            );
        }
        sentences.extend(
            round_trips.map(|count| text!("summary-round-trips", count = format!("{count:.1}"))),
        );
        sentences.extend(tie(&self.ranking));
        sentences.extend(is_untested(&self.ranking).then(|| text!("summary-not-compared")));
        sentences.extend(ordinary::java_reference(run, row));

        let mut reasons = Vec::new();
        if !sentences.is_empty() {
            reasons.push(self.under_condition(Text::Sentences(sentences)));
        }
        reasons.extend(self.other_conditions());
        Conclusion {
            headline: text!("summary-lock-choice", row = row.short_label()),
            reasons,
            chart: None,
        }
    }

    fn under_condition(&self, statement: Text) -> Text {
        let condition = self.ranking.condition;
        let is_sweep = self.best.run.plan["vary"].is_object();
        if !is_sweep || statement == Text::Sentences(Vec::new()) {
            return statement;
        }
        text!(
            "summary-at",
            condition = condition.label(),
            statement = statement
        )
    }

    /// Names a tie, or else the lead over the simplest other choice that needs no more servers.
    fn standing(&self) -> Option<Text> {
        if let Some(tie) = tie(&self.ranking) {
            return Some(tie);
        }
        if is_untested(&self.ranking) {
            return Some(text!("summary-not-compared"));
        }
        let simplest = rivals(&self.ranking).min_by_key(|rival| rival.complexity())?;
        let pair = [self.best, *simplest].map(|candidate| candidate.measured());
        let is_faster = self.best.run.is_faster(pair[0], pair[1]);
        Some(match ratio(pair[0], pair[1]).filter(|_| is_faster) {
            Some(ratio) => text!(
                "summary-lead",
                ratio = ratio,
                row = simplest.row.design_label()
            ),
            None => text!("summary-not-compared"),
        })
    }

    /// Explains a bar that is clearly longer than the recommended one.
    fn faster_with_more_servers(&self) -> Option<Text> {
        let Candidate { run, .. } = self.best;
        let faster = self
            .ranking
            .ranked
            .iter()
            .find(|it| run.is_faster(it.measured(), self.best.measured()))?;
        Some(text!(
            "summary-faster",
            row = faster.row.short_label(),
            ratio = ratio(faster.measured(), self.best.measured())?,
            servers = by_id::server(faster.extra_servers().first()?)
        ))
    }

    fn saturation(&self) -> Option<Text> {
        let saturation = self.best.run.saturation(self.best.measured())?;
        let rate = format_number(saturation.rate.value);
        let clients = format_number(saturation.row.trial.crowd.into());
        Some(if saturation.is_lower_bound {
            text!("summary-unsaturated", rate = rate, clients = clients)
        } else {
            text!("summary-saturated", rate = rate, clients = clients)
        })
    }

    /// Suggests async booking only if it accepted clearly more than the limit of the batched choice,
    /// and than every rival that was driven to saturation.
    fn spike_advice(&self) -> Option<Text> {
        let Candidate { run, condition, .. } = self.best;
        let limit = run
            .saturation(self.best.measured())
            .filter(|it| !it.is_lower_bound)?;
        let rivals = rivals(&self.ranking).filter_map(|rival| run.saturation(rival.measured()));
        let booking: Vec<_> = rivals.chain([limit]).collect();

        run.choices()
            .filter(|_| self.field == Field::Batched)
            .filter(|row| row.trial.booking == Booking::Async && run.verdict(row) == Verdict::Ok)
            .filter_map(|row| run.saturation(run.at(row, condition)?))
            .find(|accepting| booking.iter().all(|it| accepting.clearly_exceeds(*it)))
            .map(|accepting| {
                text!(
                    "summary-spikes",
                    row = accepting.row.strategy_label(),
                    rate = format_number(accepting.rate.value)
                )
            })
    }

    /// Names the winner under each of the run's other conditions.
    fn other_conditions(&self) -> Option<Text> {
        let Candidate {
            run, requirements, ..
        } = self.best;
        let others = run
            .summary_conditions()
            .into_iter()
            .filter(|it| *it != self.ranking.condition);
        let winners: Vec<_> = others
            .map(|condition| {
                let ranking = Ranking::of(run, requirements, self.field, condition);
                let mut winner = ranking
                    .recommended()
                    .map_or(text!("advice-nothing"), |best| best.row.design_label());
                let tied = ranking.tied();
                if !tied.is_empty() {
                    let rows =
                        Text::abbreviated(tied.iter().map(|other| other.row.design_label()), 1);
                    winner = text!("summary-tied-winner", row = winner, rows = rows);
                } else if is_untested(&ranking) {
                    winner = text!("summary-untested-winner", row = winner);
                }
                text!(
                    "summary-winner-at",
                    condition = condition.label(),
                    row = winner
                )
            })
            .collect();
        (!winners.is_empty()).then(|| text!("summary-winners", winners = Text::Clauses(winners)))
    }
}

/// Returns the other choices that need no more servers than the first.
fn rivals<'a>(ranking: &'a Ranking) -> impl Iterator<Item = &'a Candidate<'a>> {
    let servers = ranking
        .ranked
        .first()
        .map(|best| best.extra_servers().len());
    ranking
        .ranked
        .iter()
        .skip(1)
        .filter(move |it| Some(it.extra_servers().len()) <= servers)
}

/// Returns whether a rival that looks at least as fast could not be compared with the first choice.
fn is_untested(ranking: &Ranking) -> bool {
    ranking.ranked.first().is_some_and(|best| {
        rivals(ranking).map(Candidate::measured).any(|rival| {
            let looks_as_fast = overview::rate(rival) >= overview::rate(best.measured());
            looks_as_fast && best.run.standing(best.measured(), rival) == Standing::Undecided
        })
    })
}

fn ratio(row: &Row, other: &Row) -> Option<String> {
    Some(format!("{:.1}", row.throughput_ratio(other)?.value))
}
