//! A server carries the victim's request out, and the answer is lost with the connection.

use super::*;

/// The first command that names the lock takes it, and the next one gives it back.
const TAKE: &[&str] = &["}:lock"];
const GRANT: Place = Place {
    name: "grant",
    on: Way::Locks(1),
    point: Point::Answer(TAKE),
};
const GRANT_OF_THREE: Place = Place {
    name: "grant_of_three",
    on: Way::Locks(3),
    point: Point::Answer(TAKE),
};
const GRANT_NODE: Place = Place {
    name: "grant",
    on: Way::Locks(1),
    point: Point::Answer(&["/lk-"]),
};
const GRANT_KEY: Place = Place {
    name: "grant",
    on: Way::Locks(1),
    point: Point::Answer(&["flashlock:lock:"]),
};
const GRANT_ROW: Place = in_database(
    "grant",
    Point::Answer(&[crate::lock::database::TAKE_LEASE_TAG]),
);
const RELEASE: Place = Place {
    name: "release",
    on: Way::Locks(1),
    point: Point::Answer(&["}:lock", "}:lock"]),
};
const ADMIT: Place = Place {
    name: "admit",
    on: Way::Locks(1),
    point: Point::Answer(&["EVALSHA"]),
};

#[rustfmt::skip]
pub(super) const REPLY_DROP: Fault = Fault {
    name: "reply_drop",
    cells: &[
        cells(Quick, &["redis-set-nx", "redlock"], &["fence"], GRANT,          Survives, "nothing", "what may have been granted is given back, and asked for again"),
        cells(Full,  &["redis-set-nx", "redlock"], &["none"],  GRANT,          Survives, "nothing", "what may have been granted is given back, and asked for again"),
        cells(Full,  &["redlock"],         &["none", "fence"], GRANT_OF_THREE, Survives, "nothing", "what may have been granted is given back, and asked for again"),
        cells(Quick, &["zookeeper"],               &["fence"], GRANT_NODE,     Survives, "nothing", "its node is found by its name"),
        cells(Quick, &["etcd"],                    &["fence"], GRANT_KEY,      Survives, "nothing", "what may have been granted is given back, and asked for again"),
        cells(Quick, &["db-unique-insert"],        &["fence"], GRANT_ROW,      Survives, "nothing", "what may have been granted is given back, and asked for again"),
        cells(Full,  &["redis-set-nx"],    &["none", "fence"], RELEASE,        Survives, "nothing", "it is released again, or ends with its lease"),
        cells(Quick, &["redis-lua"],               UNGUARDED,  ADMIT,          Survives, "nothing", "it is bought through the database, or by who finds it held"),
        cells(Full,  LOCKS,                &["none", "fence"], COMMITTED,      Survives, "nothing", "its order is there, and answered to the same key"),
        cells(Quick, IN_DATABASE,                  UNGUARDED,  COMMITTED,      Survives, "nothing", "its order is there, and answered to the same key"),
        cells(Full,  GATES,                        UNGUARDED,  COMMITTED,      Survives, "nothing", "its order is there, and answered to the same key"),
    ],
    keeps_units: Duration::from_secs(4),
    witness: |stage| Box::pin(async { Ok(if stage.is_cut() { "the answer is lost" } else { "the answer is kept" }.to_string()) }),
    strike: |stage| Box::pin(async {
        stage.check_done().await?;
        stage.cut();
        Ok(())
    }),
    ..FAULT
};
