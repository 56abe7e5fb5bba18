//! Fills the shop's database from `schema` and `setup`, or from the `cache` of an earlier run.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use flashlock_document::shell_word;
use flashlock_lab::server::{DatabaseKind, mysql, named};
use flashlock_platform::print_notice;

use super::dump::Dump;
use super::servers::{DEFAULT_DATABASE, Login, Servers};
use super::shell::{Job, Shell};
use crate::database::Database;
use crate::database::snapshot::{COPIES, Snapshot};
use crate::file::launch::Launch;
use crate::file::template::Variables;

pub(super) const SETUP_MAX: Duration = Duration::from_secs(3600);
const POSTGRES_OPTIONS: &str = "-h {{db_host}} -p {{db_port}} -U flashlock";
const MYSQL_OPTIONS: &str =
    "-h {{db_host}} -P {{db_port}} --default-character-set=utf8mb4 --max-allowed-packet=1G";
/// MariaDB defaults to Latin-1, and MySQL's binary log refuses most stored functions.
const MYSQL_SETTINGS: &str = "SET GLOBAL character_set_server = utf8mb4, GLOBAL log_bin_trust_function_creators = 1, \
    SESSION character_set_server = utf8mb4; ALTER DATABASE flashlock CHARACTER SET utf8mb4";

/// Loads the SQL file that `key` names, if any, and creates the shop's database and account.
pub(super) async fn load(
    servers: &mut Servers,
    shell: &Shell,
    launch: &Launch,
    key: &str,
    file: Option<&Path>,
) -> Result<(), String> {
    let admin = connect(servers, &Login::of_new_database(servers.product)).await?;
    if servers.product != DatabaseKind::Postgres {
        admin.run(MYSQL_SETTINGS).await?;
    }
    if let Some(file) = file {
        load_file(servers, shell, &admin, key, file).await?;
        if launch.database_account.namespace.is_none() && !admin.has_tables().await? {
            adopt_database(servers, &admin).await?;
        }
    }
    let login = &servers.database.login;
    admin.ensure_database(&login.namespace).await?;
    admin.ensure_user(&login.user, &login.password).await?;
    // After this login, MySQL accepts the password without TLS or an exchange of keys.
    connect(servers, login).await.map(drop)
}

pub(super) async fn connect(servers: &Servers, login: &Login) -> Result<Database, String> {
    let mut url = servers.database_url(login, None);
    if servers.product == DatabaseKind::Postgres {
        // The driver would take these from the user's environment.
        url += &format!("?sslmode=disable&hostaddr={}", servers.database.node.ip);
    }
    Database::connect(servers.product, &url).await
}

async fn load_file(
    servers: &Servers,
    shell: &Shell,
    admin: &Database,
    key: &str,
    file: &Path,
) -> Result<(), String> {
    let adapted = shell.lab.dir.join("schema.sql");
    let dump =
        Dump::adapt(file, &adapted).map_err(|error| format!("{}: {error}", file.display()))?;
    let mut name = servers.database.login.namespace.as_str();
    if dump
        .created_databases
        .iter()
        .any(|it| it.eq_ignore_ascii_case(name))
    {
        name = DEFAULT_DATABASE;
    }
    admin.ensure_database(name).await?;

    let client = if servers.product == DatabaseKind::Postgres {
        for role in dump.missing_roles() {
            admin.ensure_user(role, "").await?;
        }
        format!("psql -Xq -v ON_ERROR_STOP=1 {POSTGRES_OPTIONS} -f - -d")
    } else {
        for (user, host) in dump.missing_definers() {
            admin.ensure_mysql_account(user, host).await?;
        }
        format!("{} -u root", mysql_client("mariadb", "mysql")?)
    };
    let mut variables = servers.variables(None);
    variables.insert("db_name".into(), name.into());
    run(
        shell,
        key,
        &(client + " {{db_name}} < {{file}}"),
        variables,
        &adapted,
    )
    .await
}

/// Uses the database that a dump has selected with `USE` or `\connect`.
async fn adopt_database(servers: &mut Servers, admin: &Database) -> Result<(), String> {
    let mut filled = Vec::new();
    for namespace in admin.names().await? {
        let login = Login {
            namespace,
            ..Login::of_new_database(servers.product)
        };
        if connect(servers, &login).await?.has_tables().await? {
            filled.push(login.namespace);
        }
    }
    match filled.as_slice() {
        [] => {}
        [name] => servers.database.login.namespace.clone_from(name),
        names => print_notice(format_args!(
            "The schema fills the databases {}. Choose one with `db_name`.",
            names.join(", ")
        )),
    }
    Ok(())
}

/// Writes all databases to `cache`, as one SQL file.
pub(super) async fn save(
    servers: &Servers,
    shell: &Shell,
    database: &Database,
    cache: &Path,
) -> Result<(), String> {
    let mut variables = servers.variables(None);
    let dump = if servers.product == DatabaseKind::Postgres {
        format!("pg_dumpall {POSTGRES_OPTIONS}")
    } else {
        // MariaDB's client dumps generated columns, which MySQL refuses to load. The rows therefore
        // travel in copies without them, and the triggers are created last.
        variables.insert("names".into(), database.names().await?.join("\n").into());
        let script = Snapshot::copy(database).await?.script(servers.product);
        let path = shell.lab.dir.join("rows.sql");
        std::fs::write(&path, format!("{script}DROP SCHEMA {COPIES};\n"))
            .map_err(|error| error.to_string())?;
        variables.insert("rows".into(), path.display().to_string().into());
        let client = mysql_client("mariadb-dump", "mysqldump")?;
        format!(
            r#"mapfile -t names <<< {{{{names}}}}
            dump() {{ MYSQL_PWD={{{{db_password}}}} {client} -u {{{{db_user}}}} --hex-blob --databases "$@"; }}
            dump --no-data --skip-triggers --routines --events "${{names[@]}}" && dump {COPIES} && cat {{{{rows}}}} &&
            dump --no-data --no-create-info --no-create-db "${{names[@]}}""#
        )
    };
    let script = format!(
        r#"f={{{{file}}}}; umask 077; mkdir -p "${{f%/*}}" && ({dump}) > "$f.$$" && mv "$f.$$" "$f""#
    );
    run(shell, "cache", &script, variables, cache).await?;
    database
        .run(&format!("DROP SCHEMA IF EXISTS {COPIES}"))
        .await
        .map(drop)
}

/// Returns the start of a command that runs whichever product's client is installed.
fn mysql_client(of_mariadb: &str, of_mysql: &str) -> Result<String, String> {
    let beside_server = mysql::program().map(|server| server.with_file_name(of_mysql));
    let (program, options) = if let Some(program) = named::find(of_mariadb) {
        // Since 11.4, it would refuse the self-signed certificate of the lab's server.
        (program, "--skip-ssl-verify-server-cert")
    } else {
        let program = beside_server
            .filter(|it| it.is_file())
            .or_else(|| named::find(of_mysql));
        let missing = || format!("an SQL file needs the program {of_mysql} or {of_mariadb}");
        (program.ok_or_else(missing)?, "")
    };
    let program = shell_word(&program.display().to_string());
    Ok(format!("{program} --no-defaults {options} {MYSQL_OPTIONS}"))
}

/// Runs a database client on `file`, without the shop's environment.
async fn run(
    shell: &Shell,
    key: &str,
    script: &str,
    mut variables: Variables,
    file: &Path,
) -> Result<(), String> {
    print_notice(format_args!("Preparing the database: {key}"));
    variables.insert("file".into(), file.display().to_string().into());
    shell
        .run(
            &Job {
                name: key,
                script,
                env: &BTreeMap::new(),
                variables: &variables,
            },
            SETUP_MAX,
        )
        .await
}
