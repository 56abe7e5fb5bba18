package shop;

import java.util.List;
import org.springframework.core.io.ClassPathResource;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.script.RedisScript;
import org.springframework.stereotype.Component;

/** The stock in Redis, which turns most buyers away before they reach the database. */
@Component
class Gate {
  private static final RedisScript<Boolean> RESERVE =
      RedisScript.of(new ClassPathResource("reserve.lua"), Boolean.class);

  private final StringRedisTemplate redis;

  Gate(StringRedisTemplate redis) {
    this.redis = redis;
  }

  /** Never overwrites a counter, because the database's stock still includes the queued orders. */
  void open(ShopMapper.Product product) {
    redis.opsForValue().setIfAbsent("stock:" + product.id(), Integer.toString(product.stock()));
  }

  boolean reserve(Reservation reservation) {
    List<String> keys = List.of("stock:" + reservation.product(), buyers(reservation), Outbox.KEY);
    String now = Long.toString(System.currentTimeMillis());
    return Boolean.TRUE.equals(redis.execute(RESERVE, keys, reservation.text(), now));
  }

  boolean has(Reservation reservation) {
    return Boolean.TRUE.equals(redis.opsForSet().isMember(buyers(reservation), reservation.text()));
  }

  private static String buyers(Reservation reservation) {
    return "buyers:" + reservation.product();
  }
}
