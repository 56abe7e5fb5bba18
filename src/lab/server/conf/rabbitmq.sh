# Erlang's port mapper always listens on 127.0.0.1, so each node needs ports of its own.
port=$((20000 + $(cksum <<<$IP | cut -d' ' -f1) % 2500 * 2))
cat >env <<ENV
export PATH=/usr/lib/rabbitmq/bin:\$PATH ERL_EPMD_ADDRESS=127.0.0.1 ERL_EPMD_PORT=$port
# Erlang's schedulers spin while they wait, which makes its commands crawl on a busy machine.
export ERL_FLAGS='-kernel inet_dist_use_interface {127,0,0,1} +S 1 +sbwt none +sbwtdcpu none +sbwtdio none'
export RABBITMQ_SCHEDULER_BIND_TYPE=u LC_ALL=C.UTF-8
export RABBITMQ_NODENAME=rabbit@localhost RABBITMQ_DIST_PORT=$((port + 1))
export RABBITMQ_MNESIA_BASE=$PWD/data RABBITMQ_LOG_BASE=$PWD RABBITMQ_LOGS=-
export RABBITMQ_CONFIG_FILE=$PWD/rabbitmq.conf RABBITMQ_CONF_ENV_FILE=$PWD/none
export RABBITMQ_ENABLED_PLUGINS_FILE=$PWD/plugins
ENV
. ./env
{ cat conf; echo "listeners.tcp.1 = $IP:$AMQP_PORT"; } >rabbitmq.conf
epmd -address 127.0.0.1 -port $port &
# This variable makes the script replace itself with the server.
RUNNING_UNDER_SYSTEMD=true exec rabbitmq-server
