package shop;

import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.stereotype.Component;
import org.springframework.transaction.support.TransactionTemplate;

/** Turns each reservation into exactly one order, however often it is delivered. */
@Component
class OrderConsumer {
  private final ShopMapper mapper;
  private final TransactionTemplate transaction;

  OrderConsumer(ShopMapper mapper, TransactionTemplate transaction) {
    this.mapper = mapper;
    this.transaction = transaction;
  }

  @RabbitListener(queues = Application.ORDERS)
  void receive(String message) {
    try {
      transaction.executeWithoutResult(status -> store(Reservation.parse(message)));
    } catch (DuplicateKeyException alreadyStored) {
      // This is caught outside the transaction, so that the second deduction is rolled back.
    }
  }

  private void store(Reservation reservation) {
    String state = mapper.deduct(reservation.product()) ? "created" : "rejected";
    mapper.insertOrder(reservation.product(), reservation.user(), state);
  }
}
