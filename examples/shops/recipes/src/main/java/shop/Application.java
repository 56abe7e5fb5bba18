package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;

/** Starts the shop with one of its three designs. */
@SpringBootApplication
public class Application {
    public static void main(String[] arguments) {
        SpringApplication.run(Application.class, arguments);
    }

    @Bean
    Checkout checkout(Environment settings, PurchaseHandler handler, ShopMapper mapper) {
        return switch (settings.getRequiredProperty("shop.design")) {
            case "batch" -> new BatchedCheckout(handler);
            case "update" -> new DirectCheckout(handler);
            case "lock" -> new LockedCheckout(handler, mapper, settings.getRequiredProperty("shop.redis-url"));
            default -> throw new IllegalArgumentException("shop.design must be batch, update or lock");
        };
    }
}
