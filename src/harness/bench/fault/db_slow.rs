//! Each COMMIT takes PostgreSQL a tenth of a second more.

use super::*;

#[rustfmt::skip]
pub(super) const DB_SLOW: Fault = Fault {
    name: "db_slow",
    cells: &[
        cells(Quick, IN_DATABASE, UNGUARDED,  LOOK,  Holds, "SELECT 0", "it sells, and slowly"),
        cells(Full,  LOCKS,       &["fence"], LOOK,  Holds, "SELECT 0", "it sells, and slowly"),
        cells(Full,  GATES,       UNGUARDED,  WRITE, Holds, "UPDATE 1", "it sells, and slowly"),
    ],
    witness: |stage| Box::pin(async {
        stage.database.sh("psql -h $IP -U flashlock postgres -XAtc 'SHOW commit_delay'").await
    }),
    strike: |stage| Box::pin(async {
        let delay = "psql -h $IP -U flashlock postgres -XAt -c 'ALTER SYSTEM SET commit_siblings = 0' \
                         -c \"ALTER SYSTEM SET commit_delay = 100000\" -c 'SELECT pg_reload_conf()'";
        stage.database.sh(delay).await.map(drop)
    }),
    heal: |stage| Box::pin(async {
        let reset = "psql -h $IP -U flashlock postgres -XAt -c 'ALTER SYSTEM RESET ALL' -c 'SELECT pg_reload_conf()'";
        stage.database.sh(reset).await.map(drop)
    }),
    ..FAULT
};
