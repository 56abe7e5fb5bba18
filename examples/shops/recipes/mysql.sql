-- With a foreign key to `products`, set shop.stock-first=true.
CREATE TABLE products (
    id           BIGINT AUTO_INCREMENT PRIMARY KEY,
    stock        INT    NOT NULL CHECK (stock >= 0),
    user_limit   INT    NOT NULL,
    -- The sale's window, in Unix time. By default, it is always open.
    starts_at_ms BIGINT NOT NULL DEFAULT 0,
    ends_at_ms   BIGINT NOT NULL DEFAULT 9223372036854775807
);

CREATE TABLE orders (
    id              BIGINT AUTO_INCREMENT PRIMARY KEY,
    user_id         BIGINT NOT NULL,
    -- The default collation would equate keys that Java distinguishes.
    idempotency_key VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
    product_id      BIGINT NOT NULL,
    quantity        INT    NOT NULL CHECK (quantity >= 1),
    coupon_id       BIGINT,
    cancelled       BOOLEAN NOT NULL DEFAULT FALSE,
    UNIQUE (user_id, idempotency_key)
);

-- The units in each user's live orders. Summing the orders instead would race.
CREATE TABLE user_counts (
    user_id    BIGINT NOT NULL,
    product_id BIGINT NOT NULL,
    bought     INT    NOT NULL,
    PRIMARY KEY (user_id, product_id)
);

CREATE TABLE coupons (
    id      BIGINT  PRIMARY KEY,
    user_id BIGINT  NOT NULL,
    spent   BOOLEAN NOT NULL DEFAULT FALSE
);

CREATE TABLE order_items (
    order_id   BIGINT NOT NULL,
    product_id BIGINT NOT NULL,
    quantity   INT    NOT NULL,
    PRIMARY KEY (order_id, product_id)
);

CREATE TABLE stock_log (
    id         BIGINT AUTO_INCREMENT PRIMARY KEY,
    order_id   BIGINT NOT NULL,
    product_id BIGINT NOT NULL,
    units      INT    NOT NULL
);

CREATE TABLE outbox (
    id       BIGINT AUTO_INCREMENT PRIMARY KEY,
    order_id BIGINT NOT NULL,
    event    VARCHAR(16) NOT NULL
);
