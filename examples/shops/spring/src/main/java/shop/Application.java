package shop;

import org.springframework.amqp.core.Declarables;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;

/** A flash sale that deducts in Redis, queues each order in RabbitMQ, and stores it in MySQL. */
@SpringBootApplication
@EnableScheduling
public class Application {
  static final String ORDERS = "orders";
  static final String DEAD_LETTERS = "orders.dead";

  public static void main(String[] arguments) {
    SpringApplication.run(Application.class, arguments);
  }

  @Bean
  Declarables queues() {
    return new Declarables(
        QueueBuilder.durable(ORDERS).deadLetterExchange("").deadLetterRoutingKey(DEAD_LETTERS).build(),
        QueueBuilder.durable(DEAD_LETTERS).build());
  }

  @Bean
  ApplicationRunner loadStock(ShopMapper mapper, Gate gate) {
    return arguments -> mapper.products().forEach(gate::open);
  }
}
