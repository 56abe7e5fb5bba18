import java.net.URI;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Connects to Redis as Spring Boot does by default. */
final class SpringRedis {
    static LettuceConnectionFactory connect(String url) {
        URI server = URI.create(url);
        LettuceConnectionFactory factory = new LettuceConnectionFactory(server.getHost(), server.getPort());
        factory.afterPropertiesSet();
        return factory;
    }
}
