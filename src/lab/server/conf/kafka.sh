java=(java -Xmx400m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "${KAFKA_LIBS:?}/*")
voters=()
for ip in $ALL; do voters+=("$((${#voters[@]} + 1))@$ip:9093"); done
{
    cat conf
    echo "node.id=$N"
    echo "listeners=PLAINTEXT://$IP:9092,CONTROLLER://$IP:9093"
    (IFS=, && echo "controller.quorum.voters=${voters[*]}")
    [ ! -e extra ] || cat extra
} >server.properties
[ -e data ] || "${java[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn kafka.tools.StorageTool format \
    --cluster-id flashlock-lab-00000000 --config server.properties $OPTIONS
# The lab's own log spans restarts, so it cannot show whether this process is ready.
rm -f kafka.log
exec "${java[@]}" kafka.Kafka server.properties > >(tee kafka.log) 2>&1
