import io.lettuce.core.ReadFrom;
import java.net.URI;
import java.util.List;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Connects to Redis through Lettuce, as Spring Boot does by default. */
final class SpringRedis {
    /** Connects to the kit's single server, or to the master that its sentinels name. */
    static LettuceConnectionFactory connect(Kit kit) {
        return connect(kit, LettuceClientConfiguration.defaultConfiguration());
    }

    /** Also sets {@code readFrom}, with which Lettuce subscribes to the sentinels' announcements. */
    static LettuceConnectionFactory connectWithReadFrom(Kit kit) {
        return connect(kit, LettuceClientConfiguration.builder().readFrom(ReadFrom.MASTER).build());
    }

    static LettuceConnectionFactory connect(String url) {
        URI server = URI.create(url);
        return start(new LettuceConnectionFactory(server.getHost(), server.getPort()));
    }

    private static LettuceConnectionFactory connect(Kit kit, LettuceClientConfiguration client) {
        if (!kit.backend.equals("redis-sentinel")) {
            return connect(kit.servers.get(0));
        }
        return start(new LettuceConnectionFactory(sentinelsAt(kit.servers), client));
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
