package shop;

import java.util.Optional;
import org.springframework.http.HttpStatus;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;

/** A real shop takes the user from its session, and not from the path. */
@RestController
@RequestMapping("/products/{product}/orders/{user}")
class OrderController {
  record Order(String state) {}

  private static final Order QUEUED = new Order("queued");

  private final Gate gate;
  private final Outbox outbox;
  private final ShopMapper mapper;

  OrderController(Gate gate, Outbox outbox, ShopMapper mapper) {
    this.gate = gate;
    this.outbox = outbox;
    this.mapper = mapper;
  }

  @PostMapping
  ResponseEntity<Order> buy(@PathVariable long product, @PathVariable long user) {
    Reservation reservation = new Reservation(product, user);
    if (!gate.reserve(reservation)) {
      return ResponseEntity.status(HttpStatus.CONFLICT).body(new Order("sold out"));
    }
    outbox.publish(reservation.text());
    return ResponseEntity.accepted().body(QUEUED);
  }

  @GetMapping
  ResponseEntity<Order> result(@PathVariable long product, @PathVariable long user) {
    Optional<Order> stored = mapper.orderState(product, user).map(Order::new);
    if (stored.isEmpty() && gate.has(new Reservation(product, user))) {
      return ResponseEntity.ok(QUEUED);
    }
    return ResponseEntity.of(stored);
  }
}
