//! The injection points that several faults and the workloads share.

use flashlock_lab::proxy::Point;
use flashlock_service::store::tag;

use super::{Place, Way};

pub(super) const fn in_database(name: &'static str, point: Point) -> Place {
    Place {
        name,
        on: Way::Database,
        point,
    }
}

/// The pre-check, during which the victim holds nothing that could block others.
pub(super) const PRE_CHECK: Place = in_database("look", Point::Request(&[tag::FIND_ORDERS]));
/// The stock write of a purchase.
pub const WRITE: Place = in_database("write", Point::Request(&[tag::WRITE_STOCK]));
/// The stock write of a cancellation. At this point the victim cancels an order instead of buying.
pub(crate) const CLOSE: Place = in_database("close", WRITE.point);
/// The victim has sent COMMIT, but the database has not received it.
pub(super) const COMMIT: Place =
    in_database("commit", Point::Request(&[tag::WRITE_STOCK, tag::COMMIT]));
/// The database has committed, but the victim has not received the response.
pub(super) const COMMITTED: Place =
    in_database("committed", Point::Answer(&[tag::WRITE_STOCK, tag::COMMIT]));

/// The COMMIT of a cancellation. Until it arrives, the victim holds the stock row, which it never does
/// between the requests of a purchase with a conditional update.
pub(super) const ROW: Place = in_database("row", COMMIT.point);

/// The stock write of a purchase, while the rivals buy another SKU.
pub(super) const OTHER_SKU: Place = in_database("other_sku", WRITE.point);

/// The stock write of a payment, while the rivals pay for the last units.
pub(super) const PAY: Place = in_database("pay", WRITE.point);

/// The database has committed a payment, but the victim has not received the response.
pub(super) const PAID: Place = in_database("paid", COMMITTED.point);
