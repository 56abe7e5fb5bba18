import java.net.URI;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Connects to Redis as Spring Boot does by default. */
final class SpringRedis {
    static LettuceConnectionFactory connect(Kit kit) {
        URI server = URI.create(kit.servers.get(0));
        LettuceConnectionFactory factory = new LettuceConnectionFactory(server.getHost(), server.getPort());
        factory.afterPropertiesSet();
        return factory;
    }
}
