-- There are no foreign keys to `products`. InnoDB would take a shared lock on the product for each
-- inserted order, and two buyers who then update its stock would deadlock.

CREATE TABLE products (
    id      BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY,
    stock   INT    NOT NULL CHECK (stock >= 0), -- 0 if the stock is in `buckets` or only in Redis
    version BIGINT NOT NULL DEFAULT 0           -- only for the deductions `version` and `unit-rows`
) ENGINE = InnoDB;

-- Only for the `buckets` deduction.
CREATE TABLE buckets (
    product_id BIGINT NOT NULL,
    bucket     INT    NOT NULL,
    stock      INT    NOT NULL CHECK (stock >= 0),
    PRIMARY KEY (product_id, bucket)
) ENGINE = InnoDB;

-- Only for the `unit-rows` deduction, whose `products.stock` counts the units that have no row yet.
CREATE TABLE units (
    product_id BIGINT NOT NULL,
    unit       BIGINT NOT NULL,
    PRIMARY KEY (product_id, unit)
) ENGINE = InnoDB;

CREATE TABLE orders (
    id         CHAR(32) CHARACTER SET ascii NOT NULL PRIMARY KEY,
    product_id BIGINT NOT NULL,
    user_id    BIGINT NOT NULL,
    state      ENUM ('pending', 'paid', 'cancelled') NOT NULL DEFAULT 'pending',
    -- NULLs do not collide in a unique key, so a user can order again after a cancellation.
    live       TINYINT AS (IF(state = 'cancelled', NULL, 1)) STORED,
    UNIQUE KEY one_live_order_per_user (product_id, user_id, live)
) ENGINE = InnoDB;

CREATE TABLE payments (
    order_id CHAR(32) CHARACTER SET ascii NOT NULL PRIMARY KEY
) ENGINE = InnoDB;

-- Each event commits with the change that it describes.
CREATE TABLE outbox (
    id       BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY,
    order_id CHAR(32) CHARACTER SET ascii NOT NULL,
    event    ENUM ('created', 'paid', 'cancelled') NOT NULL
) ENGINE = InnoDB;
