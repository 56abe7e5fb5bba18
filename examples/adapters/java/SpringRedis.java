import io.lettuce.core.ReadFrom;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import org.springframework.data.redis.connection.RedisClusterConfiguration;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Connects to Redis through Lettuce, as Spring Boot does by default. */
final class SpringRedis {
    /** Connects to the kit's single server, to the master that its sentinels name, or to its Cluster. */
    static LettuceConnectionFactory connect(Kit kit) {
        return connect(kit, LettuceClientConfiguration.defaultConfiguration());
    }

    /**
     * Also makes Lettuce follow a new master while its old connection is still open. With {@code readFrom}, it
     * subscribes to the sentinels' announcements. A Cluster announces nothing, so it needs a periodic refresh.
     */
    static LettuceConnectionFactory connectWithRefresh(Kit kit) {
        var client = LettuceClientConfiguration.builder();
        if (kit.backend.equals("redis-cluster")) {
            var refresh = ClusterTopologyRefreshOptions.builder().enablePeriodicRefresh(Duration.ofSeconds(5)).build();
            client.clientOptions(ClusterClientOptions.builder().topologyRefreshOptions(refresh).build());
        } else {
            client.readFrom(ReadFrom.MASTER);
        }
        return connect(kit, client.build());
    }

    static LettuceConnectionFactory connect(String url) {
        URI server = URI.create(url);
        return start(new LettuceConnectionFactory(server.getHost(), server.getPort()));
    }

    private static LettuceConnectionFactory connect(Kit kit, LettuceClientConfiguration client) {
        kit.capabilities("redis_cluster");
        return switch (kit.backend) {
            case "redis-sentinel" -> start(new LettuceConnectionFactory(sentinelsAt(kit.servers), client));
            case "redis-cluster" -> start(new LettuceConnectionFactory(clusterAt(kit.servers), client));
            default -> connect(kit.servers.get(0));
        };
    }

    private static RedisClusterConfiguration clusterAt(List<String> urls) {
        return new RedisClusterConfiguration(urls.stream().map(url -> URI.create(url).getAuthority()).toList());
    }

    private static RedisSentinelConfiguration sentinelsAt(List<String> urls) {
        RedisSentinelConfiguration sentinels = new RedisSentinelConfiguration().master("flashlock");
        for (String url : urls) {
            URI sentinel = URI.create(url);
            sentinels.sentinel(sentinel.getHost(), sentinel.getPort());
        }
        return sentinels;
    }

    private static LettuceConnectionFactory start(LettuceConnectionFactory factory) {
        factory.afterPropertiesSet();
        return factory;
    }
}
