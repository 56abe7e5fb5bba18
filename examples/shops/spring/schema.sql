CREATE TABLE product (
  id BIGINT PRIMARY KEY,
  stock INT NOT NULL
);

CREATE TABLE orders (
  id BIGINT AUTO_INCREMENT PRIMARY KEY,
  product_id BIGINT NOT NULL,
  user_id BIGINT NOT NULL,
  -- An order is rejected only if Redis has lost data, and has admitted too many buyers.
  state ENUM('created', 'rejected') NOT NULL,
  -- This key makes the consumer idempotent.
  UNIQUE KEY one_per_user (product_id, user_id)
);

INSERT INTO product VALUES (1, 100);
