//! Chooses the positions of an experiment's trials, with the likeliest first.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::file::{ShopFile, step};
use crate::history::{Effect, Role, Site, Verb};
use crate::script::Fault;
use crate::trial::{Flow, Position, Variant};

/// One flow of a shop.
pub(crate) struct Route<'a> {
    pub file: &'a ShopFile,
    pub flow: Flow,
    pub sites: &'a [Site],
}

#[derive(Clone, Default)]
pub(crate) struct Place {
    pub priority: Priority,
    pub position: Option<Position>,
    pub variant: Option<Variant>,
    pub quantity: Option<i64>,
}

/// How likely a defect is at a position. The likeliest comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// A race between a read and the write that depends on it, or a fault that leaves an outcome unknown.
    Suspect,
    /// A write to the books, or the end of a request.
    #[default]
    Write,
    Read,
    /// A write to another table or key.
    OtherWrite,
    Other,
}

impl Place {
    fn at(site: &Site) -> Self {
        Self {
            priority: Priority::of(site),
            position: Some(site.position.clone()),
            ..Self::default()
        }
    }
}

impl Priority {
    fn of(site: &Site) -> Self {
        let has_effect = site.effect != Effect::None || site.role == Role::Commit;
        match (has_effect, site.touches_books) {
            _ if site.effect == Effect::SessionChange => Self::Other,
            _ if matches!(site.role, Role::Boundary | Role::Acknowledge) => Self::Write,
            (true, true) => Self::Write,
            (false, true) => Self::Read,
            (true, false) => Self::OtherWrite,
            (false, false) => Self::Other,
        }
    }

    /// Returns the relative likelihood, which is a judgment and not a measurement.
    pub(crate) fn weight(self) -> f64 {
        match self {
            Self::Suspect => 64.0,
            Self::Write => 16.0,
            Self::Read => 4.0,
            Self::OtherWrite => 2.0,
            Self::Other => 1.0,
        }
    }
}

/// Returns the positions that follow the last read of the stock, and of the orders, before each write to the
/// books. A hold after an earlier read shows less, because the shop may check again.
pub(crate) fn after_reads(sites: &[Site]) -> BTreeSet<&Position> {
    let mut positions = BTreeSet::new();
    let mut after_stock = None;
    let mut after_orders = None;
    for (index, site) in sites.iter().enumerate() {
        if site.changes_books() {
            positions.extend(after_stock.take().into_iter().chain(after_orders.take()));
        } else if site.reads_books() {
            // A consumer or a job may send its commands between those of the request.
            let next = sites[index + 1..]
                .iter()
                .find(|it| it.is_consumer == site.is_consumer);
            let latest = if site.touches_stock {
                &mut after_stock
            } else {
                &mut after_orders
            };
            *latest = next.map(|it| &it.position);
        }
    }
    positions
}

/// A hold at a delivery or an acknowledgement would stop all messages on its connection.
fn races(route: &Route, is_useful: impl Fn(&Site) -> bool) -> Vec<Place> {
    let mut sites: Vec<_> = route
        .sites
        .iter()
        .filter(|it| !it.role.is_consumption() && is_useful(it))
        .collect();
    // The last request places the order. The position before it has the simplest timeline.
    let last_step = step::last_request(route.file.steps(route.flow));
    sites.sort_by_key(|site| {
        Reverse(last_step.min(site.position.step + usize::from(site.role == Role::Boundary)))
    });
    let suspects = after_reads(route.sites);
    let place = |site: &Site| {
        let mut place = Place::at(site);
        if suspects.contains(&site.position) {
            place.priority = Priority::Suspect;
        }
        place
    };
    sites.into_iter().map(place).collect()
}

pub(super) fn for_races(route: &Route) -> Vec<Place> {
    races(route, |_| true)
}

/// Leaves out the end of the purchase, where it no longer competes.
pub(super) fn for_purchases(route: &Route) -> Vec<Place> {
    let last = route
        .sites
        .last()
        .filter(|site| site.role == Role::Boundary);
    races(route, |site| {
        last.is_none_or(|last| last.position != site.position)
    })
}

/// Adds a long hold under each lock, and a hold inside each SQL routine.
pub(super) fn for_last_unit(route: &Route) -> Vec<Place> {
    let mut variants = Vec::new();
    let mut add = |site, variant| {
        variants.push(Place {
            variant: Some(variant),
            ..Place::at(site)
        })
    };
    let order_step = last_change(route);
    let mut is_newly_locked = false;
    // A lock on a server without a proxy is invisible, and would surround the order's first write.
    let mut is_first_write = true;
    // The audit cannot lock a table in which A's open transaction has locks.
    let mut has_row_locks = false;
    for site in route.sites {
        let can_lock_tables = site.role.is_sql() && !has_row_locks;
        has_row_locks = site.role == Role::Write || (has_row_locks && site.role != Role::Commit);
        is_newly_locked |= matches!(site.effect, Effect::Lock | Effect::RowLock);
        if !site.changes_books() {
            continue;
        }
        let starts_order = site.position.step == order_step && std::mem::take(&mut is_first_write);
        if std::mem::take(&mut is_newly_locked) || starts_order {
            add(site, Variant::LongHold);
        }
        if site.effect == Effect::Routine && can_lock_tables {
            add(site, Variant::TableLocks);
        }
    }
    [for_purchases(route), variants].concat()
}

pub(super) fn under_leases(route: &Route) -> Vec<Place> {
    races(route, |site| site.holds_lease)
}

/// Repeating a later step changes nothing. Repeating an earlier one without an idempotency key fills a
/// second cart, which is a purchase of its own.
pub(super) fn for_repeats(route: &Route) -> Vec<Place> {
    let last = last_change(route);
    let fills_cart = route.flow == Flow::Purchase && !route.file.sends_key(route.flow);
    let first = match route.flow {
        _ if fills_cart => last,
        Flow::Purchase if route.file.has_cart() => route.file.checkout_step(),
        _ => 0,
    };
    races(route, |site| (first..=last).contains(&site.position.step))
}

pub(super) fn for_checkout(route: &Route) -> Vec<Place> {
    races(route, |site| {
        site.position.step >= route.file.checkout_step()
    })
}

/// Returns the last step that changes the books. A later one may still fill a cache or run a rate
/// limiter's script, so the database and the queue come first.
fn last_change(route: &Route) -> usize {
    let last_request = step::last_request(route.file.steps(route.flow));
    let changes = route.sites.iter().filter(|site| site.changes_books());
    let last = changes.max_by_key(|site| site.role != Role::Redis);
    last.map_or(last_request, |site| site.position.step.min(last_request))
}

pub(super) fn for_fault(route: &Route, fault: Fault) -> Vec<Place> {
    let has_effect = |site: &Site| !matches!(site.effect, Effect::None | Effect::SessionChange);
    let first_effect = route
        .sites
        .iter()
        .position(has_effect)
        .unwrap_or(usize::MAX);
    let mut places = Vec::new();
    for (index, site) in route.sites.iter().enumerate() {
        let is_impossible =
            site.role == Role::Boundary || (site.role == Role::Deliver && fault == Fault::Error);
        if is_impossible || (site.effect == Effect::SessionChange && index < first_effect) {
            continue;
        }
        let mut place = Place::at(site);
        if index < first_effect || (index == first_effect && fault == Fault::Kill) {
            place.priority = Priority::Other;
        } else if site.touches_books && urgency(site, fault) == 0 {
            place.priority = Priority::Suspect;
        }
        places.push((Reverse(site.position.step), urgency(site, fault), place));
    }
    places.sort_by_key(|(step, urgency, _)| (*step, *urgency));
    places.into_iter().map(|(.., place)| place).collect()
}

/// Orders the sites of one priority. Those at which a fault most often breaks a shop have the lowest number.
fn urgency(site: &Site, fault: Fault) -> usize {
    match (fault, site.role) {
        (Fault::LostReply, Role::Redis) if site.changes_books() => 0,
        (Fault::LostReply | Fault::Kill, Role::Commit) | (Fault::Error, Role::Publish) => 0,
        (Fault::Kill, Role::Acknowledge | Role::Publish) | (Fault::Error, Role::Write) => 1,
        _ if site.effect == Effect::Lock => 3,
        _ => 2,
    }
}

/// An entry that its consumer deletes from the stream cannot be delivered again.
pub(super) fn for_redelivery(route: &Route) -> Vec<Place> {
    let deletes = route
        .sites
        .iter()
        .any(|site| site.verb == Verb::DeleteEntry);
    route
        .sites
        .iter()
        .filter(|site| site.role == Role::Acknowledge && site.is_consumer && !deletes)
        .map(Place::at)
        .collect()
}

/// Holds the consumer at its first SQL statement. Clients of Redis time out sooner than a process starts.
pub(super) fn while_queued(route: &Route) -> Vec<Place> {
    let mut sites = route.sites.iter().filter(|site| site.is_consumer);
    let stores_order = sites.clone().any(Site::is_deferred_write);
    Vec::from_iter(
        sites
            .find(|site| site.role.is_sql() && stores_order)
            .map(Place::at),
    )
}

pub(super) fn for_sequence(route: &Route) -> Vec<Place> {
    let sold_out = Place {
        variant: Some(Variant::SoldOut),
        ..Place::default()
    };
    match route.flow {
        Flow::Purchase => vec![Place::default()],
        Flow::Cancel | Flow::Pay | Flow::Action(_) => vec![Place::default(), sold_out],
    }
}
