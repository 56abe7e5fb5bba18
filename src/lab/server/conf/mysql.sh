[ -e data ] || "${MYSQLD:-mysqld}" --no-defaults --initialize-insecure --datadir="$PWD/data" || exit
cat >init.sql <<SQL
CREATE USER IF NOT EXISTS root;
GRANT ALL ON *.* TO root WITH GRANT OPTION;
SQL
exec "${MYSQLD:-mysqld}" --defaults-file="$PWD/conf" --datadir="$PWD/data" \
    --init-file="$PWD/init.sql" --bind-address=$IP --socket=sock --mysqlx=OFF $OPTIONS
