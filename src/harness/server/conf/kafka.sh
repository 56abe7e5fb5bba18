java=(java -Xmx400m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "${KAFKA_LIBS:?}/*")
{
    cat conf
    echo "listeners=PLAINTEXT://$IP:9092,CONTROLLER://$IP:9093"
    echo "controller.quorum.voters=1@$IP:9093"
    [ ! -e extra ] || cat extra
} >server.properties
[ -e data ] || "${java[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn kafka.tools.StorageTool format \
    --cluster-id flashlock-lab-00000000 --config server.properties $OPTIONS
# The lab's own log spans restarts, so it cannot show whether this process is ready.
rm -f kafka.log
exec "${java[@]}" kafka.Kafka server.properties > >(tee kafka.log) 2>&1
