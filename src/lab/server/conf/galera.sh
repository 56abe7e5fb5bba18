if [ ! -e data ]; then
    mariadb-install-db --no-defaults --datadir="$PWD/data" --skip-test-db --skip-name-resolve \
        --auth-root-authentication-method=normal || exit
    # All nodes start as if their cluster had lost power, so they need no state transfer.
    id=00000000-0000-0000-0000-00000000000
    printf '%s\n' 'version: 2.1' "uuid: ${id}9" 'seqno: 1' >data/grastate.dat
    printf '%s\n' "my_uuid: $N${id:1}0" '#vwbeg' "view_id: 3 1${id:1}0 1" 'bootstrap: 0' \
        "member: "{1,2}"${id:1}0 0" '#vwend' >data/gvwstate.dat
fi
exec mariadbd --defaults-file="$PWD/conf" --datadir="$PWD/data" --bind-address=$IP --socket=sock \
    --binlog-format=ROW --innodb-autoinc-lock-mode=2 --wsrep-on=ON --wsrep-sst-method=skip \
    --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-node-name=n$N \
    --wsrep-cluster-address=gcomm://${ALL// /,} --wsrep-node-address=$IP \
    --wsrep-provider-options="gmcast.listen_addr=tcp://$IP:4567;ist.recv_bind=$IP;gcache.size=16M" \
    $OPTIONS
