package shop;

import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.dao.DataAccessException;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/**
 * Publishes each reservation at least once.
 *
 * <p>A failed publish does not return its unit, because the message may have reached the broker.
 */
@Component
class Outbox {
  static final String KEY = "outbox";

  private static final Logger LOG = LoggerFactory.getLogger(Outbox.class);
  private static final long CONFIRM_WAIT_MS = 2000;
  private static final long BATCH_MAX = 500;

  private final StringRedisTemplate redis;
  private final RabbitTemplate rabbit;

  Outbox(StringRedisTemplate redis, RabbitTemplate rabbit) {
    this.redis = redis;
    this.rabbit = rabbit;
  }

  void publish(String reservation) {
    try {
      CorrelationData receipt = new CorrelationData();
      rabbit.convertAndSend("", Application.ORDERS, reservation, receipt);
      boolean isConfirmed = receipt.getFuture().orTimeout(CONFIRM_WAIT_MS, TimeUnit.MILLISECONDS).join().ack();
      if (isConfirmed && receipt.getReturned() == null) {
        redis.opsForZSet().remove(KEY, reservation);
      }
    } catch (AmqpException | CompletionException | DataAccessException error) {
      LOG.warn("The reservation {} stays in the outbox", reservation, error);
    }
  }

  /** Publishes the reservations whose request has failed, or whose process has died. */
  @Scheduled(fixedDelay = 500)
  void relay() {
    long before = System.currentTimeMillis() - CONFIRM_WAIT_MS;
    redis.opsForZSet().rangeByScore(KEY, 0, before, 0, BATCH_MAX).forEach(this::publish);
  }
}
